using KvStore.Storage.Transactions;
using KvStore.Storage.Trees;

namespace KvStore.Storage.Types;

/// <summary>
/// A Redis hash in a transaction. Each field is a <see cref="Row"/> that holds its name, value and expiry. A field with
/// a TTL also has a <see cref="FieldExpiryRow"/>.
/// </summary>
/// <remarks>
/// An expired field stays stored until <see cref="ActiveExpiration"/> deletes it, and counts as missing meanwhile.
/// </remarks>
internal sealed class RedisHash(Transaction txn, StoredCollection collection)
{
    private const int MinFormatForFieldExpiry = 1;

    /// <summary>The underlying rows and metadata, which include expired fields.</summary>
    public StoredCollection Collection => collection;

    /// <summary>The number of fields that have not expired, in O(log n).</summary>
    public long Count => collection.Count - CountExpiredFields();

    private CollectionMetadata Metadata => collection.Metadata;

    private OrderedRows ExpiryIndex => collection.OpenRows(Metadata.ExpiryIndexId);

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisHash? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Hash) is { } collection ? new RedisHash(txn, collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisHash FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(txn, StoredCollection.FindOrCreate(txn, key, DataType.Hash));

    /// <summary>Lazily enumerates the fields that have not expired, in byte order.</summary>
    public IEnumerable<Row> Fields() => StoredFields().Where(IsLive);

    /// <summary>Lazily enumerates the fields in byte order, including those that have expired.</summary>
    public RowCursor StoredFields() => collection.Rows.Scan(KeyRange.All, limit: collection.Count);

    /// <summary>Returns one of the <see cref="StoredFields"/> by its rank, or null if it has expired.</summary>
    public Row? GetAt(long rank) =>
        collection.GetByRank(KeyRange.All, rank) is { } field && IsLive(field) ? field : null;

    /// <summary>Returns a field's value, or null if the field is missing or expired.</summary>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> name) => collection.Get(name);

    /// <summary>
    /// Returns a field, or null if it is missing or expired. Its value does not count toward the read limit.
    /// </summary>
    public Row? FindField(ReadOnlySpan<byte> name) =>
        FindStored(name) is { } field && collection.IsLive(field) ? field : null;

    /// <summary>Sets a field's value and expiry.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    /// <returns>True if the field was missing or expired.</returns>
    public bool Put(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        var previous = FindStored(name.Span);
        if (previous is null)
        {
            Metadata.Count++;
        }

        UpdateExpiryIndex(name.Span, previous?.ExpiresAtMs ?? 0, expiresAtMs);
        collection.PutRow(name, value, expiresAtMs);
        return previous is not { } replaced || !collection.IsLive(replaced);
    }

    /// <summary>Sets a field's value and keeps its TTL.</summary>
    /// <param name="current">The result of <see cref="FindField"/> for <paramref name="name"/>.</param>
    public void Update(ReadOnlyMemory<byte> name, Row? current, ReadOnlyMemory<byte> value)
    {
        if (current is { } field)
        {
            collection.PutRow(name, value, field.ExpiresAtMs);
        }
        else
        {
            Put(name, value);
        }
    }

    /// <summary>Deletes a field.</summary>
    /// <returns>False if the field was missing or expired.</returns>
    public bool Remove(ReadOnlyMemory<byte> name)
    {
        if (FindField(name.Span) is not { } field)
        {
            return false;
        }

        UpdateExpiryIndex(name.Span, field.ExpiresAtMs, newMs: 0);
        collection.RemoveRow(name);
        Metadata.Count--;
        if (collection.Count > 0 && Count == 0)
        {
            // Only expired fields remain. The key is deleted now, as it would be had they been deleted already.
            txn.DeleteRows(ExpiryIndex, isLarge: collection.Count > Transaction.MaxPointDeletes);
            Metadata.ExpiryIndexId = ByteString.Empty;
            Metadata.NextFieldExpiryMs = 0;
            collection.Clear();
        }

        return true;
    }

    // The value of an expired field does not count toward the read limit, just as if the field had been deleted.
    private bool IsLive(Row field)
    {
        var isLive = collection.IsLive(field);
        collection.IgnoreValue(isLive ? default : field);
        return isLive;
    }

    private Row? FindStored(ReadOnlySpan<byte> name)
    {
        var field = collection.Rows.Find(name);
        collection.IgnoreValue(field.GetValueOrDefault());
        return field;
    }

    // Keeps the metadata's next expiry exact, so that active expiration never rewrites a hash in which nothing has
    // expired. That would change the key's version and abort the transactions that watch it.
    private void UpdateExpiryIndex(ReadOnlySpan<byte> name, long oldMs, long newMs)
    {
        if (oldMs == newMs)
        {
            return;
        }

        if (newMs > 0)
        {
            txn.RequireFormat(MinFormatForFieldExpiry);
            if (Metadata.ExpiryIndexId.IsEmpty)
            {
                Metadata.ExpiryIndexId = txn.CreateCollectionId();
            }

            ExpiryIndex.Put(FieldExpiryRow.CreateName(newMs, name), default);
            if (Metadata.NextFieldExpiryMs == 0 || newMs < Metadata.NextFieldExpiryMs)
            {
                Metadata.NextFieldExpiryMs = newMs;
            }
        }

        if (oldMs > 0)
        {
            ExpiryIndex.Delete(FieldExpiryRow.CreateName(oldMs, name));
            if (oldMs == Metadata.NextFieldExpiryMs)
            {
                var rest = ExpiryIndex.Scan(new KeyRange(FieldExpiryRow.CreateName(oldMs)), limit: 1);
                Metadata.NextFieldExpiryMs = rest.MoveNext() ? FieldExpiryRow.GetExpiry(rest.Current.Key) : 0;
            }
        }
    }

    private long CountExpiredFields() => Metadata.NextFieldExpiryMs == 0 || Metadata.NextFieldExpiryMs > txn.NowMs
        ? 0
        : ExpiryIndex.Count(FieldExpiryRow.GetExpiredRange(Metadata.NextFieldExpiryMs, txn.NowMs));
}
