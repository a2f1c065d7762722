using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that manage consumer groups and deliver entries to their consumers.</summary>
/// <seealso cref="PendingEntryCommands"/>
internal static class ConsumerGroupCommands
{
    private const long UnknownEntriesRead = -1;

    private const string NoSuchStream =
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the "
        + "MKSTREAM option to create an empty stream automatically.";

    private const string DollarIdNotAllowed =
        "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "
        + "specifying a proper ID, or use the > ID to get new messages. "
        + "The $ ID would just return an empty result set.";

    public static DataCommand[] All { get; } =
    [
        new("xgroup", arity: -4, Write | DenyOom, AclCategories.Stream, KeySpec.One(KeyAccess.Write, index: 2),
        [
            new("create", arity: -5, AclCategories.Write,
                "CREATE <key> <group> <id>|$ [MKSTREAM] [ENTRIESREAD <count>]", Create),
            new("createconsumer", arity: 5, AclCategories.Write,
                "CREATECONSUMER <key> <group> <consumer>", CreateConsumer),
            new("delconsumer", arity: 5, AclCategories.Write, "DELCONSUMER <key> <group> <consumer>", DelConsumer),
            new("destroy", arity: 4, AclCategories.Write, "DESTROY <key> <group>", Destroy),
            new("setid", arity: -5, AclCategories.Write, "SETID <key> <group> <id>|$ [ENTRIESREAD <count>]", SetId),
        ]),
        new BlockingCommand("xreadgroup", arity: -7, Write, AclCategories.Stream,
            KeySpec.Movable(request => StreamReadRequest.FindKeys(request, isGroup: true), KeyAccess.Read),
            XReadGroup, request => StreamReadRequest.Parse(request, isGroup: true).CreateWait()),
    ];

    /// <summary>Looks up a stream and one of its groups.</summary>
    /// <param name="errorSuffix">Text to append to the error.</param>
    /// <exception cref="CommandException">The stream or the group does not exist.</exception>
    public static (RedisStream Stream, ConsumerGroup Group) GetStreamAndGroup(
        Transaction txn, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> groupName, string errorSuffix = "")
    {
        if (RedisStream.Find(txn, key) is { } stream && ConsumerGroup.Find(stream, groupName) is { } group)
        {
            return (stream, group);
        }

        throw new CommandException(
            $"NOGROUP No such key '{Arguments.DecodeExcerpt(key.Span)}' or consumer group "
            + $"'{Arguments.DecodeExcerpt(groupName.Span)}'{errorSuffix}");
    }

    /// <summary>Looks up the group in a request of the form <c>COMMAND SUBCOMMAND key group ...</c>.</summary>
    /// <exception cref="CommandException">The group does not exist.</exception>
    public static ConsumerGroup GetSubcommandGroup(RedisStream stream, Arguments request) =>
        ConsumerGroup.Find(stream, request[3]) ?? throw new CommandException(
            $"NOGROUP No such consumer group '{request.GetExcerpt(3)}' for key name '{request.GetExcerpt(2)}'");

    /// <summary>Records in a group's pending entries list that an entry was delivered to a consumer.</summary>
    public static void RecordDelivery(
        ConsumerGroup group, StreamId id, ReadOnlyMemory<byte> consumer, long deliveryTimeMs, long deliveryCount)
    {
        var pending = new PendingEntry
        {
            Consumer = UnsafeByteOperations.UnsafeWrap(consumer),
            DeliveryTimeMs = deliveryTimeMs,
            DeliveryCount = deliveryCount,
        };
        group.Pending.Put(id, pending);
    }

    /// <summary>Adds one to a delivery count, unless it is at its maximum, as after <c>XNACK FATAL</c>.</summary>
    public static long CountDelivery(long deliveryCount) =>
        deliveryCount == long.MaxValue ? deliveryCount : deliveryCount + 1;

