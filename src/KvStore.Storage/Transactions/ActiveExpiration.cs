namespace KvStore.Storage;

/// <summary>
/// Deletes expired keys and hash fields, and the keys that <c>FLUSHDB</c> has left in an abandoned namespace. Reads
/// already treat them as missing; the leader runs this as an ordinary transaction so that every node reclaims their
/// space at the same log index.
/// </summary>
public static class ActiveExpiration
{
    // These limit the size of the log entry, which delays every write behind it.
    private const int MaxFieldsPerEntry = 2_000; // With their keys, they fit the budget of a shared thread.
    private const int MaxBytesPerEntry = 1 << 20;

    // An expired field's value is read, because the hash's size needs its length. A large one counts as several.
    private const int ValueBytesPerField = 16 << 10;

    /// <summary>
    /// Finds stored keys that have expired, may have expired hash fields or are abandoned, and whose deletion is not in
    /// the log yet. The search may read the disk.
    /// </summary>
    /// <param name="hasMore">Whether the search stopped at a limit.</param>
    /// <param name="cursor">The same in every sweep of a node.</param>
    public static List<byte[]> FindExpired(
        KeySource logTail, long nowMs, int maxCount, out bool hasMore, ExpiryCursor? cursor = null)
    {
        // This transaction is never validated, so that the deletion conflicts only with writes to its own keys.
        var txn = new Transaction(logTail);
        txn.Begin(nowMs);
        var keys = new List<byte[]>();
        hasMore = false;
        try
        {
            // Each namespace gets a share, so that a backlog in one database does not delay the events of the others.
            var namespaces = txn.Keyspace.Namespaces.Take(maxCount).ToList();
            for (var i = 0; i < namespaces.Count; i++)
            {
                txn.SelectNamespace(namespaces[i]);
                var shares = namespaces.Count - i;
                var candidates = ScanCandidates(txn, cursor);
                hasMore |= AddCandidates(candidates, keys, (maxCount - keys.Count) / shares, MaxBytesPerEntry / shares);
            }

            return keys;
        }
        catch (ExecutionInterruptedException)
        {
            return []; // The log was truncated or replaced meanwhile.
        }
    }

    /// <summary>Deletes whatever has expired or is abandoned under the given keys.</summary>
    /// <param name="storedKeys">Candidates from <see cref="FindExpired"/>. Each one is checked again.</param>
    /// <returns>True if a limit on the entry was reached, so that more may remain.</returns>
    public static bool DeleteExpired(Transaction txn, IEnumerable<byte[]> storedKeys)
    {
        var remainingFields = MaxFieldsPerEntry;
        foreach (var storedKey in storedKeys)
        {
            var key = StoredKey.Decode(storedKey);
            var ns = StoredKey.GetNamespace(storedKey);
            if (txn.Catalog.FindDatabase(ns) is { } database)
            {
                txn.Select(database);
                remainingFields -= DeleteIfExpired(txn, key, remainingFields);
            }
            else
            {
                txn.SelectNamespace(ns);
                txn.DeleteElements(key.Span);
                txn.DeleteRow(key);
            }

            txn.UpdateIndexes();
            txn.Clock.NextExpiryMs = long.MaxValue; // Whatever expires meanwhile is left to the next sweep.
            if (remainingFields <= 0 || txn.Budget.WrittenBytes >= MaxBytesPerEntry)
            {
                return true;
            }
        }

        return false;
    }

    private static IEnumerable<ReadOnlyMemory<byte>> ScanCandidates(Transaction txn, ExpiryCursor? cursor)
    {
        var keyspace = txn.Keyspace;
        if (txn.Catalog.FindDatabase(txn.Namespace) is null)
        {
            return keyspace.Rows.ScanUncharged(keyspace.GetRange()).Select(static row => row.Key);
        }

        return txn.Catalog.Slots is { HasForeignKeys: true } ? (cursor ?? new()).ScanDue(txn) : keyspace.ScanDue();
    }

    /// <returns>True if a limit was reached.</returns>
    private static bool AddCandidates(
        IEnumerable<ReadOnlyMemory<byte>> candidates, List<byte[]> keys, int maxCount, int maxBytes)
    {
        foreach (var key in candidates)
        {
            keys.Add(key.ToArray());
            maxBytes -= key.Length;
            if (--maxCount <= 0 || maxBytes <= 0)
            {
                return true;
            }
        }

        return false;
    }

    /// <returns>The number of fields deleted from a hash that lives on.</returns>
    private static int DeleteIfExpired(Transaction txn, ReadOnlyMemory<byte> key, int maxFields)
    {
        // Only the owner expires a key: it may yet renew one that it is moving here.
        var row = txn.Owns(key.Span) ? txn.ReadRow(key.Span) : default;
        if (row.Value is null)
        {
            return 0;
        }

        if (txn.Read(key.Span).Value is not null)
        {
            return row.Type.HasFieldExpiry ? DeleteExpiredFields(txn, key, row, maxFields) : 0;
        }

        txn.DeleteMissing(key, row);
        return 0;
    }

    /// <returns>How many fields the deleted ones count as. At least one field of the hash is still alive.</returns>
    private static int DeleteExpiredFields(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row, int maxCount)
    {
        var hash = CollectionMetadata.Parser.ParseFrom(row.Value!.Value.Span);
        if (hash.NextFieldExpiryMs == 0 || hash.NextFieldExpiryMs > txn.StartTimeMs)
        {
            return 0; // The hash was replaced after it became a candidate.
        }

        var fields = txn.OpenRows(hash.Id, row.Position.Index);
        var expiryIndex = txn.OpenRows(hash.ExpiryIndexId, row.Position.Index);
        var range = FieldExpiryRow.GetExpiredRange(hash.NextFieldExpiryMs, txn.StartTimeMs);
        var expired = new List<Row>();
        var bytes = txn.Budget.WrittenBytes;
        var weight = 0;
        foreach (var indexRow in expiryIndex.Scan(range, limit: maxCount))
        {
            expired.Add(indexRow);
            var name = FieldExpiryRow.GetField(indexRow.Key);
            var length = hash.HasElementBytes ? fields.GetValueLength(name.Span) : 0;
            hash.CountElements(-1, -(name.Length + length));
            bytes += 2L * indexRow.Key.Length;
            weight += 1 + (length / ValueBytesPerField);
            if (bytes >= MaxBytesPerEntry || weight >= maxCount)
            {
                break;
            }
        }

        var rest = new KeyRange(expired.Count > 0 ? KeyRange.Successor(expired[^1].Key.Span) : range.Start);
        hash.NextFieldExpiryMs =
            expiryIndex.Scan(rest, limit: 1).Select(next => FieldExpiryRow.GetExpiry(next.Key)).FirstOrDefault();
        foreach (var indexRow in expired)
        {
            expiryIndex.Delete(indexRow.Key);
            fields.Delete(FieldExpiryRow.GetField(indexRow.Key));
        }

        hash.Count -= expired.Count;
        if (hash.IsEstimateOutdated)
        {
            hash.ClearElementBytes(); // Like an untouched hash of format 5, it is estimated by its next change.
        }

        txn.PutRow(key, hash.ToByteArray(), row.Type, row.ExpiresAtMs, row.Position.Index);
        if (expired.Count > 0)
        {
            txn.Notify(
                KeyspaceEventFlags.Hash, "hexpired", key, expired.Select(item => FieldExpiryRow.GetField(item.Key)));
        }

        return weight;
    }
}
