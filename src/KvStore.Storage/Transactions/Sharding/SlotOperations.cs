namespace KvStore.Storage;

/// <summary>The operations of a <see cref="Transaction"/> that assign slots, and move their rows.</summary>
public static class SlotOperations
{
    /// <summary>Returns whether the store is no shard, or owns the slot of a key.</summary>
    public static bool Owns(this Transaction txn, ReadOnlySpan<byte> key) =>
        txn.Catalog.Slots?.Owns(HashSlot.Of(key)) != false;

    /// <summary>Reads the slot map, so that the transaction's result waits until that map is committed.</summary>
    public static SlotMap? ReadSlots(this Transaction txn)
    {
        txn.ObserveCatalog();
        return txn.Catalog.Slots;
    }

    /// <summary>Lets the store become the first shard although it has keys.</summary>
    /// <returns>False if it has a search index, which cannot span shards. Nothing is written then.</returns>
    public static bool TryAllowSharding(this Transaction txn)
    {
        if (txn.Catalog.Indexes.IsEmpty)
        {
            txn.PutCatalog(txn.Catalog.WithShardingAllowed());
        }

        return txn.Catalog.Indexes.IsEmpty;
    }

    /// <summary>Makes the store a shard, unless it is one. If it has keys, it gets all slots.</summary>
    /// <returns>False if it has keys or an index, and must not become the first shard. Nothing is written.</returns>
    public static bool TryAssignSlots(this Transaction txn, SlotMap slots)
    {
        if (txn.Catalog is { Slots: null, Indexes.IsEmpty: true } && !txn.Keyspace.HasAnyRow())
        {
            txn.PutCatalog(txn.Catalog.WithSlots(slots));
        }
        else if (txn.Catalog is { Slots: null, AllowsSharding: true, Indexes.IsEmpty: true } && !slots.IsCopy)
        {
            txn.PutCatalog(txn.Catalog.WithSlots(slots with { Ranges = [new(0, HashSlot.Count - 1, slots.Self)] }));
        }

        return txn.Catalog.Slots is not null;
    }

    /// <summary>Replaces a shard's slot map, unless it is the same.</summary>
    public static void PutSlots(this Transaction txn, SlotMap slots)
    {
        var previous = txn.Catalog.Slots!;
        if (slots != previous)
        {
            txn.PutCatalog(txn.Catalog.WithSlots(slots));
            if (DescribeOwn(slots) != DescribeOwn(previous))
            {
                txn.SlotChange = SlotChange.Owner;
            }
        }

        static string DescribeOwn(SlotMap map) => map.IsReplaced ? "" : string.Join(' ', map.GetRanges(map.Self));
    }

    /// <summary>Writes another shard's keys and idempotency keys, and then the slot map. Nothing may follow.</summary>
    /// <param name="slots">The map afterwards. The present one must have the import.</param>
    /// <param name="isRepeated">Whether an earlier transaction may have written the same rows.</param>
    public static void Import(this Transaction txn, SlotRows rows, SlotMap slots, bool isRepeated)
    {
        txn.SlotChange = SlotChange.Rows;
        var keptIds = new HashSet<ByteString>();
        var replaced = new List<ReadResult>();
        foreach (var key in rows.Keys)
        {
            txn.Select(key.Database);
            txn.ThrowIfTooNew(key.Key.Span, key.Type);
            var value =
                key.IsDeleted || key.Type.IsInline ? key.Value.Memory : txn.PutElements(key, keptIds);
            if (key.IsNew && !isRepeated)
            {
                var storedKey = StoredKey.Encode(txn.Namespace, key.Key.Memory);
                txn.InsertRow(new StateRow(storedKey, 0, value, key.ExpiresAtMs, key.Type));
                continue;
            }

            replaced.Add(txn.ReadRow(key.Key.Span));
            if (!key.IsDeleted)
            {
                txn.PutRow(key.Key.Memory, value, key.Type, key.ExpiresAtMs);
            }
            else if (replaced[^1].Value is not null)
            {
                txn.DeleteRow(key.Key.Memory);
            }
        }

        // This comes last, because a collection may have been renamed.
        foreach (var row in replaced.Where(row => row is { Value: not null, Type.IsInline: false }))
        {
            var metadata = CollectionMetadata.Parser.ParseFrom(row.Value!.Value.Span);
            foreach (var id in MovedRows.GetIds(metadata).Where(id => !keptIds.Contains(id)))
            {
                txn.DeleteRows(txn.OpenRows(id, row.Position.Index), metadata.Count > KeyOperations.MaxPointDeletes);
            }
        }

        txn.PutSlots(slots);
        txn.Clock.NextExpiryMs = long.MaxValue; // Rows are copied whether or not they have expired.
        if (rows.Idempotency.Count > 0 && !txn.Budget.IsTooLarge)
        {
            txn.PutCatalog(txn.Catalog); // An entry needs a row.
            txn.CreateEntry();
            txn.Entry!.MovedIdempotency = new IdempotencyRowList { Rows = { rows.Idempotency } }.ToByteString();
        }
    }