    /// <summary><c>XGROUP CREATE key group id | $ [MKSTREAM] [ENTRIESREAD entries-read]</c></summary>
    private static Reply Create(Transaction txn, Arguments request)
    {
        var options = request.ParseOptions(5, "MKSTREAM", "ENTRIESREAD 1");
        var entriesRead = ParseEntriesRead(options);
        var stream = RedisStream.Find(txn, request[2]);
        CommandException.ThrowIf(stream is null && !options.Has("MKSTREAM"), NoSuchStream);
        CheckArgumentCount(request, max: 8);
        stream ??= RedisStream.FindOrCreate(txn, request[2]);
        var lastDeliveredId = request[4].Span is [(byte)'$'] ? stream.LastId : StreamArguments.ParseId(request[4]);
        CommandException.ThrowIf(
            ConsumerGroup.Find(stream, request[3]) is not null, "BUSYGROUP Consumer Group name already exists");
        StreamArguments.ValidateName(request[3]);
        var group = new ConsumerGroup(stream, request[3], new ConsumerGroupState());
        SetPosition(stream, group, lastDeliveredId, entriesRead);
        stream.Collection.Notify("xgroup-create");
        return Reply.Ok;
    }

    /// <summary><c>XGROUP SETID key group id | $ [ENTRIESREAD entries-read]</c></summary>
    private static Reply SetId(Transaction txn, Arguments request)
    {
        txn.Growth.IsAddingData = false;
        var entriesRead = ParseEntriesRead(request.ParseOptions(5, "ENTRIESREAD 1"));
        var stream = GetStream(txn, request[2]);
        var group = GetSubcommandGroup(stream, request);
        CheckArgumentCount(request, max: 7);
        var lastDeliveredId = request[4].Span switch
        {
            [(byte)'-'] => StreamId.Min,
            [(byte)'+'] => StreamId.Max,
            [(byte)'$'] => stream.LastId,
            _ => StreamArguments.ParseId(request[4]),
        };
        SetPosition(stream, group, lastDeliveredId, entriesRead);
        stream.Collection.Notify("xgroup-setid");
        return Reply.Ok;
    }

    /// <summary><c>XGROUP DESTROY key group</c></summary>
    private static Reply Destroy(Transaction txn, Arguments request)
    {
        txn.Growth.IsAddingData = false;
        if (ConsumerGroup.Find(GetStream(txn, request[2]), request[3]) is not { } group)
        {
            return 0;
        }

        group.Delete();
        txn.Notify(KeyspaceEventFlags.Stream, "xgroup-destroy", request[2]);
        return 1;
    }

    /// <summary><c>XGROUP CREATECONSUMER key group consumer</c></summary>
    private static Reply CreateConsumer(Transaction txn, Arguments request)
    {
        var group = GetSubcommandGroup(GetStream(txn, request[2]), request);
        StreamArguments.ValidateName(request[4]);
        var isNew = group.TouchConsumer(request[4], txn.NowMs, isActive: false);
        return isNew ? 1 : 0;
    }

    /// <summary><c>XGROUP DELCONSUMER key group consumer</c></summary>
    private static Reply DelConsumer(Transaction txn, Arguments request)
    {
        txn.Growth.IsAddingData = false;
        var group = GetSubcommandGroup(GetStream(txn, request[2]), request);
        if (!group.HasConsumer(request[4]))
        {
            return 0;
        }

        txn.Notify(KeyspaceEventFlags.Stream, "xgroup-delconsumer", request[2]);
        return group.DeleteConsumer(request[4]);
    }

    /// <summary>
    /// <c>XREADGROUP GROUP group consumer [COUNT count] [MAXCOUNT count] [MAXSIZE bytes] [BLOCK milliseconds]
    /// [CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]</c>
    /// </summary>
    private static Reply XReadGroup(Transaction txn, Arguments request)
    {
        var read = StreamReadRequest.Parse(request, isGroup: true);
        StreamArguments.ValidateName(read.Consumer);

        // Every stream, group and ID is validated before the first delivery, so that an error changes nothing.
        var positions = new List<(ReadOnlyMemory<byte> Key, StreamId AfterId)>(read.Streams.Count);
        foreach (var (key, id) in read.Streams)
        {
            GetStreamAndGroup(txn, key, read.Group, " in XREADGROUP with GROUP option");
            CommandException.ThrowIf(id.Span is [(byte)'$'], DollarIdNotAllowed);
            positions.Add((key, id.Span is [(byte)'>'] ? StreamId.Max : StreamArguments.ParseId(id)));
        }

        var limit = read.CreateLimit();
        var quota = new DeliveryQuota(txn, read.Group, read.Consumer, limit);
        return StreamReplies.FormatStreams(positions
            .TakeWhile(_ => limit?.IsReached != true)
            .Select(position => ReadStream(txn, read, quota, position.Key, position.AfterId)));
    }

