namespace KvStore.Storage;

/// <summary>
/// Redis's operations on whole values, whatever their type: they take a collection's elements and the keyspace events
/// into account. They have no state, and are built on a <see cref="Transaction"/>'s reads and writes of single rows.
/// </summary>
public static class KeyOperations
{
    /// <summary>
    /// The number of rows up to which a collection is deleted row by row, because a range tombstone costs RocksDB more
    /// than a few point deletions.
    /// </summary>
    internal const int MaxPointDeletes = 100;

    /// <summary>The length above which <see cref="Put"/> stores a value as a <see cref="ChunkedString"/>.</summary>
    internal const int MaxInlineStringBytes = 16 << 10;

    // This limit is low because one command can delete thousands of collections.
    private const int MaxPointDeleteKeyBytes = 4 << 10;

    // Finding the rows to delete reads their values, which is not worth it beyond this size.
    private const int MaxPointDeleteValueBytes = 64 << 10;

    // A hash whose fields have all expired is deleted at once, however large it is, but its event must stay small.
    private const int MaxExpiredFieldBytes = 1 << 20;

    // No command runs for this long, so it may as well depend on an expiry that is further away.
    private const int DistantExpiryMs = 60_000;

    /// <summary>Returns whether an expiry in cluster time has passed. 0 stands for no TTL and never has.</summary>
    public static bool IsPast(this Transaction txn, long expiresAtMs) =>
        expiresAtMs != 0 && expiresAtMs <= txn.StartTimeMs;

    /// <summary>Reads a key that must either be missing or hold the given type, in order to use its value.</summary>
    /// <remarks>For <see cref="DataType.String"/>, the result has the whole value, however it is stored.</remarks>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static ReadResult Read(this Transaction txn, ReadOnlySpan<byte> key, DataType type)
    {
        var result = txn.Use(key);
        if (result.Value is not null && result.Type != type)
        {
            return type == DataType.String && result.IsString
                ? result with { Value = txn.GetString(result), Type = type }
                : throw new WrongTypeException();
        }

        txn.Budget.ChargeRead(result.Value?.Length ?? 0);
        return result;
    }

    /// <summary>Reads a key that must either be missing or hold a string, and has all of its bytes.</summary>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static ReadResult ReadString(this Transaction txn, ReadOnlySpan<byte> key) => txn.Read(key, DataType.String);

    /// <summary>Returns the whole string that a key's row holds, and counts it toward the read limit.</summary>
    /// <returns>Null if the key is missing or holds another type.</returns>
    public static ReadOnlyMemory<byte>? GetString(this Transaction txn, in ReadResult row)
    {
        if (!row.IsString || txn.Budget.IsTooLarge)
        {
            return null;
        }

        if (row.Type.IsChunked)
        {
            var chunked = ChunkedString.Open(txn, row);
            return chunked.Read(0, chunked.Metadata.StringBytes);
        }

        txn.Budget.ChargeRead(row.Value!.Value.Length);
        return row.Value;
    }

