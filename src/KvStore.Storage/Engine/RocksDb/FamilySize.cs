namespace KvStore.Storage;

/// <summary>The sizes of a column family's files, in bytes.</summary>
/// <param name="BlobBytes">The values in blob files that an SST file refers to.</param>
/// <param name="BlobGarbageBytes">The rest of the blob files, whose keys a compaction has dropped.</param>
internal readonly record struct FamilySize(long SstBytes, long BlobBytes, long BlobGarbageBytes)
{
    /// <summary>The size of the rows, including the deleted and overwritten ones that await compaction.</summary>
    public long RowBytes => SstBytes + BlobBytes;
}
