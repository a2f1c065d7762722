namespace KvStore.Storage;

/// <summary>The operations of a <see cref="Transaction"/> that change the <see cref="DatabaseCatalog"/>.</summary>
public static class DatabaseOperations
{
    /// <summary>Exchanges the keys of two databases, in constant time.</summary>
    public static void SwapDatabases(this Transaction txn, int first, int second)
    {
        if (first != second)
        {
            txn.PutCatalog(txn.Catalog.Swap(first, second));
        }
    }

    /// <summary>Deletes every key and search index of the selected database, in constant time.</summary>
    public static void ClearDatabase(this Transaction txn)
    {
        // Range deletions are much cheaper than sweeping an abandoned namespace, but cannot tell the databases apart.
        if (txn.Keyspace.Namespaces.All(ns => ns == txn.Namespace || txn.Catalog.FindDatabase(ns) is null)
            && txn.Catalog.Indexes.All(index => index.Namespace == txn.Namespace))
        {
            // After earlier writes, another database may be empty only because this transaction has emptied it.
            var isFirstWrite = txn.Budget.WriteCount == 0;
            txn.DeleteAll(isFirstWrite ? txn.Database : null);
            return;
        }

        txn.DropIndexes(index => index.Namespace == txn.Namespace);
        if (txn.Keyspace.RowCount > 0)
        {
            txn.PutCatalog(txn.Catalog.Clear(txn.Database));
            txn.GuardMoveFromFlush();
        }
    }

    /// <summary>Records a step of the wall clocks. It needs <see cref="FormatVersions.ClockSteps"/>.</summary>
    /// <param name="offsetMs">The Unix time minus the cluster time from now on.</param>
    public static void StepClock(this Transaction txn, long offsetMs) =>
        txn.PutCatalog(txn.Catalog.WithClockStep(new ClockStep(txn.NowMs, offsetMs)));

    /// <summary>Changes some of the <see cref="DatabaseCatalog.Parameters"/>.</summary>
    public static void SetParameters(this Transaction txn, IReadOnlyDictionary<string, string> changes)
    {
        if (changes.Except(txn.Catalog.Parameters).Any())
        {
            txn.PutCatalog(txn.Catalog.WithParameters(changes));
        }
    }

    /// <summary>Changes <c>notify-keyspace-events</c> for the whole cluster, from the next transaction on.</summary>
    public static void SetKeyspaceEvents(this Transaction txn, KeyspaceEventFlags flags)
    {
        if (flags != txn.Catalog.KeyspaceEvents)
        {
            txn.PutCatalog(txn.Catalog.WithKeyspaceEvents(flags));
        }
    }
}
