using KvStore.Storage.Trees;

namespace KvStore.Storage.Transactions;

/// <summary>
/// Deletes expired keys and hash fields. Reads already treat them as missing; the leader runs this as an ordinary
/// transaction so that every node reclaims their space at the same log index.
/// </summary>
internal static class ActiveExpiration
{
    // Limits the size of the log entry, which delays every write behind it.
    private const int MaxFieldsPerEntry = 4_000;

    /// <summary>
    /// Finds keys that have expired, or that may have expired hash fields, and whose deletion is not in the log yet.
    /// The search may read the disk.
    /// </summary>
    public static List<byte[]> FindExpired(KeySource logTail, long nowMs, int maxCount)
    {
        // This transaction is never validated, so that the deletion conflicts only with writes to its own keys.
        var txn = new Transaction(logTail);
        txn.Begin(nowMs);
        try
        {
            return [.. txn.Keyspace.ScanDue().Take(maxCount).Select(key => key.ToArray())];
        }
        catch (OffloadRequiredException)
        {
            return []; // The log was truncated or replaced meanwhile.
        }
    }

    /// <summary>Deletes whatever has expired under the given keys.</summary>
    /// <param name="keys">Candidates from <see cref="FindExpired"/>. Each one is checked again.</param>
    /// <returns>True if the limit on fields was reached, so that more expired fields may remain.</returns>
    public static bool DeleteExpired(Transaction txn, IEnumerable<byte[]> keys)
    {
        var remainingFields = MaxFieldsPerEntry;
        foreach (var key in keys)
        {
            var row = txn.ReadRow(key);
            if (row.Value is null)
            {
                continue;
            }

            if (txn.Read(key).Value is null)
            {
                // As in Redis, a hash that has lost its last field is deleted, not expired.
                txn.DeleteElements(key);
                txn.DeleteRow(key, isExpiration: row.AsOf(txn.StartTimeMs).Value is null);
            }
            else if (row.Type == DataType.Hash)
            {
                remainingFields -= DeleteExpiredFields(txn, key, row, remainingFields);
            }

            if (remainingFields == 0)
            {
                return true;
            }
        }

        return false;
    }

    /// <returns>The number of fields deleted. At least one field of the hash is still alive.</returns>
    private static int DeleteExpiredFields(Transaction txn, byte[] key, ReadResult row, int maxCount)
    {
        var hash = CollectionMetadata.Parser.ParseFrom(row.Value!.Value.Span);
        if (hash.NextFieldExpiryMs == 0 || hash.NextFieldExpiryMs > txn.StartTimeMs)
        {
            return 0; // The hash was replaced after it became a candidate.
        }

        var fields = txn.OpenRows(hash.Id, row.Position.Index);
        var expiryIndex = txn.OpenRows(hash.ExpiryIndexId, row.Position.Index);
        var range = FieldExpiryRow.GetExpiredRange(hash.NextFieldExpiryMs, txn.StartTimeMs);
        var expired = expiryIndex.Scan(range, limit: maxCount).ToList();
        var rest = new KeyRange(expired.Count > 0 ? KeyRange.Successor(expired[^1].Key.Span) : range.Start);
        hash.NextFieldExpiryMs =
            expiryIndex.Scan(rest, limit: 1).Select(next => FieldExpiryRow.GetExpiry(next.Key)).FirstOrDefault();
        foreach (var indexRow in expired)
        {
            expiryIndex.Delete(indexRow.Key);
            fields.Delete(FieldExpiryRow.GetField(indexRow.Key));
        }

        hash.Count -= expired.Count;
        txn.PutRow(key, hash.ToByteArray(), DataType.Hash, row.ExpiresAtMs, row.Position.Index);
        return expired.Count;
    }
}
