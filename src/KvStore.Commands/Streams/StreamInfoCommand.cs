using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The <c>XINFO</c> command, which describes a stream, its consumer groups and their consumers.</summary>
internal static class StreamInfoCommand
{
    // The default number of entries in a node of the radix tree in which Redis stores a stream.
    private const int EntriesPerNode = 100;
    private const int DefaultFullCount = 10;

    public static DataCommand[] All { get; } =
    [
        new("xinfo", arity: -3, ReadOnly, AclCategories.Stream, KeySpec.One(KeyAccess.Read, index: 2),
        [
            new("consumers", arity: 4, AclCategories.Read, "CONSUMERS <key> <group>", XInfoConsumers),
            new("groups", arity: 3, AclCategories.Read, "GROUPS <key>", XInfoGroups),
            new("stream", arity: -3, AclCategories.Read, "STREAM <key> [FULL [COUNT <count>]]", XInfoStream),
        ]),
    ];

    /// <summary><c>XINFO CONSUMERS key group</c></summary>
    private static Reply XInfoConsumers(Transaction txn, Arguments request)
    {
        var group = ConsumerGroupCommands.GetSubcommandGroup(GetStream(txn, request), request);
        var nowMs = txn.NowMs;
        return Reply.Array(group.Pending.CountByConsumer().Select(consumer => Reply.Map(
            "name", consumer.Name,
            "pending", consumer.PendingCount,
            "idle", Math.Max(0, nowMs - consumer.State.SeenTimeMs),
            "inactive", consumer.State.ActiveTimeMs == 0 ? -1 : Math.Max(0, nowMs - consumer.State.ActiveTimeMs))));
    }

    /// <summary><c>XINFO GROUPS key</c></summary>
    private static Reply XInfoGroups(Transaction txn, Arguments request)
    {
        var stream = GetStream(txn, request);
        return Reply.Array(ConsumerGroup.GetAll(stream).Select(Describe));

        Reply Describe(ConsumerGroup group) => Reply.Map(
        [
            "name", group.Name,
            "consumers", group.CountConsumers(),
            "pending", group.Pending.Count(),
            .. GetProgressFields(stream, group),
        ]);
    }

    /// <summary><c>XINFO STREAM key [FULL [COUNT count]]</c></summary>
    private static Reply XInfoStream(Transaction txn, Arguments request)
    {
        var isFull = request.Count > 3;
        if (isFull && !request.Is(3, "FULL"u8))
        {
            throw Subcommand.Unknown(request);
        }

        var stream = GetStream(txn, request);
        if (!isFull)
        {
            return Reply.Map(
            [
                .. GetStreamFields(stream),
                "groups", ConsumerGroup.Count(stream),
                "first-entry", FormatEnd(stream, isNewest: false),
                "last-entry", FormatEnd(stream, isNewest: true),
            ]);
        }

        // COUNT limits the entries and each list of pending entries.
        var count = request.ParseOptions(4, "COUNT 1").GetInteger("COUNT") switch
        {
            null or < 0 => DefaultFullCount,
            0 => int.MaxValue,
            { } requested => int.CreateSaturating(requested),
        };
        return Reply.Map(
        [
            .. GetStreamFields(stream),
            "entries", StreamReplies.FormatRange(stream, StreamId.Min, StreamId.Max, isReverse: false, count),
            "groups", Reply.Array(ConsumerGroup.GetAll(stream).Select(group => DescribeInFull(stream, group, count))),
        ]);
    }

    private static RedisStream GetStream(Transaction txn, Arguments request) =>
        RedisStream.Find(txn, request[2]) ?? throw new CommandException("ERR no such key");

    private static Reply FormatEnd(RedisStream stream, bool isNewest) =>
        StreamReplies.FormatRange(stream, StreamId.Min, StreamId.Max, isNewest, count: 1).Items is [var entry]
            ? entry
            : Reply.Null;

