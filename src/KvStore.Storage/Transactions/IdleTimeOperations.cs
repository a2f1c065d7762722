namespace KvStore.Storage;

/// <summary>The operations of a <see cref="Transaction"/> that concern the node's <see cref="IdleTimes"/>.</summary>
public static class IdleTimeOperations
{
    /// <summary>
    /// Reads a key like <see cref="Transaction.Read"/>, for a command that then decides whether to write it. Even if it
    /// does not, as when <c>SET … NX</c> finds a lock taken, the key is not idle.
    /// </summary>
    public static ReadResult ReadForUpdate(this Transaction txn, ReadOnlySpan<byte> key)
    {
        var row = txn.Read(key);
        if (row.Value is not null && !txn.IsNoTouch)
        {
            txn.ResetIdleTime(key);
        }

        return row;
    }

    /// <summary>Returns for how many seconds a key of the selected database has at least been idle.</summary>
    public static long GetIdleSeconds(this Transaction txn, ReadOnlySpan<byte> key)
    {
        var term = txn.Source.Cache.Entries.Tail.Position.Term;
        var hash = KeyComparer.HashLong(txn.Namespace, key);
        return txn.Source.IdleTimes?.GetIdleSeconds(hash, term, txn.Catalog.Slots) ?? 0;
    }

    /// <summary>Records a use of a key. The hash is by namespace, so it follows the key through a swap.</summary>
    internal static void ResetIdleTime(this Transaction txn, ReadOnlySpan<byte> key) =>
        txn.Source.IdleTimes?.Record(KeyComparer.HashLong(txn.Namespace, key));
}