    /// <summary>Sets a key to a string, deleting any collection that it held.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public static void Put(
        this Transaction txn, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        txn.DeleteElements(key.Span);
        if (value.Length > MaxInlineStringBytes)
        {
            ChunkedString.Create(txn, value).Save(key, expiresAtMs);
        }
        else
        {
            txn.PutRow(key, value, DataType.String, expiresAtMs);
        }
    }

    /// <summary>Sets a key to a string like <see cref="Put"/>, with the keyspace events of <c>SET</c>.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL. A past one deletes the key.</param>
    /// <param name="isTtlKept">Whether that expiry is the one that the key had before.</param>
    public static void SetString(
        this Transaction txn,
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte> value,
        long expiresAtMs = 0,
        bool isTtlKept = false)
    {
        if (txn.IsPast(expiresAtMs))
        {
            txn.Delete(key);
            return;
        }

        // For LRU, the new row's index says enough. The first write is not counted, because a miss has preceded it.
        if (txn.Source.Accesses is not null && txn.GetEvictionGroup().Policy.IsLfu && txn.Read(key.Span).IsString)
        {
            txn.Use(key.Span);
        }

        txn.NotifyOverwriting(key, DataType.String);
        txn.Put(key, value, expiresAtMs);
        txn.Notify(KeyspaceEventFlags.String, "set", key);
        if (expiresAtMs != 0 && !isTtlKept)
        {
            txn.Notify(KeyspaceEventFlags.Generic, "expire", key);
        }
    }

    /// <summary>
    /// Sets a key to a value read from another key, with its type and TTL. A collection's elements now belong to
    /// <paramref name="key"/>, so the caller must remove the source with <see cref="Transaction.DeleteRow"/> or pass a
    /// copy.
    /// </summary>
    public static void PutExisting(this Transaction txn, ReadOnlyMemory<byte> key, in ReadResult value)
    {
        txn.DeleteElements(key.Span);
        txn.PutRow(key, value.Value!.Value, value.Type, value.ExpiresAtMs, value.Position.Index);
    }

    /// <summary>Changes the expiry of an existing key, and records <c>expire</c> or <c>persist</c>.</summary>
    /// <param name="value">The key's current row, from <see cref="Transaction.Read(ReadOnlySpan{byte})"/>.</param>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 to remove the TTL.</param>
    public static void SetExpiry(this Transaction txn, ReadOnlyMemory<byte> key, in ReadResult value, long expiresAtMs)
    {
        txn.PutRow(key, value.Value!.Value, value.Type, expiresAtMs, value.Position.Index);
        txn.Notify(KeyspaceEventFlags.Generic, expiresAtMs == 0 ? "persist" : "expire", key);
    }

    /// <summary>Deletes a key and, if it holds a collection, its elements. Records the event <c>del</c>.</summary>
    /// <returns>False if the key was missing or expired, in which case nothing is written.</returns>
    public static bool Delete(this Transaction txn, ReadOnlyMemory<byte> key)
    {
        if (txn.Read(key.Span).Value is null)
        {
            return false;
        }

        txn.DeleteElements(key.Span);
        txn.DeleteRow(key);
        txn.Notify(KeyspaceEventFlags.Generic, "del", key);
        return true;
    }

    /// <summary>
    /// Writes the deletion of a key that reads as missing. If it has expired, that deletes its elements too, and
    /// records the event of its expiry.
    /// </summary>
    /// <param name="row">The key's stored row, from <see cref="Transaction.ReadRow"/>.</param>
    public static void DeleteMissing(this Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row)
    {
        // As in Redis, a hash that has lost its last field is deleted, not expired.
        txn.DeleteElements(key.Span);
        txn.DeleteRow(key, isExpiration: row.Value is not null && row.AsOf(txn.StartTimeMs).Value is null);
    }

    /// <summary>
    /// Records <c>overwritten</c> and <c>type_changed</c>, as far as they apply, for a key that is about to receive a
    /// whole new value.
    /// </summary>
    public static void NotifyOverwriting(this Transaction txn, ReadOnlyMemory<byte> key, DataType newType)
    {
        if (txn.Records(KeyspaceEventFlags.Overwritten | KeyspaceEventFlags.TypeChanged))
        {
            txn.NotifyOverwritten(key, txn.Read(key.Span), newType);
        }
    }

    /// <summary>Records <c>overwritten</c> and <c>type_changed</c>, as far as they apply.</summary>
    /// <param name="old">What the key held before.</param>
    public static void NotifyOverwritten(
        this Transaction txn, ReadOnlyMemory<byte> key, in ReadResult old, DataType newType)
    {
        if (old.Value is null)
        {
            return;
        }

        txn.Notify(KeyspaceEventFlags.Overwritten, "overwritten", key);
        if (old.IsString ? !newType.IsString : newType != old.Type)
        {
            txn.Notify(KeyspaceEventFlags.TypeChanged, "type_changed", key);
        }
    }

    /// <summary>Enforces Rule 16 for a key that is about to be written with a type.</summary>
    /// <exception cref="ExecutionAbortedException">A node that gets the key could not read it.</exception>
    internal static void ThrowIfTooNew(this Transaction txn, ReadOnlySpan<byte> key, DataType type)
    {
        if (type.FirstFormat > txn.Source.Format
            || (txn.Catalog.Slots?.Move is { IsExport: true, TargetFormat: > 0 and var format } move
                && type.FirstFormat > format
                && move.Slots.Contains(HashSlot.Of(key))))
        {
            throw new ExecutionAbortedException(
                "ERR JSON documents need all nodes to be upgraded first. Nothing was changed.");
        }
    }

    /// <summary>
    /// Deletes the elements of the collection under a key, if any, even if the key has expired. The caller must then
    /// replace or delete the key's own row. If the key has expired, this records the event.
    /// </summary>
    internal static void DeleteElements(this Transaction txn, ReadOnlySpan<byte> key)
    {
        var current = txn.ReadRow(key);
        if (txn.RecordsEvents)
        {
            txn.NotifyIfExpired(key, current);
        }

        if (current.Type.IsInline || current.Value is not { } value)
        {
            return;
        }

        if (current.Type.IsChunked)
        {
            ChunkedString.Open(txn, current).DeleteRows();
            return;
        }

        var metadata = txn.DecodeMetadata(value.Span);
        if (metadata is { Count: 0, JsonRoot.IsEmpty: false })
        {
            return; // The key's own row holds the whole document.
        }

        var isLarge = metadata.Count > MaxPointDeletes;
        txn.DeleteRows(txn.OpenRows(metadata.Id, current.Position.Index), isLarge);
        if (!metadata.ExpiryIndexId.IsEmpty)
        {
            txn.DeleteRows(txn.OpenRows(metadata.ExpiryIndexId, current.Position.Index), isLarge);
        }
    }

    /// <summary>Deletes all rows under one collection ID, which must not be used again.</summary>
    /// <param name="isLarge">Whether there are known to be more than <see cref="MaxPointDeletes"/> rows.</param>
    internal static void DeleteRows(this Transaction txn, OrderedRows rows, bool isLarge)
    {
        if (!txn.TryFreeLazily(rows))
        {
            txn.DeleteStoredRows(rows, isLarge);
        }
    }

    /// <summary>Deletes rows like <see cref="DeleteRows"/>, but always within the transaction.</summary>
    internal static void DeleteStoredRows(this Transaction txn, OrderedRows rows, bool isLarge)
    {
        if (isLarge || txn.ListForDeletion(rows) is not { } keys)
        {
            txn.DropRows(rows);
        }
        else
        {
            keys.ForEach(rows.Delete);
        }
    }

    /// <summary>Returns whether all fields of a hash have expired, so that it reads as missing.</summary>
    internal static bool HasOnlyExpiredFields(this Transaction txn, in ReadResult hash)
    {
        var encoded = hash.Value!.Value.Span;
        var nextExpiryMs = CollectionMetadata.ReadNextFieldExpiryMs(encoded);
        if (nextExpiryMs == 0 || nextExpiryMs > txn.StartTimeMs + DistantExpiryMs)
        {
            return txn.Clock.HasExpired(nextExpiryMs);
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(encoded);
        return txn.HaveAllExpired(txn.OpenRows(metadata.ExpiryIndexId, hash.Position.Index), metadata);
    }

    /// <summary>
    /// Returns whether all fields of a hash have expired. The result depends on the last of their expiries alone, so
    /// the others can pass without a conflict.
    /// </summary>
    internal static bool HaveAllExpired(this Transaction txn, OrderedRows expiryIndex, CollectionMetadata metadata)
    {
        var all = new KeyRange(FieldExpiryRow.CreateName(metadata.NextFieldExpiryMs)); // Without the tombstones.
        var last = expiryIndex.Scan(all, isReverse: true, limit: 1);
        var lastMs = last.MoveNext() ? FieldExpiryRow.GetExpiry(last.Current.Key) : 0;
        var hasFieldWithoutTtl = txn.IsPast(lastMs) && expiryIndex.Count(all) < metadata.Count;
        return !hasFieldWithoutTtl && txn.Clock.HasExpired(lastMs);
    }

    /// <summary>Counts the rows of an expiry index that have expired, and notes for how long the count holds.</summary>
    /// <param name="expired">Their range.</param>
    /// <param name="end">The upper bound of the later rows, or null if there is none.</param>
    internal static long CountExpired(
        this Transaction txn,
        OrderedRows expiryIndex,
        KeyRange expired,
        byte[]? end,
        Func<ReadOnlyMemory<byte>, long> getExpiryMs)
    {
        foreach (var next in expiryIndex.Scan(new KeyRange(expired.End, end), limit: 1))
        {
            txn.Clock.HasExpired(getExpiryMs(next.Key));
        }

        foreach (var latest in expiryIndex.Scan(expired, isReverse: true, limit: 1))
        {
            txn.Clock.HasExpired(getExpiryMs(latest.Key));
        }

        return expiryIndex.Count(expired);
    }

    // Returns null if the rows exceed the limits for point deletions.
    private static List<ReadOnlyMemory<byte>>? ListForDeletion(this Transaction txn, OrderedRows rows)
    {
        var remainingReadBytes = txn.Budget.RemainingReadBytes;
        var keys = new List<ReadOnlyMemory<byte>>();
        var keyBytes = 0;
        var valueBytes = 0;
        foreach (var row in rows.Scan(KeyRange.All))
        {
            keys.Add(row.Key);
            keyBytes += ElementRow.PrefixBytes + row.Key.Length;
            valueBytes += row.Value.Length;
            txn.Budget.RemainingReadBytes = remainingReadBytes; // The client has not asked for these values.
            if (keys.Count > MaxPointDeletes
                || keyBytes > MaxPointDeleteKeyBytes
                || valueBytes > MaxPointDeleteValueBytes)
            {
                return null;
            }
        }

        return keys;
    }

    // Records the end of a key that has expired, and deletes its row, so that a value written next is new. This runs
    // for the sweep and for a command that gets to the key first, so each expiry is recorded exactly once.
    private static void NotifyIfExpired(this Transaction txn, ReadOnlySpan<byte> keySpan, in ReadResult row)
    {
        var hasExpired = row.AsOf(txn.StartTimeMs).Value is null;
        if (row.Value is null || !(hasExpired || (row.Type.HasFieldExpiry && txn.HasOnlyExpiredFields(row))))
        {
            return;
        }

        var key = keySpan.ToArray();
        if (hasExpired)
        {
            txn.Notify(KeyspaceEventFlags.Expired, "expired", key);
        }
        else
        {
            txn.Notify(KeyspaceEventFlags.Hash, "hexpired", key, txn.ListExpiredFields(row));
            txn.Notify(KeyspaceEventFlags.Generic, "del", key);
        }

        txn.DeleteRow(key, isExpiration: hasExpired);
    }

    private static IEnumerable<ReadOnlyMemory<byte>> ListExpiredFields(this Transaction txn, ReadResult hash)
    {
        var metadata = CollectionMetadata.Parser.ParseFrom(hash.Value!.Value.Span);
        var range = FieldExpiryRow.GetExpiredRange(metadata.NextFieldExpiryMs, txn.StartTimeMs);
        var bytes = 0L;
        foreach (var row in txn.OpenRows(metadata.ExpiryIndexId, hash.Position.Index).Scan(range))
        {
            bytes += row.Key.Length;
            if (bytes > MaxExpiredFieldBytes)
            {
                yield break;
            }

            yield return FieldExpiryRow.GetField(row.Key);
        }
    }
}
