namespace KvStore.Storage.Transactions;

/// <summary>Deletes what has ended, which nobody sees any more: values, and fields of hashes.</summary>
internal static class Endings
{
    private const int FieldsMax = 4_000; // In one entry of the log, which all others wait for.

    /// <param name="keys">Where something has ended.</param>
    /// <returns>Whether there is more.</returns>
    public static bool Delete(Transaction transaction, IEnumerable<byte[]> keys)
    {
        var left = FieldsMax;
        foreach (var key in keys.TakeWhile(_ => left > 0))
        {
            var found = transaction.ReadRow(key);
            if (found.Value is not null && found.AsOf(transaction.BeganAtMs).Value is null)
            {
                transaction.Clear(key);
                transaction.DeleteRow(key, isEnd: true);
            }
            else if (found is { Kind: ValueKind.Hash, Value: { } value })
            {
                left -= DeleteFields(transaction, key, CollectionHead.Parser.ParseFrom(value.Span), found.ExpiresAtMs, left);
            }
        }

        return left == 0;
    }

    private static int DeleteFields(Transaction transaction, byte[] key, CollectionHead hash, long expiresAtMs, int countMax)
    {
        if (hash.NextEndMs == 0 || hash.NextEndMs > transaction.BeganAtMs)
        {
            return 0; // Another one has taken its place.
        }

        var range = FieldEndRow.EndedBy(hash.EndsId.Span, hash.NextEndMs, transaction.BeganAtMs);
        var ended = transaction.Scan(key, range with { Limit = countMax }).ToList();
        foreach (var row in ended)
        {
            transaction.DeleteRow(row.Key);
            transaction.DeleteRow(ElementRow.KeyOf(hash.Id.Span, FieldEndRow.FieldOf(row.Key).Span));
        }

        var rest = ElementRow.RangeOf(hash.EndsId.Span) with { From = ended.Count > 0 ? ended[^1].Key : range.From, Limit = 1 };
        hash.NextEndMs = transaction.Scan(key, rest).Select(row => FieldEndRow.TimeOf(row.Key)).FirstOrDefault();
        hash.Count -= ended.Count;
        if (hash.Count > 0)
        {
            transaction.PutRow(key, hash.ToByteArray(), ValueKind.Hash, expiresAtMs);
        }
        else
        {
            transaction.DeleteRow(key);
        }

        return ended.Count;
    }
}
