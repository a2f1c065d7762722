namespace KvStore.Storage.Transactions;

/// <summary>
/// Deletes expired keys and hash fields. Reads already treat them as missing; the leader runs this as an ordinary
/// transaction so that every node reclaims their space at the same log index.
/// </summary>
internal static class ActiveExpiration
{
    // Limits the size of the log entry, which delays every write behind it.
    private const int MaxFieldsPerEntry = 4_000;

    /// <summary>Deletes whatever has expired under the given keys.</summary>
    /// <param name="keys">Candidates from <see cref="NodeStore.FindExpired"/>. Each one is checked again.</param>
    /// <returns>True if the limit on fields was reached, so that more expired fields may remain.</returns>
    public static bool DeleteExpired(Transaction txn, IEnumerable<byte[]> keys)
    {
        var remainingFields = MaxFieldsPerEntry;
        foreach (var key in keys)
        {
            var row = txn.ReadRow(key);
            if (row.Value is not null && row.AsOf(txn.StartTimeMs).Value is null)
            {
                txn.DeleteElements(key);
                txn.DeleteRow(key, isExpiration: true);
            }
            else if (row is { Type: DataType.Hash, Value: { } value })
            {
                var hash = CollectionMetadata.Parser.ParseFrom(value.Span);
                remainingFields -= DeleteExpiredFields(txn, key, hash, row.ExpiresAtMs, remainingFields);
            }

            if (remainingFields == 0)
            {
                return true;
            }
        }

        return false;
    }

    /// <returns>The number of fields deleted.</returns>
    private static int DeleteExpiredFields(
        Transaction txn, byte[] key, CollectionMetadata hash, long keyExpiresAtMs, int maxCount)
    {
        if (hash.NextFieldExpiryMs == 0 || hash.NextFieldExpiryMs > txn.StartTimeMs)
        {
            return 0; // The hash was replaced after it became a candidate.
        }

        var range = FieldExpiryRow.GetExpiredRange(hash.ExpiryIndexId.Span, hash.NextFieldExpiryMs, txn.StartTimeMs);
        var expired = txn.Scan(key, range with { Limit = maxCount }).ToList();
        foreach (var indexRow in expired)
        {
            txn.DeleteRow(indexRow.Key);
            txn.DeleteRow(ElementRow.CreateKey(hash.Id.Span, FieldExpiryRow.GetField(indexRow.Key).Span));
        }

        var nextRange = ElementRow.GetRange(hash.ExpiryIndexId.Span) with
        {
            Start = expired.Count > 0 ? expired[^1].Key : range.Start,
            Limit = 1,
        };
        hash.NextFieldExpiryMs = txn.Scan(key, nextRange)
            .Select(indexRow => FieldExpiryRow.GetExpiry(indexRow.Key))
            .FirstOrDefault();
        hash.Count -= expired.Count;
        if (hash.Count > 0)
        {
            txn.PutRow(key, hash.ToByteArray(), DataType.Hash, keyExpiresAtMs);
        }
        else
        {
            txn.DeleteRow(key);
        }

        return expired.Count;
    }
}
