namespace KvStore.Storage;

/// <summary>The key counts on disk. Each apply updates them, and a snapshot's are computed from its rows.</summary>
/// <remarks>
/// The sizes have a row of their own, which a build before format 6 ignores. Its index tells whether it is current.
/// </remarks>
internal static class StoredCounts
{
    /// <param name="withSizes">False to leave the sizes outdated, because they are not exact.</param>
    public static void Put(IStorageBatch batch, long index, NamespaceCounts counts, bool withSizes = true)
    {
        batch.Put(ColumnFamily.Meta, MetaRow.CountsKey, BigEndian.Encode(index, after: counts.Encode()));
        if (withSizes)
        {
            batch.Put(ColumnFamily.Meta, MetaRow.SizesKey, BigEndian.Encode(index, after: counts.EncodeSizes()));
        }
    }

    /// <summary>Reads the counts at the applied index.</summary>
    /// <param name="hasSizes">False if the sizes are missing, and need a <see cref="SizeMeasurement"/>.</param>
    /// <exception cref="DataTooOldException">A build that kept no counts has applied the last entries.</exception>
    public static NamespaceCounts Load(IStorageEngine engine, long appliedIndex, out bool hasSizes)
    {
        hasSizes = true;
        if (appliedIndex == 0)
        {
            return default;
        }

        var counts = NamespaceCounts.Decode(Read(MetaRow.CountsKey) ?? throw new DataTooOldException("The store"));
        var sizes = Read(MetaRow.SizesKey);
        hasSizes = sizes is not null;
        return counts.WithSizes(sizes);

        byte[]? Read(byte[] key) =>
            engine.Get(ColumnFamily.Meta, key) is { } row && BinaryPrimitives.ReadInt64BigEndian(row) == appliedIndex
                ? row[sizeof(long)..]
                : null;
    }
}
