namespace KvStore.Storage;

/// <summary>
/// Keeps a transaction that deletes very many collections small, as <c>UNLINK</c> does in Redis. Beyond the first ones
/// it deletes only their keys, and lists their IDs in the <i>free list</i>. The leader deletes their rows later.
/// </summary>
/// <remarks>
/// The free list is the collection <see cref="ElementRow.FreeListId"/>. The value of each row is a series of IDs, and
/// its name is the first of them. Deleting all keys deletes the list together with the rows that it refers to.
/// </remarks>
/// <param name="txn">The transaction whose deletions this object counts.</param>
public sealed class LazyFreeing(Transaction txn)
{
    /// <summary>The number of stored collections whose rows a transaction deletes by itself.</summary>
    internal const int MaxEagerCount = 1_000;

    private const int IdsPerRow = 64;

    // These limit the size of a sweep's entry, which delays every write behind it.
    private const int RowsPerSweep = 8;
    private const int MaxBytesPerSweep = 1 << 20;

    private byte[] _ids = []; // The value of the row that is being filled.
    private int _count;

    /// <summary>Returns whether the free list of the log tail has any row. This may read the disk.</summary>
    public static bool HasFreed(KeySource logTail)
    {
        var txn = new Transaction(logTail);
        txn.Begin(nowMs: 0);
        try
        {
            return txn.OpenUnreferencedRows(ElementRow.FreeListId).Count(KeyRange.All, limit: 1) > 0;
        }
        catch (ExecutionInterruptedException)
        {
            return false; // The list has changed meanwhile.
        }
    }

    /// <summary>Deletes the rows of the first collections in the free list.</summary>
    public static void DeleteFreed(Transaction txn)
    {
        // The entry that has listed a collection may not be committed. If it is lost, the collection is alive again.
        var list = txn.OpenUnreferencedRows(ElementRow.FreeListId);
        txn.AddToReadSet(list.Id);
        var rows = list.Scan(KeyRange.All, limit: RowsPerSweep).ToList();
        foreach (var row in rows.TakeWhile(_ => txn.Budget.WrittenBytes < MaxBytesPerSweep))
        {
            for (var ids = row.Value; ids.Length >= ElementRow.IdBytes; ids = ids[ElementRow.IdBytes..])
            {
                // A restored backup can name anything.
                var id = UnsafeByteOperations.UnsafeWrap(ids[..ElementRow.IdBytes]);
                if (ElementRow.IsCollectionId(id.Span))
                {
                    txn.DeleteStoredRows(txn.OpenUnreferencedRows(id), isLarge: false);
                }
            }

            list.Delete(row.Key);
        }
    }

    /// <summary>Counts the deletion of a stored collection, and adds it to the free list unless it is early.</summary>
    /// <returns>False if the caller must delete the rows.</returns>
    internal bool TryAdd(ReadOnlySpan<byte> id)
    {
        if (++_count <= MaxEagerCount)
        {
            return false;
        }

        var offset = (_count - MaxEagerCount - 1) % IdsPerRow * ElementRow.IdBytes;
        if (offset == 0)
        {
            _ids = new byte[IdsPerRow * ElementRow.IdBytes];
        }

        id.CopyTo(_ids.AsSpan(offset));
        txn.OpenUnreferencedRows(ElementRow.FreeListId)
            .Put(_ids.AsMemory(0, ElementRow.IdBytes), _ids.AsMemory(0, offset + ElementRow.IdBytes));
        return true;
    }
}
