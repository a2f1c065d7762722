namespace KvStore.Storage;

/// <summary>
/// Takes the sweeps of a shard past the expired keys of moving slots, which stay in the expiry index until the move
/// ends. Each sweep passes a limited number of them, and the next one resumes there.
/// </summary>
public sealed class ExpiryCursor
{
    /// <summary>How many keys of other shards one sweep passes in a database.</summary>
    public const int MaxSkippedKeys = 10_000;

    private readonly Dictionary<int, byte[]> _nextNames = []; // By namespace.

    /// <summary>Like <see cref="Keyspace.ScanDue"/>, for some of the shard's own keys.</summary>
    internal IEnumerable<ReadOnlyMemory<byte>> ScanDue(Transaction txn)
    {
        var skippedCount = 0;
        var rows = txn.Keyspace.ScanExpiryIndex(_nextNames.GetValueOrDefault(txn.Namespace));
        foreach (var row in rows.TakeWhile(row => ExpiryIndexRow.GetExpiry(row.Key) <= txn.StartTimeMs))
        {
            var key = ExpiryIndexRow.GetKey(row.Key);
            if (!txn.Catalog.IsForeignStored(key))
            {
                yield return key;
            }
            else if (++skippedCount == MaxSkippedKeys)
            {
                _nextNames[txn.Namespace] = row.Key.ToArray();
                yield break;
            }
        }

        _nextNames.Remove(txn.Namespace);
    }
}
