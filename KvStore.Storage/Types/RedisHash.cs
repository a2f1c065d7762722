using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A Redis hash in a transaction. Each field is an element row. A field with a TTL also has a
/// <see cref="FieldExpiryRow"/>.
/// </summary>
internal sealed class RedisHash(Transaction txn, ReadOnlyMemory<byte> key, StoredCollection collection)
{
    private const int MinFormatForFieldExpiry = 1;

    /// <summary>The underlying rows and metadata.</summary>
    public StoredCollection Collection => collection;

    /// <summary>The number of fields that have not expired.</summary>
    public long Count => collection.Count - CountExpiredFields();

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisHash? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Hash) is { } collection ? new RedisHash(txn, key, collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisHash FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(txn, key, StoredCollection.FindOrCreate(txn, key, DataType.Hash));

    /// <summary>Lazily enumerates the fields in byte order. The expiry is 0 for a field without a TTL.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Field, ReadOnlyMemory<byte> Value, long ExpiresAtMs)> Fields() =>
        collection.Rows().Select(static row => (ElementRow.GetElement(row.Key), row.Value, row.ExpiresAtMs));

    /// <summary>Returns a field's value, or null if the field is missing or expired.</summary>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> field) => collection.Get(field);

    /// <summary>Returns a field's expiry in cluster time, or 0 if it has no TTL, is missing or has expired.</summary>
    public long GetExpiry(ReadOnlySpan<byte> field) => collection.Get(field) is null ? 0 : collection.GetExpiry(field);

    /// <summary>Sets a field's value and expiry.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    /// <returns>True if the field is new.</returns>
    public bool Put(ReadOnlySpan<byte> field, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        UpdateExpiryIndex(field, expiresAtMs);
        return collection.Put(field, value, expiresAtMs);
    }

    /// <summary>Deletes a field.</summary>
    /// <returns>False if the field was missing or expired.</returns>
    public bool Remove(ReadOnlySpan<byte> field)
    {
        if (collection.Get(field) is null)
        {
            return false;
        }

        UpdateExpiryIndex(field, expiresAtMs: 0);
        return collection.Remove(field);
    }

    // Must run before the field's row is changed, because it reads the previous expiry from that row.
    private void UpdateExpiryIndex(ReadOnlySpan<byte> field, long expiresAtMs)
    {
        var metadata = collection.Metadata;
        var previousExpiryMs = metadata.ExpiryIndexId.IsEmpty ? 0 : collection.GetExpiry(field);
        if (previousExpiryMs > 0)
        {
            txn.DeleteRow(FieldExpiryRow.CreateKey(metadata.ExpiryIndexId.Span, previousExpiryMs, field));
        }

        if (expiresAtMs <= 0)
        {
            return;
        }

        txn.RequireFormat(MinFormatForFieldExpiry);
        if (metadata.ExpiryIndexId.IsEmpty)
        {
            metadata.ExpiryIndexId = txn.CreateCollectionId();
        }

        if (metadata.NextFieldExpiryMs == 0 || expiresAtMs < metadata.NextFieldExpiryMs)
        {
            metadata.NextFieldExpiryMs = expiresAtMs;
        }

        txn.PutRow(FieldExpiryRow.CreateKey(metadata.ExpiryIndexId.Span, expiresAtMs, field), default, DataType.String);
    }

    // Active expiration deletes expired fields promptly, so this scan is short.
    private long CountExpiredFields()
    {
        var metadata = collection.Metadata;
        if (metadata.NextFieldExpiryMs <= 0 || metadata.NextFieldExpiryMs > txn.NowMs)
        {
            return 0;
        }

        var range = FieldExpiryRow.GetExpiredRange(metadata.ExpiryIndexId.Span, metadata.NextFieldExpiryMs, txn.NowMs);
        return txn.Scan(key.Span, range).LongCount();
    }
}
