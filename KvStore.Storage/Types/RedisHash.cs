using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>A hash in a transaction: each field is a row with its value, which may have an end of its own.</summary>
internal sealed class RedisHash(Transaction txn, ReadOnlyMemory<byte> key, StoredCollection rows)
{
    /// <summary>The rows that it stands in.</summary>
    public StoredCollection Collection => rows;

    /// <summary>How many fields it has, without those that have ended.</summary>
    public long Count => rows.Count - CountEnded();

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisHash? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Hash) is { } rows ? new RedisHash(txn, key, rows) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisHash FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(txn, key, StoredCollection.FindOrCreate(txn, key, DataType.Hash));

    /// <summary>Its fields, in the order of their bytes, and when each ends; 0 for never.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Field, ReadOnlyMemory<byte> Value, long EndsAtMs)> Fields() =>
        rows.Rows().Select(static row => (ElementRow.GetElement(row.Key), row.Value, row.ExpiresAtMs));

    /// <returns>Null when it is not there.</returns>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> field) => rows.Get(field);

    /// <summary>When a field ends; 0 for never, and when it is not there.</summary>
    public long GetExpiry(ReadOnlySpan<byte> field) => rows.Get(field) is null ? 0 : rows.GetExpiry(field);

    /// <param name="expiresAtMs">0 for never.</param>
    /// <returns>Whether it is new.</returns>
    public bool Put(ReadOnlySpan<byte> field, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        PutEnd(field, expiresAtMs);
        return rows.Put(field, value, expiresAtMs);
    }

    /// <returns>Whether it was there.</returns>
    public bool Remove(ReadOnlySpan<byte> field)
    {
        if (rows.Get(field) is null)
        {
            return false;
        }

        PutEnd(field, 0);
        return rows.Remove(field);
    }

    private void PutEnd(ReadOnlySpan<byte> field, long expiresAtMs)
    {
        var head = rows.Metadata;
        if (!head.ExpiryIndexId.IsEmpty && rows.GetExpiry(field) is > 0 and var oldMs)
        {
            txn.DeleteRow(FieldExpiryRow.CreateKey(head.ExpiryIndexId.Span, oldMs, field));
        }

        if (expiresAtMs > 0)
        {
            txn.RequireFormat(format: 1);
            head.ExpiryIndexId = head.ExpiryIndexId.IsEmpty ? txn.CreateCollectionId() : head.ExpiryIndexId;
            head.NextFieldExpiryMs = head.NextFieldExpiryMs == 0
                ? expiresAtMs
                : Math.Min(expiresAtMs, head.NextFieldExpiryMs);
            txn.PutRow(FieldExpiryRow.CreateKey(head.ExpiryIndexId.Span, expiresAtMs, field), default, DataType.String);
        }
    }

    // They are deleted soon, and there are few at a time.
    private long CountEnded() => rows.Metadata.NextFieldExpiryMs is > 0 and var nextMs && nextMs <= txn.NowMs
        ? txn.Scan(key.Span, FieldExpiryRow.GetExpiredRange(rows.Metadata.ExpiryIndexId.Span, nextMs, txn.NowMs))
            .LongCount()
        : 0;
}
