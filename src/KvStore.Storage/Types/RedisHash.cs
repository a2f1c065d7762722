namespace KvStore.Storage;

/// <summary>
/// A Redis hash in a transaction. Each field is a <see cref="Row"/> that holds its name, value and expiry. A field with
/// a TTL also has a <see cref="FieldExpiryRow"/>.
/// </summary>
/// <remarks>
/// An expired field stays stored until <see cref="ActiveExpiration"/> deletes it, and counts as missing meanwhile.
/// Each stored value starts with the field's <see cref="InsertionOrder"/>, unless the hash predates format 3.
/// </remarks>
public sealed class RedisHash(StoredCollection collection) : RedisCollection(collection)
{
    /// <summary>The number of fields that have not expired, in O(log n).</summary>
    public override long Count => Collection.Count - CountExpiredFields();

    private bool HasSequences => Metadata.LastSequence > 0;

    private OrderedRows ExpiryIndex => Collection.OpenRows(Metadata.ExpiryIndexId);

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisHash? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, ValueKind.Hash) is { } collection ? new RedisHash(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisHash FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, ValueKind.Hash));

    /// <summary>
    /// Enumerates the fields that have not expired. A small hash has Redis's order: fields with a TTL by their expiry,
    /// then the others in insertion order. Any other hash is enumerated lazily, in byte order.
    /// </summary>
    /// <param name="withValues">Whether the values count toward the read limit.</param>
    public ElementCursor Fields(bool withValues = true)
    {
        if (!HasSequences || Collection.Count > InsertionOrder.MaxHashFields)
        {
            return new ElementCursor(Scan(withValues));
        }

        if (Metadata.NextFieldExpiryMs != 0)
        {
            return new ElementCursor(ReadInExpiryOrder(withValues));
        }

        var sorted = InsertionOrder.Sort(ScanStored(), Collection, offset: 0, withValues);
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

    /// <summary>Converts a row of the <see cref="RedisCollection.Collection"/> to a field.</summary>
    public Row Decode(in Row stored) => Decode(stored, Metadata, out _);

    /// <summary>Returns a field by its rank among the stored rows, or null if it has expired.</summary>
    /// <param name="withValue">Whether the value counts toward the read limit.</param>
    public Row? GetAt(long rank, bool withValue) =>
        Collection.GetByRank(KeyRange.All, rank) is { } stored && IsLive(stored, withValue) ? Decode(stored) : null;

    /// <summary>Returns a field's value, or null if the field is missing or expired.</summary>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> name) =>
        Collection.Rows.Find(name) is { } stored && Collection.IsLive(stored)
            ? Decode(stored).Value
            : (ReadOnlyMemory<byte>?)null;

    /// <summary>
    /// Returns a field, or null if it is missing or expired. Its value does not count toward the read limit.
    /// </summary>
    public Row? FindField(ReadOnlySpan<byte> name) =>
        Collection.Rows.Peek(name) is { } stored && Collection.IsLive(stored) ? Decode(stored) : null;

    /// <summary>Sets a field's value and expiry.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    /// <returns>True if the field was missing or expired.</returns>
    public bool Put(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        var previous = Collection.Rows.Peek(name.Span);
        Write(name, value, expiresAtMs, previous, setsExpiry: expiresAtMs > 0);
        return previous is not { } replaced || !Collection.IsLive(replaced);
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
        var previous = Collection.Rows.Peek(name.Span);
        var field = previous is { } stored && Collection.IsLive(stored) ? Decode(stored) : (Row?)null;
        var value = compute(field?.Value);
        Write(name, value, field?.ExpiresAtMs ?? 0, previous);
        return value;
    }

    /// <summary>Deletes a field.</summary>
    /// <returns>False if the field was missing or expired.</returns>
    public bool Remove(ReadOnlyMemory<byte> name)
    {
        if (Collection.Rows.Peek(name.Span) is not { } field || !Collection.IsLive(field))
        {
            return false;
        }

        UpdateExpiryIndex(name.Span, field.ExpiresAtMs, newMs: 0);
        Collection.RemoveRow(name);
        Collection.TrackField(name);
        Metadata.Count--;
        Metadata.CountElements(-1, -(name.Length + field.Value.Length));
        if (Metadata.NextFieldExpiryMs != 0 && Transaction.HaveAllExpired(ExpiryIndex, Metadata))
        {
            // Only expired fields remain. The key is deleted now, as it would be had they been deleted already.
            Transaction.DeleteRows(ExpiryIndex, isLarge: Collection.Count > KeyOperations.MaxPointDeletes);
            Metadata.ExpiryIndexId = ByteString.Empty;
            Metadata.NextFieldExpiryMs = 0;
            Collection.Clear();
        }

        return true;
    }

    /// <summary>Returns what the fields that have expired, but are still stored, count toward the key's size.</summary>
    public long MeasureExpiredFields()
    {
        var bytes = 0L;
        if (Transaction.Clock.HasExpired(Metadata.NextFieldExpiryMs))
        {
            var expired = FieldExpiryRow.GetExpiredRange(Metadata.NextFieldExpiryMs, Transaction.StartTimeMs);
            foreach (var name in ExpiryIndex.ScanUncharged(expired).Select(row => FieldExpiryRow.GetField(row.Key)))
            {
                bytes += KeySize.OverheadBytes + name.Length + Collection.Rows.GetValueLength(name.Span);
            }
        }

        return bytes;
    }

    /// <summary>Converts a stored row to a field and its <see cref="InsertionOrder"/>.</summary>
    internal static Row Decode(in Row stored, CollectionMetadata metadata, out long sequence)
    {
        var length = 0;
        sequence = metadata.LastSequence > 0 ? InsertionOrder.Decode(stored.Value.Span, out length) : 0;
        return new Row(stored.Key, stored.Value[length..], stored.ExpiresAtMs);
    }

    private RowCursor ScanStored() => Collection.Rows.Scan(KeyRange.All, limit: Collection.Count);

    private ArraySegment<Row> ReadInExpiryOrder(bool withValues)
    {
        var fields = new Row[Collection.Count];
        var sortKeys = new (long ExpiresAtMs, long Sequence)[fields.Length];
        var count = 0;
        foreach (var stored in ScanStored())
        {
            if (IsLive(stored, withValues))
            {
                // Redis inserts a field before those that expire at the same time.
                fields[count] = Decode(stored, Metadata, out var sequence);
                var expiresAtMs = stored.ExpiresAtMs;
                sortKeys[count++] = expiresAtMs > 0 ? (expiresAtMs, -sequence) : (long.MaxValue, sequence);
            }
        }

        Array.Sort(sortKeys, fields, 0, count);
        return new ArraySegment<Row>(fields, 0, count);
    }

    private void Write(
        ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value, long expiresAtMs, Row? previous, bool setsExpiry = false)
    {
        Transaction.Budget.CheckMemberLength(name.Length);
        if (HasSequences || Collection.Count == 0)
        {
            // As in Redis, a field keeps its position unless its expiry is removed or set, even to the same time.
            var sequence = previous is { } stored && stored.ExpiresAtMs == expiresAtMs && !setsExpiry
                ? InsertionOrder.Decode(stored.Value.Span, out _)
                : ++Metadata.LastSequence;
            value = InsertionOrder.Encode(before: default, sequence, after: value.Span);
        }

        if (previous is { } replaced)
        {
            Transaction.Growth.CountReplacedElement(replaced);
            Metadata.CountElements(0, value.Length - replaced.Value.Length);
        }
        else
        {
            Metadata.Count++;
            Metadata.CountElements(1, name.Length + value.Length);
        }

        UpdateExpiryIndex(name.Span, previous?.ExpiresAtMs ?? 0, expiresAtMs);
        Collection.PutRow(name, value, expiresAtMs, isNew: previous is null);
        Collection.TrackField(name);
    }

    // The value of an expired field does not count toward the read limit, just as if the field had been deleted.
    private bool IsLive(in Row stored, bool withValue)
    {
        var isLive = Collection.IsLive(stored);
        Collection.IgnoreValue(isLive && withValue ? default : stored);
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
                Metadata.ExpiryIndexId = Transaction.CreateCollectionId();
            }

            Transaction.Growth.HasAddedFieldExpiry |= oldMs == 0;
            ExpiryIndex.Put(FieldExpiryRow.CreateName(newMs, name), default, isNew: true);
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

    private long CountExpiredFields()
    {
        if (!Transaction.Clock.HasExpired(Metadata.NextFieldExpiryMs))
        {
            return 0;
        }

        var expired = FieldExpiryRow.GetExpiredRange(Metadata.NextFieldExpiryMs, Transaction.StartTimeMs);
        return Transaction.CountExpired(ExpiryIndex, expired, end: null, FieldExpiryRow.GetExpiry);
    }
}
