namespace KvStore.Storage;

/// <summary>
/// Reads and changes parts of a string, at a cost that depends on the parts and not on the string's length. The string
/// may be stored in the key's own row (inline), or as a <see cref="ChunkedString"/>.
/// </summary>
/// <remarks>Changes are collected page by page, and reach the transaction only through <see cref="Save"/>.</remarks>
public sealed class StoredString
{
    /// <summary>The length above which a partial change turns an inline string into a chunked one.</summary>
    internal const int MaxRewrittenBytes = 1 << 10;

    private const int PageBytes = ChunkRow.PageBytes;

    private readonly Transaction _txn;
    private readonly ReadOnlyMemory<byte> _key;
    private readonly ReadOnlyMemory<byte> _inline;
    private readonly ChunkedString? _chunked;
    private Dictionary<int, byte[]>? _changedPages; // Null until the string is modified.

    private StoredString(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row)
    {
        _txn = txn;
        _key = key;
        Exists = row.Value is not null;
        ExpiresAtMs = row.ExpiresAtMs;
        if (row.Type.IsChunked)
        {
            _chunked = ChunkedString.Open(txn, row);
            Length = _chunked.Metadata.StringBytes;
        }
        else
        {
            _inline = row.Value.GetValueOrDefault();
            Length = _inline.Length;
        }
    }

    /// <summary>Whether the key existed when it was opened.</summary>
    public bool Exists { get; }

    /// <summary>The key's expiry in cluster time, or 0 if it has no TTL.</summary>
    public long ExpiresAtMs { get; }

    /// <summary>The length in bytes, including unsaved changes.</summary>
    public int Length { get; private set; }

    /// <summary>Whether <see cref="Save"/> has anything to write.</summary>
    public bool IsModified => _changedPages is not null;

    /// <summary>The summary that the string was last saved with, if any.</summary>
    public HyperLogLogSummary? HyperLogLogSummary => _chunked?.Metadata.HyperLogLog;

    /// <summary>Opens the string under a key. A missing key opens as an empty string.</summary>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static StoredString Open(Transaction txn, ReadOnlyMemory<byte> key) => Open(txn, key, txn.Use(key.Span));

    /// <summary>Opens the string under a key whose row has been read. A missing key opens as an empty string.</summary>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static StoredString Open(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        row.Value is null || row.IsString ? new StoredString(txn, key, row) : throw new WrongTypeException();

    /// <summary>
    /// Returns a range of the string as it was opened, and counts it toward the transaction's limits.
    /// </summary>
    public ReadOnlyMemory<byte> Read(int offset, int count)
    {
        if (_chunked is not null)
        {
            return _chunked.Read(offset, count);
        }

        // A slice would keep the whole value alive, of which the transaction has its own copy.
        _txn.Budget.ChargeRead(count);
        return count == _inline.Length ? _inline : _inline.Slice(offset, count).ToArray();
    }

    /// <summary>Lazily reads a range like <see cref="Read"/>, in consecutive blocks of bounded size.</summary>
    /// <returns>Blocks that are valid only until the next one is read.</returns>
    public IEnumerable<ReadOnlyMemory<byte>> ReadBlocks(int offset, int count)
    {
        var buffer = _chunked?.Metadata.HasPages == true ? new byte[Math.Min(count, ChunkRow.ExtentBytes)] : null;
        for (var end = offset + count; offset < end; offset += count)
        {
            count = Math.Min(end - offset, ChunkRow.ExtentBytes - (offset % ChunkRow.ExtentBytes));
            yield return _chunked?.Read(offset, count, buffer) ?? Read(offset, count);
        }
    }

    /// <summary>
    /// Fills a buffer with the bytes at an offset, including unsaved changes. Those beyond the end are zero.
    /// </summary>
    public void CopyTo(int offset, Span<byte> destination)
    {
        if (_chunked is not null)
        {
            _chunked.CopyTo(offset, destination);
        }
        else
        {
            destination.Clear();
            ChunkRow.CopyOverlap(0, _inline.Span, offset, destination);
        }

        if (_changedPages is null)
        {
            return;
        }

        for (var number = offset / PageBytes; number * PageBytes < offset + destination.Length; number++)
        {
            if (_changedPages.TryGetValue(number, out var page))
            {
                ChunkRow.CopyOverlap(number * PageBytes, page, offset, destination);
            }
        }
    }

    /// <summary>Pads the string with zeros if it is shorter than a length.</summary>
    public void Grow(int length)
    {
        if (length > Length)
        {
            Length = length;
            _changedPages ??= [];
        }
    }

    /// <summary>Overwrites the bytes at an offset, padding any gap before them with zeros.</summary>
    public void Write(int offset, ReadOnlySpan<byte> bytes)
    {
        _changedPages ??= [];
        for (var number = offset / PageBytes; number * PageBytes < offset + bytes.Length; number++)
        {
            if (!_changedPages.TryGetValue(number, out var page))
            {
                page = new byte[PageBytes];
                CopyTo(number * PageBytes, page);
                _changedPages.Add(number, page);
            }

            ChunkRow.CopyOverlap(offset, bytes, number * PageBytes, page);
        }

        Grow(offset + bytes.Length);
    }

    /// <summary>Writes the changes, if any, and keeps the TTL. This instance must not be used afterwards.</summary>
    /// <param name="summary">The summary of the changed value, if it is a dense HyperLogLog.</param>
    public void Save(HyperLogLogSummary? summary = null)
    {
        if (_changedPages is null)
        {
            return;
        }

        if (Length <= MaxRewrittenBytes)
        {
            _txn.Budget.ChargeRead(_inline.Length);
            var value = new byte[Length];
            CopyTo(0, value);
            _txn.Put(_key, value, ExpiresAtMs);
            return;
        }

        var chunked = _chunked;
        if (chunked is null)
        {
            _txn.DeleteElements(_key.Span); // The key may hold an expired value of any type.
            chunked = ChunkedString.Create(_txn, _inline);
        }

        foreach (var (number, page) in _changedPages)
        {
            chunked.PutPage(number, page);
        }

        chunked.Metadata.StringBytes = Length;
        chunked.Metadata.HyperLogLog = summary;
        chunked.Save(_key, ExpiresAtMs);
    }
}