    private static RedisStream GetStream(Transaction txn, ReadOnlyMemory<byte> key) =>
        RedisStream.Find(txn, key) ?? throw new CommandException(NoSuchStream);

    // Redis checks this only after it has looked up the key, so Subcommand.MaxArity would give other errors.
    private static void CheckArgumentCount(Arguments request, int max)
    {
        if (request.Count > max)
        {
            throw Subcommand.TooManyArguments(request);
        }
    }

    private static long ParseEntriesRead(RequestOptions options) =>
        options.GetInteger("ENTRIESREAD", "ERR value for ENTRIESREAD must be positive or -1", min: -1)
        ?? UnknownEntriesRead;

    private static void SetPosition(RedisStream stream, ConsumerGroup group, StreamId lastDeliveredId, long entriesRead)
    {
        group.LastDeliveredId = lastDeliveredId;
        group.State.EntriesRead = Math.Min(entriesRead, stream.Collection.Metadata.EntriesAdded);
        group.Save();
    }

    // As in Redis, the maximum ID stands for ">", which reads new entries. Any other ID reads the consumer's history.
    private static (ReadOnlyMemory<byte> Key, Reply Entries, bool IsHistory) ReadStream(
        Transaction txn, StreamReadRequest read, DeliveryQuota quota, ReadOnlyMemory<byte> key, StreamId afterId)
    {
        var (stream, group) = GetStreamAndGroup(txn, key, read.Group);
        var isHistory = afterId != StreamId.Max;
        var entries = read.ClaimMinIdleMs switch
        {
            _ when isHistory =>
                StreamReplies.FormatEntries(stream, RedeliverPending(stream, group, read, quota, afterId)),
            { } minIdleMs => ClaimIdleThenDeliverNew(stream, group, read, quota, minIdleMs),
            null => StreamReplies.FormatEntries(stream, DeliverNew(stream, group, read, quota, read.Count)),
        };

        // The metadata is written now because the request can name the same stream again.
        stream.Collection.Save();
        return (key, entries, isHistory);
    }

    private static List<(StreamId Id, ReadOnlyMemory<byte>? Entry)> DeliverNew(
        RedisStream stream, ConsumerGroup group, StreamReadRequest read, DeliveryQuota quota, long count)
    {
        var nowMs = stream.Transaction.NowMs;
        var entries = new List<(StreamId Id, ReadOnlyMemory<byte>? Entry)>();
        if (group.LastDeliveredId < StreamId.Max)
        {
            var firstId = group.LastDeliveredId.Next;
            foreach (var row in stream.Scan(firstId, StreamId.Max, count: count))
            {
                if (!quota.TryAdd(StreamRow.GetId(row), row.Value, entries.Count))
                {
                    break;
                }

                entries.Add((StreamRow.GetId(row), row.Value));
            }
        }

        if (entries.Count == 0)
        {
            // To keep polling and blocking out of the log, an empty read writes only to create a consumer.
            if (!group.HasConsumer(read.Consumer))
            {
                group.TouchConsumer(read.Consumer, nowMs, isActive: false);
            }

            return entries;
        }

        if (!read.NoAck)
        {
            foreach (var (id, _) in entries)
            {
                RecordDelivery(group, id, read.Consumer, nowMs, deliveryCount: 1);
            }
        }

        group.State.EntriesRead =
            CountEntriesRead(stream, group, entries[0].Id, entries[^1].Id, entries.Count) ?? UnknownEntriesRead;
        group.LastDeliveredId = entries[^1].Id;
        group.Save();
        group.TouchConsumer(read.Consumer, nowMs, isActive: true);
        return entries;
    }

