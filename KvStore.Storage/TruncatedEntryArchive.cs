using System.Text.Json.Nodes;
using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>
/// The folder <c>cut</c>: writes that this node had in its log and a new leader did not, as lines of JSON.
/// </summary>
internal sealed class TruncatedEntryArchive(string directory)
{
    private const int MaxFiles = 20;

    /// <summary>Writes a file of entries, on disk when this returns.</summary>
    public void Save(List<Entry> entries)
    {
        Directory.CreateDirectory(directory);
        var files = new DirectoryInfo(directory).GetFiles().OrderByDescending(file => file.LastWriteTimeUtc);
        files.Skip(MaxFiles - 1).ToList().ForEach(old => old.Delete()); // BOUNDED

        var path = Path.Combine(directory, $"{entries[0].Index}-{entries[^1].Index}-term-{entries[^1].Term}.jsonl");
        using var file = new FileStream(path, FileMode.Create);
        using var writer = new StreamWriter(file);
        foreach (var entry in entries.Where(entry => !entry.IsConfig))
        {
            var writes = entry.Writes.ToList();
            var collections = writes.Where(write => write.Type != DataType.String)
                .ToDictionary(write => CollectionMetadata.Parser.ParseFrom(write.Value).Id, write => write.Key);
            foreach (var write in writes)
            {
                writer.WriteLine(Describe(write, collections).ToJsonString());
            }
        }

        writer.Flush();
        file.Flush(flushToDisk: true);
    }

    private static JsonObject Describe(Entry write, Dictionary<ByteString, ByteString> collections)
    {
        // Of a collection that is gone the name is not known.
        var isElement = ElementRow.IsElementKey(write.Key.Span);
        var key = isElement
            ? collections.GetValueOrDefault(ByteString.CopyFrom(write.Key.Span.Slice(1, ElementRow.IdBytes)))
            : write.Key;
        var line = new JsonObject { ["version"] = write.Index, ["term"] = write.Term, ["key"] = key?.ToStringUtf8() };
        if (isElement)
        {
            Add("element", ElementRow.GetElement(write.Key.Memory).Span);
        }

        if (write.IsDelete)
        {
            line["value"] = null;
        }
        else if (write.Type == DataType.String)
        {
            Add("value", write.Value.Span);
        }
        else
        {
            line["type"] = write.Type.ToString();
        }

        return line;

        void Add(string name, ReadOnlySpan<byte> bytes)
        {
            var isText = Utf8.IsValid(bytes);
            line[isText ? name : $"{name}_base64"] = isText
                ? Encoding.UTF8.GetString(bytes)
                : Convert.ToBase64String(bytes);
        }
    }
}
