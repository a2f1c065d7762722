namespace KvStore.Storage;

/// <summary>
/// A Redis hash in a transaction. Each field is a <see cref="Row"/> that holds its name, value and expiry. A field with
/// a TTL also has a <see cref="FieldExpiryRow"/>.
/// </summary>
/// <remarks>
/// An expired field stays stored until <see cref="ActiveExpiration"/> deletes it, and counts as missing meanwhile.
/// Each stored value starts with the field's <see cref="InsertionOrder"/>, unless the hash predates format 3.
/// </remarks>
public sealed class RedisHash(Transaction txn, StoredCollection collection)
{
    /// <summary>The underlying rows and metadata, which include expired fields.</summary>
    public StoredCollection Collection => collection;

    /// <summary>The number of fields that have not expired, in O(log n).</summary>
    public long Count => collection.Count - CountExpiredFields();

    private CollectionMetadata Metadata => collection.Metadata;

    private bool HasSequences => Metadata.LastSequence > 0;

    private OrderedRows ExpiryIndex => collection.OpenRows(Metadata.ExpiryIndexId);

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisHash? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Hash) is { } collection ? new RedisHash(txn, collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisHash FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(txn, StoredCollection.FindOrCreate(txn, key, DataType.Hash));

    /// <summary>
    /// Enumerates the fields that have not expired. A small hash has Redis's order: fields with a TTL by their expiry,
    /// then the others in insertion order. Any other hash is enumerated lazily, in byte order.
    /// </summary>
    /// <param name="withValues">Whether the values count toward the read limit.</param>
    public ElementCursor Fields(bool withValues = true)
    {
        if (!HasSequences || collection.Count > InsertionOrder.MaxHashFields)
        {
            return new ElementCursor(Scan(withValues));
        }

        if (Metadata.NextFieldExpiryMs != 0)
        {
            return new ElementCursor(ReadInExpiryOrder(withValues));
        }

        var sorted = InsertionOrder.Sort(ScanStored(), collection, offset: 0, withValues);
        return new ElementCursor(sorted!, skipsSequence: true);
    }

    /// <summary>Lazily enumerates the fields that have not expired, in byte order.</summary>
    /// <param name="withValues">Whether the values count toward the read limit.</param>
    public IEnumerable<Row> Scan(bool withValues = true)
    {
        foreach (var stored in ScanStored())
        {
            if (IsLive(stored, withValues))
            {
                yield return Decode(stored);
            }
        }
    }

    /// <summary>Returns whether Redis would keep these fields in a listpack.</summary>
    public bool FitsListpack() => Count <= InsertionOrder.MaxHashFields && Scan(withValues: false).All(
        static field => Math.Max(field.Key.Length, field.Value.Length) <= InsertionOrder.MaxListpackValueBytes);

    /// <summary>Converts a row of the <see cref="Collection"/> to a field.</summary>
    public Row Decode(in Row stored) => Decode(stored, out _);

    /// <summary>Returns a field by its rank among the stored rows, or null if it has expired.</summary>
    /// <param name="withValue">Whether the value counts toward the read limit.</param>
    public Row? GetAt(long rank, bool withValue) =>
        collection.GetByRank(KeyRange.All, rank) is { } stored && IsLive(stored, withValue) ? Decode(stored) : null;

    /// <summary>Returns a field's value, or null if the field is missing or expired.</summary>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> name) =>
        collection.Rows.Find(name) is { } stored && collection.IsLive(stored)
            ? Decode(stored).Value
            : (ReadOnlyMemory<byte>?)null;

    /// <summary>
    /// Returns a field, or null if it is missing or expired. Its value does not count toward the read limit.
    /// </summary>
    public Row? FindField(ReadOnlySpan<byte> name) =>
        collection.Rows.Peek(name) is { } stored && collection.IsLive(stored) ? Decode(stored) : null;

    /// <summary>Sets a field's value and expiry.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    /// <returns>True if the field was missing or expired.</returns>
    public bool Put(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        var previous = collection.Rows.Peek(name.Span);
        Write(name, value, expiresAtMs, previous);
        return previous is not { } replaced || !collection.IsLive(replaced);
    }

    /// <summary>Adds a field that the caller knows not to be stored, which saves a read.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public void AddNew(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value, long expiresAtMs) =>
        Write(name, value, expiresAtMs, previous: null);

    /// <summary>Replaces a field's value with one computed from it, and keeps the field's TTL.</summary>
    /// <param name="compute">Receives the current value, or null if the field is missing or expired.</param>
    /// <returns>The new value.</returns>
    public byte[] Update(ReadOnlyMemory<byte> name, Func<ReadOnlyMemory<byte>?, byte[]> compute)
    {
        var previous = collection.Rows.Peek(name.Span);
        var field = previous is { } stored && collection.IsLive(stored) ? Decode(stored) : (Row?)null;
        var value = compute(field?.Value);
        Write(name, value, field?.ExpiresAtMs ?? 0, previous);
        return value;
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
        collection.TrackField(name);
        Metadata.Count--;
        if (collection.Count > 0 && Count == 0)
        {
            // Only expired fields remain. The key is deleted now, as it would be had they been deleted already.
            txn.DeleteRows(ExpiryIndex, isLarge: collection.Count > KeyOperations.MaxPointDeletes);
            Metadata.ExpiryIndexId = ByteString.Empty;
            Metadata.NextFieldExpiryMs = 0;
            collection.Clear();
        }

        return true;
    }

    private RowCursor ScanStored() => collection.Rows.Scan(KeyRange.All, limit: collection.Count);

    private ArraySegment<Row> ReadInExpiryOrder(bool withValues)
    {
        var fields = new Row[collection.Count];
        var sortKeys = new (long ExpiresAtMs, long Sequence)[fields.Length];
        var count = 0;
        foreach (var stored in ScanStored())
        {
            if (IsLive(stored, withValues))
            {
                // Redis inserts a field before those that expire at the same time.
                fields[count] = Decode(stored, out var sequence);
                var expiresAtMs = stored.ExpiresAtMs;
                sortKeys[count++] = expiresAtMs > 0 ? (expiresAtMs, -sequence) : (long.MaxValue, sequence);
            }
        }

        Array.Sort(sortKeys, fields, 0, count);
        return new ArraySegment<Row>(fields, 0, count);
    }

    private Row Decode(in Row stored, out long sequence)
    {
        var length = 0;
        sequence = HasSequences ? InsertionOrder.Decode(stored.Value.Span, out length) : 0;
        return new Row(stored.Key, stored.Value[length..], stored.ExpiresAtMs);
    }

    private void Write(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value, long expiresAtMs, Row? previous)
    {
        txn.Budget.CheckMemberLength(name.Length);
        if (HasSequences || collection.Count == 0)
        {
            // As in Redis, a field keeps its position unless its expiry changes.
            var sequence = previous is { } stored && stored.ExpiresAtMs == expiresAtMs
                ? InsertionOrder.Decode(stored.Value.Span, out _)
                : ++Metadata.LastSequence;
            value = InsertionOrder.Encode(before: default, sequence, after: value.Span);
        }

        if (previous is { } replaced)
        {
            txn.Growth.CountReplacedElement(replaced);
        }
        else
        {
            Metadata.Count++;
        }

        UpdateExpiryIndex(name.Span, previous?.ExpiresAtMs ?? 0, expiresAtMs);
        collection.PutRow(name, value, expiresAtMs);
        collection.TrackField(name);
    }

    // The value of an expired field does not count toward the read limit, just as if the field had been deleted.
    private bool IsLive(in Row stored, bool withValue)
    {
        var isLive = collection.IsLive(stored);
        collection.IgnoreValue(isLive && withValue ? default : stored);
        return isLive;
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