    // The read counter after a delivery. It advances only from a known value, and over no deleted or trimmed entry.
    private static long? CountEntriesRead(
        RedisStream stream, ConsumerGroup group, StreamId firstId, StreamId lastId, int count)
    {
        if (group.State.EntriesRead >= 0
            && !stream.HasTombstonesFrom(group.LastDeliveredId)
            && group.LastDeliveredId >= stream.FindEndId(isNewest: false))
        {
            return group.State.EntriesRead + count;
        }

        var atFirst = stream.HasTombstonesFrom(firstId) ? null : stream.CountUpTo(firstId);
        return (atFirst + count - 1) ?? stream.CountUpTo(lastId);
    }

    // The CLAIM option. The longest-idle entries come first, and each reply item adds the entry's idle time and its
    // previous delivery count.
    private static Reply ClaimIdleThenDeliverNew(
        RedisStream stream, ConsumerGroup group, StreamReadRequest read, DeliveryQuota quota, long minIdleMs)
    {
        var nowMs = stream.Transaction.NowMs;
        var claimed = group.Pending.ScanDeliveredBy(nowMs - minIdleMs)
            .Select(item => (item.Id, Entry: stream.Get(item.Id), Pending: item.Entry))
            .Where(item => item.Entry is not null)
            .Take(int.CreateSaturating(read.Count))
            .TakeWhile((item, index) => quota.TryAdd(item.Id, item.Entry, index))
            .ToList();
        foreach (var (id, _, pending) in claimed)
        {
            RecordDelivery(group, id, read.Consumer, nowMs, CountDelivery(pending.DeliveryCount));
        }

        if (claimed.Count > 0)
        {
            group.TouchConsumer(read.Consumer, nowMs, isActive: true);
        }

        var remaining = claimed.Count > 0 && quota.IsExhausted ? 0 : read.Count - claimed.Count;
        var delivered = remaining > 0 ? DeliverNew(stream, group, read, quota, remaining) : [];

        // A read that is going to block must not write.
        if (read.BlockMs is null || claimed.Count + delivered.Count > 0)
        {
            group.Pending.EnableTimeIndex();
        }

        var claimedItems = claimed.Select(item =>
            Format(item.Id, item.Entry!.Value, nowMs - item.Pending.DeliveryTimeMs, item.Pending.DeliveryCount));
        var newItems = delivered.Select(item => Format(item.Id, item.Entry!.Value, idleMs: 0, deliveryCount: 0));
        return Reply.Array(claimedItems.Concat(newItems));

        Reply Format(StreamId id, ReadOnlyMemory<byte> entry, long idleMs, long deliveryCount) => new Reply[]
        {
            StreamReplies.FormatId(id), StreamReplies.FormatFields(stream, entry), idleMs, deliveryCount,
        };
    }

    // Returns the consumer's own pending entries. An entry that was deleted from the stream is null.
    private static List<(StreamId Id, ReadOnlyMemory<byte>? Entry)> RedeliverPending(
        RedisStream stream, ConsumerGroup group, StreamReadRequest read, DeliveryQuota quota, StreamId afterId)
    {
        var nowMs = stream.Transaction.NowMs;
        var history = group.Pending.ScanConsumer(read.Consumer, afterId.Next)
            .Take(int.CreateSaturating(read.Count))
            .Select(item => (item.Id, Entry: stream.Get(item.Id), Pending: item.Entry))
            .TakeWhile((item, index) => quota.TryAdd(item.Id, item.Entry, index))
            .ToList();
        foreach (var (id, entry, pending) in history)
        {
            if (entry is not null)
            {
                RecordDelivery(group, id, read.Consumer, nowMs, CountDelivery(pending.DeliveryCount));
            }
        }

        if (history.Count > 0 || !group.HasConsumer(read.Consumer))
        {
            group.TouchConsumer(read.Consumer, nowMs, isActive: history.Count > 0);
        }

        return history.ConvertAll(static item => (item.Id, item.Entry));
    }
}
