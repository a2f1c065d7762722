namespace KvStore.Storage.Transactions;

/// <content>
/// Keyspace events. The log holds effects, from which no node could tell the commands, so the entry also lists the
/// events. The transaction records <c>new</c>, <c>expired</c> and the <c>del</c> of <see cref="Delete"/> by itself;
/// command handlers record the others. The events of a transaction that writes nothing are dropped.
/// </content>
public sealed partial class Transaction
{
    private const int EventOverheadBytes = 16; // An upper bound on the tags and lengths of an encoded event.
    private const int FieldOverheadBytes = 5;

    // A hash whose fields have all expired is deleted at once, however large it is, but its event must stay small.
    private const int MaxExpiredFieldBytes = 1 << 20;

    private KeyspaceEventList? _events;

    /// <summary>Whether events need the names of the hash fields that they affect.</summary>
    public bool RecordsFields => (EventFlags & KeyspaceEventFlags.FieldChannels) != 0;

    /// <summary>Whether any events are recorded.</summary>
    public bool RecordsEvents => (EventFlags & KeyspaceEventFlags.Channels) != 0;

    private KeyspaceEventFlags EventFlags => _startCatalog.KeyspaceEvents ?? source.DefaultKeyspaceEvents;

    /// <summary>Returns whether the events of any of the given classes are recorded.</summary>
    public bool Records(KeyspaceEventFlags classes) => (EventFlags & classes) != 0 && RecordsEvents;

    /// <summary>Changes <c>notify-keyspace-events</c> for the whole cluster, from the next transaction on.</summary>
    public void SetKeyspaceEvents(KeyspaceEventFlags flags)
    {
        if (flags != Catalog.KeyspaceEvents)
        {
            PutCatalog(Catalog.WithKeyspaceEvents(flags));
        }
    }

    /// <summary>
    /// Records an event for a key of the selected database, if its class is enabled. A recorded event counts toward
    /// <see cref="WrittenBytes"/>. Collections use <c>StoredCollection.Notify</c> instead.
    /// </summary>
    /// <param name="name">Redis's name for the event.</param>
    /// <param name="key">The key. It is not copied and must not change.</param>
    /// <param name="fields">The hash fields that the event affects. They are enumerated only if needed.</param>
    public void Notify(
        KeyspaceEventFlags eventClass,
        string name,
        ReadOnlyMemory<byte> key,
        IEnumerable<ReadOnlyMemory<byte>>? fields = null)
    {
        if (Records(eventClass))
        {
            AddEvent(name, key, fields);
        }
    }

    /// <summary>
    /// Records <c>overwritten</c> and <c>type_changed</c>, as far as they apply, for a key that is about to receive a
    /// whole new value.
    /// </summary>
    public void NotifyOverwriting(ReadOnlyMemory<byte> key, DataType newType)
    {
        if (Records(KeyspaceEventFlags.Overwritten | KeyspaceEventFlags.TypeChanged))
        {
            NotifyOverwritten(key, Read(key.Span), newType);
        }
    }

    /// <summary>Records <c>overwritten</c> and <c>type_changed</c>, as far as they apply.</summary>
    /// <param name="old">What the key held before.</param>
    public void NotifyOverwritten(ReadOnlyMemory<byte> key, in ReadResult old, DataType newType)
    {
        if (old.Value is null)
        {
            return;
        }

        Notify(KeyspaceEventFlags.Overwritten, "overwritten", key);
        if (old.IsString ? newType is not (DataType.String or DataType.ChunkedString) : newType != old.Type)
        {
            Notify(KeyspaceEventFlags.TypeChanged, "type_changed", key);
        }
    }

    private void AddEvent(string name, ReadOnlyMemory<byte> key, IEnumerable<ReadOnlyMemory<byte>>? fields)
    {
        if (IsTooLarge || Namespace != Catalog.GetNamespace(Database))
        {
            return; // The keys of an abandoned namespace were deleted by FLUSHDB, which has no events.
        }

        var added = new KeyspaceEvent { Database = Database, Name = name, Key = UnsafeByteOperations.UnsafeWrap(key) };
        ChargeWrittenBytes(EventOverheadBytes + name.Length + key.Length);
        foreach (var field in RecordsFields ? fields ?? [] : [])
        {
            added.Fields.Add(UnsafeByteOperations.UnsafeWrap(field));
            ChargeWrittenBytes(FieldOverheadBytes + field.Length);
        }

        _events ??= new KeyspaceEventList { Flags = (int)EventFlags };
        _events.Events.Add(added);
    }

    // Records the end of a key that has expired, and deletes its row, so that a value written next is new. This runs
    // for the sweep and for a command that gets to the key first, so each expiry is recorded exactly once.
    private void NotifyIfExpired(ReadOnlySpan<byte> keySpan, in ReadResult row)
    {
        var hasExpired = row.AsOf(StartTimeMs).Value is null;
        if (row.Value is null || !(hasExpired || (row.Type == DataType.Hash && HasOnlyExpiredFields(row))))
        {
            return;
        }

        var key = keySpan.ToArray();
        if (hasExpired)
        {
            Notify(KeyspaceEventFlags.Expired, "expired", key);
        }
        else
        {
            Notify(KeyspaceEventFlags.Hash, "hexpired", key, ListExpiredFields(row));
            Notify(KeyspaceEventFlags.Generic, "del", key);
        }

        DeleteRow(key, isExpiration: hasExpired);
    }

    private IEnumerable<ReadOnlyMemory<byte>> ListExpiredFields(ReadResult hash)
    {
        var metadata = CollectionMetadata.Parser.ParseFrom(hash.Value!.Value.Span);
        var range = FieldExpiryRow.GetExpiredRange(metadata.NextFieldExpiryMs, StartTimeMs);
        var bytes = 0L;
        foreach (var row in OpenRows(metadata.ExpiryIndexId, hash.Position.Index).Scan(range))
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
