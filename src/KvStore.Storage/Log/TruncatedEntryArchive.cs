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
    private const int BufferChars = 16 << 10;

    /// <summary>Writes the entries to a new file, fsyncs it, and deletes the oldest files over the limit.</summary>
    /// <param name="entries">At least one entry, in log order.</param>
    /// <param name="catalog">The catalog before the first entry.</param>
    public void Save(List<Entry> entries, DatabaseCatalog catalog)
    {
        DurableFile.CreateDirectory(directory);
        var newestFirst = new DirectoryInfo(directory).GetFiles().OrderByDescending(file => file.LastWriteTimeUtc);
        foreach (var oldFile in newestFirst.Skip(MaxFiles - 1))
        {
            oldFile.Delete();
        }

        var path = Path.Combine(directory, $"{entries[0].Index}-{entries[^1].Index}-term-{entries[^1].Term}.jsonl");
        using var file = new DurableFile(path);
        var writer = new StreamWriter(file.Stream, bufferSize: BufferChars);
        foreach (var entry in entries.Where(entry => entry.IsWrite))
        {
            if (entry.DeletesAll)
            {
                var line = new JsonObject { ["version"] = entry.Index, ["term"] = entry.Term, ["deletes_all"] = true };
                writer.WriteLine(line.ToJsonString());
            }

            if (entry.FindCatalog() is { } changed)
            {
                writer.WriteLine(DescribeCatalogChange(entry, catalog, changed).ToJsonString());
                catalog = changed;
            }

            var rows = entry.GetRowsWithWholeStrings()
                .Where(row => !row.Key.Span.SequenceEqual(DatabaseCatalog.RowKey))
                .ToList();
            var collections = rows
                .Where(row => !row.Type.IsInline)
                .ToDictionary(row => CollectionMetadata.Parser.ParseFrom(row.Value.Span).Id);
            foreach (var row in rows)
            {
                if (ToJson(row, entry.Term, collections, catalog) is { } line)
                {
                    writer.WriteLine(line.ToJsonString());
                }
            }
        }

        writer.Flush();
        file.Publish(overwrite: true);
    }

    // Maps each swapped database to the one whose keys it has received, and each flushed database to null.
    private static JsonObject DescribeCatalogChange(Entry entry, DatabaseCatalog before, DatabaseCatalog after)
    {
        var sources = new JsonObject();
        for (var database = 0; database < DatabaseCatalog.DatabaseCount; database++)
        {
            if (after.GetNamespace(database) != before.GetNamespace(database))
            {
                sources[$"{database}"] = before.FindDatabase(after.GetNamespace(database));
            }
        }

        return new JsonObject { ["version"] = entry.Index, ["term"] = entry.Term, ["replaces_databases"] = sources };
    }

    // Returns null for a write to an abandoned namespace, which no client can observe.
    private static JsonObject? ToJson(
        StateRow row, long term, Dictionary<ByteString, StateRow> collections, DatabaseCatalog catalog)
    {
        var line = new JsonObject { ["version"] = row.Index, ["term"] = term };
        var isElement = ElementRow.IsElementKey(row.Key.Span);
        var keyRow = row;
        if (isElement && !collections.TryGetValue(ElementRow.GetCollectionId(row.Key), out keyRow))
        {
            line["key"] = null; // The entry deleted the collection, so it has no metadata with this ID.
        }
        else if (catalog.Resolve(keyRow.Key) is { } resolved)
        {
            if (resolved.Database != 0)
            {
                line["db"] = resolved.Database;
            }

            AddBytes(line, "key", resolved.Key.Span);
        }
        else
        {
            return null;
        }

        if (isElement)
        {
            AddBytes(line, "element", ElementRow.GetElement(row.Key).Span);
        }

        if (row.IsDeleted)
        {
            line["value"] = null;
        }
        else if (row.Type.IsInline)
        {
            AddBytes(line, "value", row.Value.Span);
        }
        else
        {
            line["type"] = row.Type.ToString();
            if (CollectionMetadata.Parser.ParseFrom(row.Value.Span).JsonRoot is { IsEmpty: false } document)
            {
                AddBytes(line, "value", document.Span);
            }
        }

        return line;
    }

    private static void AddBytes(JsonObject line, string name, ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length > Limits.LargeBytes)
        {
            // Only a Redis client writes such a value, and it never gets a success for an uncommitted write.
            line[$"{name}_omitted_bytes"] = bytes.Length;
        }
        else if (Utf8.IsValid(bytes))
        {
            line[name] = Encoding.UTF8.GetString(bytes);
        }
        else
        {
            line[$"{name}_base64"] = Convert.ToBase64String(bytes);
        }
    }
}
