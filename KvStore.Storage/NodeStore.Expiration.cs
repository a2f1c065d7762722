namespace KvStore.Storage;

/// <content>
/// The expiry index, through which the leader finds expired keys without scanning the keyspace. Each key with a TTL,
/// and each hash with expiring fields, has an empty index row in the state machine. The row's key is a zero byte, the
/// big-endian expiry time and the key. The index may contain stale rows, which are removed lazily.
/// </content>
internal sealed partial class NodeStore
{
    // No valid key starts with this byte, so the index sorts before all keys.
    private const byte ExpiryMarker = 0;

    // While this is false, a store that does not use TTLs pays nothing for the index.
    private volatile bool _hasExpiryRows;

    /// <summary>The number of keys that expiration has deleted since the store was opened. Thread-safe.</summary>
    public long ExpiredKeyCount
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>
    /// Finds keys that have expired, or that have expired hash fields, and whose deletion is not in the log yet. Also
    /// deletes the stale index rows that it passes. Reads from disk; may run on any one thread at a time.
    /// </summary>
    public List<byte[]> FindExpired(long nowMs, int maxCount)
    {
        var expiredKeys = new List<byte[]>();
        if (!_hasExpiryRows)
        {
            return expiredKeys;
        }

        var staleIndexKeys = new List<byte[]>();
        var family = _generation.Family;
        using var state = _engine.OpenView(family);
        foreach (var (expiresAtMs, key) in ReadExpiryRows(state))
        {
            if (expiresAtMs > nowMs || expiredKeys.Count >= maxCount)
            {
                break;
            }

            var stored = _engine.Get(family, key);
            if (stored is null || StateRow.Decode(key, stored).NextExpiryMs != expiresAtMs)
            {
                staleIndexKeys.Add(CreateExpiryKey(expiresAtMs, key));
            }
            else if (IsExpiredAtLogTail(key, nowMs))
            {
                expiredKeys.Add(key);
            }
        }

        if (staleIndexKeys.Count > 0)
        {
            using var batch = _engine.CreateBatch();
            staleIndexKeys.ForEach(indexKey => batch.Delete(family, indexKey));
            _engine.Commit(batch, sync: false);
        }

        return expiredKeys;
    }

    private static IEnumerable<(long ExpiresAtMs, byte[] Key)> ReadExpiryRows(IStorageView state) => state.Rows()
        .TakeWhile(row => row.Key[0] == ExpiryMarker)
        .Select(row => (BinaryPrimitives.ReadInt64BigEndian(row.Key.AsSpan(1)), row.Key[(1 + sizeof(long))..]));

    private static byte[] CreateExpiryKey(long expiresAtMs, ReadOnlySpan<byte> key) =>
        [ExpiryMarker, .. ToBigEndian(expiresAtMs), .. key];

    // An unapplied entry may already have deleted the key or changed its TTL.
    private bool IsExpiredAtLogTail(byte[] key, long nowMs)
    {
        var latest = LogTail.Read(key);
        if (latest.Value is not { } value)
        {
            return false;
        }

        var expiresAtMs = new StateRow(key, latest.Position.Index, value, latest.ExpiresAtMs, latest.Type).NextExpiryMs;
        return expiresAtMs > 0 && expiresAtMs <= nowMs;
    }

    // Deletes the index row of a value that is about to be replaced. This is best effort, because a disk read would
    // block the replication loop: if the old value is not cached, FindExpired removes the stale row later.
    private void DeleteExpiryRow(IStorageBatch batch, ReadOnlySpan<byte> key)
    {
        if (!_hasExpiryRows
            || ElementRow.IsElementKey(key)
            || !_engine.TryGet(_generation.Family, key, out var stored)
            || stored is null)
        {
            return;
        }

        var expiresAtMs = StateRow.Decode(default, stored).NextExpiryMs;
        if (expiresAtMs > 0)
        {
            batch.Delete(_generation.Family, CreateExpiryKey(expiresAtMs, key));
        }
    }
}
