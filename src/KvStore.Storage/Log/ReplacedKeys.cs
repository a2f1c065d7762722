namespace KvStore.Storage;

/// <summary>Reads what the top-level keys of an entry held before it, in key order. A mutable structure.</summary>
/// <param name="summaries">See <see cref="Entry.Replaced"/>.</param>
/// <param name="sizes">See <see cref="Entry.ReplacedSizes"/>.</param>
/// <param name="totalBytes">See <see cref="Entry.ReplacedBytes"/>.</param>
internal ref struct ReplacedKeys(ReadOnlySpan<byte> summaries, ReadOnlySpan<byte> sizes, long totalBytes)
{
    private readonly ReadOnlySpan<byte> _sizes = sizes;
    private ReadOnlySpan<byte> _summaries = summaries;
    private int _sizePosition;
    private int? _namespace; // Of the first key that existed.

    public ReplacedKeys(Entry entry)
        : this(entry.Replaced.Span, entry.ReplacedSizes.Span, entry.ReplacedBytes)
    {
    }

    /// <summary>
    /// Whether bytes have been attributed to the wrong namespace. That happens to an entry of a build before format 6
    /// which replaces keys of several.
    /// </summary>
    public bool IsInexact { get; private set; }

    /// <summary>Reads the next key.</summary>
    /// <returns>
    /// Its summary, and what to subtract from the size of its namespace. The first key can stand in for the others.
    /// </returns>
    public (KeySummary Summary, long Bytes) Read(ReadOnlySpan<byte> storedKey)
    {
        var summary = KeySummary.Decode(_summaries);
        _summaries = _summaries[summary.EncodedBytes..];
        if (!summary.Exists)
        {
            return (summary, 0);
        }

        if (!_sizes.IsEmpty)
        {
            return (summary, Varint.Read(_sizes, ref _sizePosition));
        }

        var ns = StoredKey.GetNamespace(storedKey);
        var isFirst = _namespace is null;
        _namespace ??= ns;
        IsInexact |= ns != _namespace;
        return (summary, isFirst ? totalBytes : 0);
    }
}