    /// <summary>Deletes all keys without events, if the shard has no slots.</summary>
    public static void DeleteAllForeignKeys(this Transaction txn)
    {
        txn.SlotChange = SlotChange.Rows;
        if (txn.Catalog.Slots is { } slots && !slots.HasSlots(slots.Self))
        {
            txn.DeleteAll();
        }

        txn.Clock.NextExpiryMs = long.MaxValue;
    }

    /// <summary>Deletes those of some keys that the shard does not own, without events.</summary>
    public static void DeleteForeignKeys(this Transaction txn, IEnumerable<DatabaseKey> keys)
    {
        txn.SlotChange = SlotChange.Rows;
        foreach (var (database, key) in keys)
        {
            txn.Select(database);
            if (!txn.Owns(key.Span))
            {
                txn.DeleteElements(key.Span);
                txn.DeleteRow(key);
            }
        }

        txn.Clock.NextExpiryMs = long.MaxValue;
    }

    /// <summary>Replaces the users with those of another shard.</summary>
    public static void ImportUsers(this Transaction txn, ShardSettings settings) =>
        txn.ReplaceRows(ElementRow.UsersId, settings.Users);

    /// <summary>Reads the users, the functions and the settings that clients have changed.</summary>
    public static ShardSettings ExportSettings(this Transaction txn)
    {
        return new ShardSettings
        {
            Users = { Read(ElementRow.UsersId) },
            Functions = { Read(ElementRow.FunctionsId) },
            Catalog = ByteString.CopyFrom(txn.Catalog.Encode()),
        };

        IEnumerable<MovedElement> Read(ByteString id) =>
            from row in txn.OpenReservedRows(id).ScanUncharged(KeyRange.All)
            let name = ByteString.CopyFrom(row.Key.Span)
            select new MovedElement { Name = name, Value = ByteString.CopyFrom(row.Value.Span) };
    }

    /// <summary>Replaces all users, functions and changed settings with those of another shard.</summary>
    public static void ImportSettings(this Transaction txn, ShardSettings settings)
    {
        txn.ReplaceRows(ElementRow.UsersId, settings.Users);
        txn.ReplaceRows(ElementRow.FunctionsId, settings.Functions);
        var other = DatabaseCatalog.Decode(new StateRow(default, 0, settings.Catalog.Memory));
        txn.PutCatalog(txn.Catalog
            .WithKeyspaceEvents(other.KeyspaceEvents)
            .WithEviction(other.Eviction)
            .WithParameters(other.Parameters));
    }

    /// <summary>Makes a shard that was removed start like a new one, because it has missed the changes since.</summary>
    public static void Rejoin(this Transaction txn) =>
        txn.PutSlots(txn.Catalog.Slots! with { ConfirmedBy = "", IsCopy = true });

    /// <summary>Keeps a client's flush from taking rows that belong to the other shard of a move.</summary>
    /// <exception cref="ExecutionAbortedException">The slots are being handed over.</exception>
    internal static void GuardMoveFromFlush(this Transaction txn)
    {
        if (txn.SlotChange != SlotChange.None || txn.Catalog.Slots is not { Move: { } move } slots)
        {
            return;
        }

        if (move.IsHandover)
        {
            throw new ExecutionAbortedException(
                $"TRYAGAIN {move.Source} is handing slots over to {move.Target}. Nothing was deleted.");
        }

        // The target starts over, and the source does not hand over what it has checked before the flush.
        if (move.Phase != MovePhase.Deleting)
        {
            txn.PutSlots(slots with { Move = move with { Attempt = move.Attempt + 1, SourceIndex = 0 } });
        }
    }

    private static void ReplaceRows(this Transaction txn, ByteString reservedId, IEnumerable<MovedElement> rows)
    {
        var own = txn.OpenReservedRows(reservedId);
        own.ScanUncharged(KeyRange.All).ToList().ForEach(row => own.Delete(row.Key));
        foreach (var row in rows)
        {
            own.Put(row.Name.Memory, row.Value.Memory);
        }
    }

    // Returns the key's metadata, with the IDs that its rows have here.
    private static ReadOnlyMemory<byte> PutElements(this Transaction txn, MovedKey key, HashSet<ByteString> ids)
    {
        var attempt = txn.Catalog.Slots!.Move!.Attempt;
        var metadata = CollectionMetadata.Parser.ParseFrom(key.Value);
        metadata.Id = Translate(metadata.Id, attempt);
        metadata.ExpiryIndexId = Translate(metadata.ExpiryIndexId, attempt);
        ids.UnionWith(MovedRows.GetIds(metadata));
        foreach (var element in key.Elements)
        {
            var rows = txn.OpenRows(element.IsExpiryIndex ? metadata.ExpiryIndexId : metadata.Id, version: 0);
            if (element.IsDeleted)
            {
                rows.Delete(element.Name.Memory);
            }
            else
            {
                rows.Put(element.Name.Memory, element.Value.Memory, element.ExpiresAtMs);
            }
        }

        return metadata.Encode();
    }

    // A deleted ID must never be used again, but a copy can start over, and a slot can come back.
    private static ByteString Translate(ByteString id, long attempt) => id.IsEmpty
        ? id
        : UnsafeByteOperations.UnsafeWrap(BigEndian.Encode(
            BinaryPrimitives.ReadInt64BigEndian(id.Span[sizeof(long)..]) ^ attempt, before: id.Span[..sizeof(long)]));
}
