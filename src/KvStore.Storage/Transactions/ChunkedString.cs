using static KvStore.Storage.ChunkRow;

namespace KvStore.Storage;

/// <summary>
/// A string that is stored like a collection: the key holds only metadata, so
/// commands that delete, rename, expire or measure it never touch its bytes. See <see cref="ChunkRow"/>.
/// </summary>
/// <param name="version">The log index of the entry that wrote the metadata, or 0 for a new string.</param>
internal sealed class ChunkedString(Transaction txn, CollectionMetadata metadata, long version)
{
    private readonly Transaction _txn = txn;
    private readonly OrderedRows _rows = txn.OpenRows(metadata.Id, version);

    /// <summary>The metadata, which <see cref="Save"/> writes.</summary>
    public CollectionMetadata Metadata { get; } = metadata;

    /// <summary>Opens the chunked string that a key has been found to hold.</summary>
    public static ChunkedString Open(Transaction txn, in ReadResult row) =>
        new(txn, txn.DecodeMetadata(row.Value!.Value.Span), row.Position.Index);

    /// <summary>Writes a value as the extents of a new string, which has no key until it is saved.</summary>
    /// <param name="value">The value. It is not copied and must not change.</param>
    public static ChunkedString Create(Transaction txn, ReadOnlyMemory<byte> value)
    {
        var metadata = new CollectionMetadata
        {
            Id = txn.CreateCollectionId(),
            StringBytes = value.Length,
            ExtentBytes = value.Length,
        };
        var created = new ChunkedString(txn, metadata, version: 0);
        for (var offset = 0; offset < value.Length; offset += ExtentBytes)
        {
            var extent = value.Slice(offset, Math.Min(ExtentBytes, value.Length - offset));
            created._rows.Put(CreateName(ExtentKind, offset / ExtentBytes), extent);
        }

        return created;
    }

    /// <summary>Returns a range of the string, and counts it toward the transaction's limits.</summary>
    /// <param name="buffer">Room for the bytes, which is used unless one extent has them; null to allocate.</param>
    public ReadOnlyMemory<byte> Read(int offset, int count, byte[]? buffer = null)
    {
        _txn.Budget.ChargeRead(count);
        var offsetInExtent = offset % ExtentBytes;
        var isInOneExtent = offsetInExtent + count <= ExtentBytes && offset + count <= Metadata.ExtentBytes;
        if (isInOneExtent && !Metadata.HasPages && FindRow(ExtentKind, offset / ExtentBytes) is { } extent)
        {
            return extent.Value.Slice(offsetInExtent, count);
        }

        var bytes = (buffer ?? new byte[count]).AsMemory(0, count);
        CopyTo(offset, bytes.Span);
        return bytes;
    }

    /// <summary>Fills a buffer with the bytes at an offset. Those beyond the end of the string are zero.</summary>
    public void CopyTo(int offset, Span<byte> destination)
    {
        var firstPage = offset / PageBytes;
        var lastPage = (offset + destination.Length - 1) / PageBytes;
        if (Metadata.HasPages && firstPage == lastPage && FindRow(PageKind, firstPage) is { } onlyPage)
        {
            CopyRow(onlyPage.Key.Span, onlyPage.Value.Span, offset, destination);
            return;
        }

        var bytesInExtents = Math.Clamp(Metadata.ExtentBytes - offset, 0, destination.Length);
        destination[bytesInExtents..].Clear();
        for (var copied = 0; copied < bytesInExtents; copied += ExtentBytes - ((offset + copied) % ExtentBytes))
        {
            if (FindRow(ExtentKind, (offset + copied) / ExtentBytes) is { } extent)
            {
                CopyRow(extent.Key.Span, extent.Value.Span, offset, destination);
            }
        }

        if (Metadata.HasPages && firstPage < lastPage)
        {
            var remainingReadBytes = _txn.Budget.RemainingReadBytes;
            var range = new KeyRange(CreateName(PageKind, firstPage), CreateName(PageKind, lastPage + 1));
            foreach (var page in _rows.Scan(range))
            {
                CopyRow(page.Key.Span, page.Value.Span, offset, destination);
                _txn.Budget.RemainingReadBytes = remainingReadBytes; // Read has already counted these bytes.
            }
        }
    }

    /// <summary>Replaces a page, without changing the string's length.</summary>
    /// <param name="page">The page's bytes. They are not copied and must not change.</param>
    public void PutPage(int number, ReadOnlyMemory<byte> page)
    {
        _rows.Put(CreateName(PageKind, number), page[..(page.Span.LastIndexOfAnyExcept((byte)0) + 1)]);
        Metadata.HasPages = true;
    }

    /// <summary>Writes the metadata under a key. The caller deletes the elements of any other value there.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public void Save(ReadOnlyMemory<byte> key, long expiresAtMs)
    {
        if (_txn.Source.SupportsEviction)
        {
            Metadata.ElementBytes = Metadata.StringBytes;
        }

        _txn.PutRow(key, Metadata.Encode(), DataType.ChunkedString, expiresAtMs, _rows.Version);
    }

    /// <summary>Deletes all extents and pages without reading any, since their names follow from the length.</summary>
    public void DeleteRows()
    {
        var extentCount = (Metadata.ExtentBytes + ExtentBytes - 1) / ExtentBytes;
        var pageCount = Metadata.HasPages ? (Metadata.StringBytes + PageBytes - 1) / PageBytes : 0;
        if (_txn.TryFreeLazily(_rows))
        {
            return;
        }

        if (extentCount + pageCount > KeyOperations.MaxPointDeletes)
        {
            _txn.DropRows(_rows);
            return;
        }

        for (var number = 0; number < extentCount; number++)
        {
            _rows.Delete(CreateName(ExtentKind, number));
        }

        for (var number = 0; number < pageCount; number++)
        {
            _rows.Delete(CreateName(PageKind, number));
        }
    }

    private Row? FindRow(byte kind, int number) => _rows.Peek(CreateName(kind, number));
}
