using Google.Protobuf;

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

    /// <summary>Returns the first rows of the free list. This may read the disk.</summary>
    public static List<Row> FindFreed(KeySource logTail)
    {
        // This transaction is never validated, because deleting the rows twice does no harm.
        var txn = new Transaction(logTail);
        txn.Begin(nowMs: 0);
        try
        {
            return [.. txn.OpenUnreferencedRows(ElementRow.FreeListId).Scan(KeyRange.All, limit: RowsPerSweep)];
        }
        catch (ExecutionInterruptedException)
        {
            return []; // The list has changed meanwhile.
        }
    }

    /// <summary>Deletes the collections that rows from <see cref="FindFreed"/> name, or the first of them.</summary>
    public static void DeleteFreed(Transaction txn, List<Row> freed)
    {
        foreach (var row in freed.TakeWhile(_ => txn.Budget.WrittenBytes < MaxBytesPerSweep))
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

            txn.OpenUnreferencedRows(ElementRow.FreeListId).Delete(row.Key);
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
        _ids = offset == 0 ? new byte[IdsPerRow * ElementRow.IdBytes] : _ids;
        id.CopyTo(_ids.AsSpan(offset));
        txn.OpenUnreferencedRows(ElementRow.FreeListId)
            .Put(_ids.AsMemory(0, ElementRow.IdBytes), _ids.AsMemory(0, offset + ElementRow.IdBytes));
        return true;
    }
}
