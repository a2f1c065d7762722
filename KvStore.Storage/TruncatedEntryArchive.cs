using System.Text.Json.Nodes;
using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>
/// Saves the uncommitted entries that a new leader truncates from this node's log, so that an operator can recover
/// them. Each truncation produces one JSON Lines file in the data directory's <c>cut</c> folder.
/// </summary>
internal sealed class TruncatedEntryArchive(string directory)
{
    private const int MaxFiles = 20;

    /// <summary>Writes the entries to a new file, fsyncs it, and deletes the oldest files over the limit.</summary>
    /// <param name="entries">At least one entry, in log order.</param>
    public void Save(List<Entry> entries)
    {
        Directory.CreateDirectory(directory);
        var newestFirst = new DirectoryInfo(directory).GetFiles().OrderByDescending(file => file.LastWriteTimeUtc);
        foreach (var oldFile in newestFirst.Skip(MaxFiles - 1))
        {
            oldFile.Delete();
        }

        var path = Path.Combine(directory, $"{entries[0].Index}-{entries[^1].Index}-term-{entries[^1].Term}.jsonl");
        using var file = new FileStream(path, FileMode.Create);
        using var writer = new StreamWriter(file);
        foreach (var entry in entries.Where(entry => !entry.IsConfig))
        {
            if (entry.DeletesAll)
            {
                var line = new JsonObject { ["version"] = entry.Index, ["term"] = entry.Term, ["deletes_all"] = true };
                writer.WriteLine(line.ToJsonString());
            }

            var writes = ChunkRow.AssembleWrites(entry).ToList();
            var keysByCollectionId = writes
                .Where(write => write.Type != DataType.String)
                .ToDictionary(write => CollectionMetadata.Parser.ParseFrom(write.Value).Id, write => write.Key);
            foreach (var write in writes)
            {
                writer.WriteLine(ToJson(write, keysByCollectionId).ToJsonString());
            }
        }

        writer.Flush();
        file.Flush(flushToDisk: true);
    }

    private static JsonObject ToJson(Entry write, Dictionary<ByteString, ByteString> keysByCollectionId)
    {
        var isElement = ElementRow.IsElementKey(write.Key.Span);
        var key = write.Key;
        if (isElement)
        {
            // The key is null if the entry deleted the collection, because it then has no metadata with this ID.
            var collectionId = ByteString.CopyFrom(write.Key.Span.Slice(1, ElementRow.IdBytes));
            key = keysByCollectionId.GetValueOrDefault(collectionId);
        }

        var line = new JsonObject { ["version"] = write.Index, ["term"] = write.Term, ["key"] = key?.ToStringUtf8() };
        if (isElement)
        {
            AddBytes(line, "element", ElementRow.GetElement(write.Key.Memory).Span);
        }

        if (write.IsDelete)
        {
            line["value"] = null;
        }
        else if (write.Type == DataType.String)
        {
            AddBytes(line, "value", write.Value.Span);
        }
        else
        {
            line["type"] = write.Type.ToString();
        }

        return line;
    }

    private static void AddBytes(JsonObject line, string name, ReadOnlySpan<byte> bytes)
    {
        if (Utf8.IsValid(bytes))
        {
            line[name] = Encoding.UTF8.GetString(bytes);
        }
        else
        {
            line[$"{name}_base64"] = Convert.ToBase64String(bytes);
        }
    }
}
