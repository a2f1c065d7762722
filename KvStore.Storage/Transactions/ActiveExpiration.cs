namespace KvStore.Storage.Transactions;

/// <summary>Deletes what has ended, which nobody sees any more: values, and fields of hashes.</summary>
internal static class ActiveExpiration
{
    private const int MaxFieldsPerEntry = 4_000; // In one entry of the log, which all others wait for.

    /// <param name="keys">Where something has ended.</param>
    /// <returns>Whether there is more.</returns>
    public static bool DeleteExpired(Transaction txn, IEnumerable<byte[]> keys)
    {
        var left = MaxFieldsPerEntry;
        foreach (var key in keys.TakeWhile(_ => left > 0))
        {
            var found = txn.ReadRow(key);
            if (found.Value is not null && found.AsOf(txn.StartTimeMs).Value is null)
            {
                txn.DeleteElements(key);
                txn.DeleteRow(key, isExpiration: true);
            }
            else if (found is { Type: DataType.Hash, Value: { } value })
            {
                left -= DeleteFields(
                    txn, key, CollectionMetadata.Parser.ParseFrom(value.Span), found.ExpiresAtMs, left);
            }
        }

        return left == 0;
    }

    private static int DeleteFields(
        Transaction txn, byte[] key, CollectionMetadata hash, long expiresAtMs, int countMax)
    {
        if (hash.NextFieldExpiryMs == 0 || hash.NextFieldExpiryMs > txn.StartTimeMs)
        {
            return 0; // Another one has taken its place.
        }

        var range = FieldExpiryRow.GetExpiredRange(hash.ExpiryIndexId.Span, hash.NextFieldExpiryMs, txn.StartTimeMs);
        var ended = txn.Scan(key, range with { Limit = countMax }).ToList();
        foreach (var row in ended)
        {
            txn.DeleteRow(row.Key);
            txn.DeleteRow(ElementRow.CreateKey(hash.Id.Span, FieldExpiryRow.GetField(row.Key).Span));
        }

        var rest = ElementRow.GetRange(hash.ExpiryIndexId.Span) with
        {
            Start = ended.Count > 0 ? ended[^1].Key : range.Start,
            Limit = 1
        };
        hash.NextFieldExpiryMs = txn.Scan(key, rest).Select(row => FieldExpiryRow.GetExpiry(row.Key)).FirstOrDefault();
        hash.Count -= ended.Count;
        if (hash.Count > 0)
        {
            txn.PutRow(key, hash.ToByteArray(), DataType.Hash, expiresAtMs);
        }
        else
        {
            txn.DeleteRow(key);
        }

        return ended.Count;
    }
}
