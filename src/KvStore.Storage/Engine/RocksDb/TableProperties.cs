namespace KvStore.Storage;

/// <summary>The sums of the properties of a column family's SST files.</summary>
/// <param name="MetadataBytes">The size of the indexes and the Bloom filters.</param>
/// <param name="SavedBytes">By how much the values alone, uncompressed, exceed the stored rows.</param>
internal readonly record struct TableProperties(
    long Values, long Tombstones, long RangeTombstones, long MetadataBytes, long SavedBytes)
{
    /// <summary>Parses RocksDB's text, which has the form <c># entries=12; # deletions=3; …</c>.</summary>
    public static TableProperties Parse(string text)
    {
        // Entries include deletions, and deletions include those of ranges.
        var fields = text.Split("; ");
        return new TableProperties(
            Get("# entries=") - Get("# deletions="),
            Get("# deletions=") - Get("# range deletions="),
            Get("# range deletions="),
            Get("index block size") + Get("filter block size="),
            Get("raw value size=") - Get("data block size="));

        long Get(string name) =>
            Array.Find(fields, field => field.StartsWith(name, StringComparison.Ordinal)) is { } found
                ? long.Parse(found.AsSpan(found.LastIndexOf('=') + 1), CultureInfo.InvariantCulture)
                : 0;
    }
}