    private static Reply[] GetStreamFields(RedisStream stream)
    {
        // Clients expect every field that Redis has. There is no radix tree here, so its size is an estimate.
        var radixTreeKeys = (stream.Count + EntriesPerNode - 1) / EntriesPerNode;
        var producers = new IdempotentProducers(stream);
        var (producerCount, idempotentIdCount) = producers.CountTracked();
        return
        [
            "length", stream.Count,
            "radix-tree-keys", radixTreeKeys,
            "radix-tree-nodes", radixTreeKeys + 1,
            "last-generated-id", $"{stream.LastId}",
            "max-deleted-entry-id", $"{stream.MaxDeletedId}",
            "entries-added", stream.Collection.Metadata.EntriesAdded,
            "recorded-first-entry-id", $"{stream.FindEndId(isNewest: false) ?? StreamId.Min}",
            "idmp-duration", producers.DurationSeconds,
            "idmp-maxsize", producers.MaxSize,
            "pids-tracked", producerCount,
            "iids-tracked", idempotentIdCount,
            "iids-added", stream.Collection.Metadata.IdmpAdded,
            "iids-duplicates", stream.Collection.Metadata.IdmpDuplicates,
        ];
    }

    private static Reply[] GetProgressFields(RedisStream stream, ConsumerGroup group)
    {
        long? entriesRead = group.State.EntriesRead < 0 ? null : group.State.EntriesRead;
        return
        [
            "last-delivered-id", $"{group.LastDeliveredId}",
            "entries-read", entriesRead ?? Reply.Null,
            "lag", GetLag(stream, group.LastDeliveredId, entriesRead) ?? Reply.Null,
        ];
    }

    // The number of entries not yet delivered to a group, or null if deletions make it impossible to compute.
    private static long? GetLag(RedisStream stream, StreamId lastDeliveredId, long? entriesRead)
    {
        var isBeforeAllEntries = stream.FindEndId(isNewest: false) is not { } firstId
            || (lastDeliveredId < firstId && stream.MaxDeletedId < firstId);
        if (isBeforeAllEntries)
        {
            return stream.Count;
        }

        var isCounterUsable = entriesRead is not null && !stream.HasTombstonesFrom(lastDeliveredId);
        var position = isCounterUsable ? entriesRead : stream.CountUpTo(lastDeliveredId);
        return stream.Collection.Metadata.EntriesAdded - position;
    }

    private static Reply DescribeInFull(RedisStream stream, ConsumerGroup group, int count)
    {
        var clock = stream.Transaction.Catalog.Clock;
        var pending = group.Pending.Scan().Take(count).Select(item => FormatWithConsumer(item.Id, item.Entry));
        var consumers = group.Pending.CountByConsumer()
            .Select(consumer => Describe(consumer.Name, consumer.State, consumer.PendingCount));
        return Reply.Map(
        [
            "name", group.Name,
            .. GetProgressFields(stream, group),
            "pel-count", group.Pending.Count(),
            "nacked-count", group.Pending.CountReleased(),
            "pending", Reply.Array(pending),
            "consumers", Reply.Array(consumers),
        ]);

        Reply Describe(ReadOnlyMemory<byte> name, ConsumerState state, long pendingCount)
        {
            var owned = group.Pending.ScanConsumer(name).Take((int)Math.Min(count, pendingCount));
            return Reply.Map(
                "name", name,
                "seen-time", clock.ToUnixMs(state.SeenTimeMs),
                "active-time", state.ActiveTimeMs == 0 ? -1 : clock.ToUnixMs(state.ActiveTimeMs),
                "pel-count", pendingCount,
                "pending", Reply.Array(owned.Select(item => Format(item.Id, item.Entry))));
        }

        Reply FormatWithConsumer(StreamId id, PendingEntry entry) =>
            new Reply[] { $"{id}", entry.Consumer.Memory, clock.ToUnixMs(entry.DeliveryTimeMs), entry.DeliveryCount };

        Reply Format(StreamId id, PendingEntry entry) =>
            new Reply[] { $"{id}", clock.ToUnixMs(entry.DeliveryTimeMs), entry.DeliveryCount };
    }
}
