namespace KvStore.Storage;

/// <summary>
/// Goes round the keys of one namespace, a window at a time, like the hand of the CLOCK algorithm. Reading keys in
/// storage order is cheap, whereas an LSM tree cannot pick one at random. Not thread-safe.
/// </summary>
internal sealed class ClockHand(int ns)
{
    // If fewer keys than this fraction have a TTL, the hand of a volatile policy finds them in the expiry index.
    private const int MinVolatileDivisor = 8;

    // Under volatile-ttl, how often the hand looks again at the start of the index if it has had to move on.
    private const int TtlWindowsPerRestart = 64;

    private int _ttlWindowCount;
    private byte[]? _nextKey;
    private byte[]? _nextIndexName;

    /// <summary>Reads the next keys that a policy may evict. A window ends early at the end of the namespace.</summary>
    /// <param name="txn">A transaction on a <see cref="PinnedState"/> of the log tail.</param>
    /// <param name="maxKeys">How many keys to look at.</param>
    /// <param name="maxBytes">How much to read, roughly.</param>
    public List<KeyHeader> ReadWindow(Transaction txn, EvictionPolicy policy, int maxKeys, long maxBytes)
    {
        var pinned = txn.Pinned!;
        var counts = pinned.Keyspace.Counts[ns];
        var headers = new List<KeyHeader>((int)Math.Min(maxKeys, counts.Keys));
        var unread = new List<ReadOnlyMemory<byte>>();
        var usesIndex = policy == EvictionPolicy.VolatileTtl
            || (policy.IsVolatile && counts.KeysWithExpiry < counts.Keys / MinVolatileDivisor);
        var indexStart = _nextIndexName;
        if (usesIndex)
        {
            ReadExpiryIndex(txn, maxKeys, maxBytes, unread);
        }
        else
        {
            var range = StoredKey.GetRange(ns);
            if (_nextKey is not null)
            {
                range = range with { Start = _nextKey };
            }

            _nextKey = pinned.ReadKeyHeaders(range, maxKeys, maxBytes, headers, unread);
        }

        KeyHeader.LookUp(txn.Source, unread, headers);
        headers.RemoveAll(header => txn.Catalog.IsForeignStored(header.Key));
        if (policy.IsVolatile)
        {
            headers.RemoveAll(static header => header.ExpiresAtMs == 0);
        }

        // The index also lists hashes that have only field TTLs. The hand moves on only to get past those.
        if (policy == EvictionPolicy.VolatileTtl && headers.Count > 0)
        {
            _nextIndexName = ++_ttlWindowCount % TtlWindowsPerRestart == 0 ? null : indexStart;
        }

        return headers;
    }

    private void ReadExpiryIndex(Transaction txn, int maxKeys, long maxBytes, List<ReadOnlyMemory<byte>> keys)
    {
        var start = _nextIndexName;
        _nextIndexName = null;
        txn.SelectNamespace(ns);
        foreach (var row in txn.Keyspace.ScanExpiryIndex(start))
        {
            if (keys.Count == maxKeys || maxBytes <= 0)
            {
                _nextIndexName = row.Key.ToArray();
                break;
            }

            keys.Add(ExpiryIndexRow.GetKey(row.Key));
            maxBytes -= row.Key.Length + PinnedState.UnreadRowBytes;
        }
    }
}
