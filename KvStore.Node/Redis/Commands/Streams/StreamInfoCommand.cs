using KvStore.Node.Redis.Commands.Server;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Streams;

/// <summary><c>XINFO</c>: what a stream, its groups and their consumers are doing.</summary>
internal static class StreamInfoCommand
{
    private const int NodeEntries = 100;
    private const int ShownEntries = 10;

    public static Reply Describe(Transaction keys, Arguments request)
    {
        var describe = (request.GetString(1).ToUpperInvariant(), request.Count) switch
        {
            ("STREAM", 3) => (Func<RedisStream, Reply>)Describe,
            ("STREAM", _) when request.Is(3, "FULL"u8) =>
                stream => DescribeFully(stream, request.ParseOptions(4, "COUNT 1").GetInteger("COUNT") ?? ShownEntries),
            ("GROUPS", 3) =>
                static stream => Reply.Array(ConsumerGroup.GetAll(stream).Select(group => Describe(stream, group))),
            ("CONSUMERS", 4) => stream => DescribeConsumers(stream, request, keys.NowMs),
            _ => throw ServerCommands.UnknownSubcommand(request),
        };
        return describe(RedisStream.Find(keys, request[2]) ?? throw new CommandException("ERR no such key"));
    }

    private static Reply Describe(RedisStream stream)
    {
        return Reply.Map([
            .. Count(stream), "groups", ConsumerGroup.GetAll(stream).Count(),
            "first-entry", TellOne(isReverse: false), "last-entry", TellOne(isReverse: true)]);

        Reply TellOne(bool isReverse) =>
            StreamCommands.Tell(stream.Entries(isReverse, count: 1)).Items is [var entry] ? entry : Reply.Null;
    }

    // With so many entries, and of each group and consumer so many that they have not acknowledged.
    private static Reply DescribeFully(RedisStream stream, long wanted)
    {
        var count = wanted < 0 ? ShownEntries : wanted == 0 ? int.MaxValue : (int)Math.Min(wanted, int.MaxValue);
        return Reply.Map([
            .. Count(stream), "entries", StreamCommands.Tell(stream.Entries(count: count)),
            "groups", Reply.Array(ConsumerGroup.GetAll(stream).Select(group => DescribeFully(stream, group, count)))]);
    }

    private static Reply DescribeFully(RedisStream stream, ConsumerGroup group, int count)
    {
        var given = group.PendingEntries().ToList();
        var givenTo = given.ToLookup(entry => entry.Entry.Consumer);
        return Reply.Map([
            "name",
            group.Name,
            "last-delivered-id",
            $"{group.LastDeliveredId}",
            .. Progress(stream, group),
            "pel-count",
            given.Count,
            "pending",
            Tell(given, entry =>
                [$"{entry.Id}", entry.Entry.Consumer.Memory, entry.Entry.DeliveryTimeMs, entry.Entry.DeliveryCount]),
            "consumers", Reply.Array(group.Consumers().Select(DescribeOne))]);

        Reply DescribeOne((ReadOnlyMemory<byte> Name, ConsumerState State) consumer)
        {
            var own = givenTo[UnsafeByteOperations.UnsafeWrap(consumer.Name)].ToList();
            return Reply.Map(
                "name",
                consumer.Name,
                "seen-time",
                consumer.State.SeenTimeMs,
                "active-time",
                consumer.State.ActiveTimeMs == 0 ? -1 : consumer.State.ActiveTimeMs,
                "pel-count",
                own.Count,
                "pending",
                Tell(own, entry => [$"{entry.Id}", entry.Entry.DeliveryTimeMs, entry.Entry.DeliveryCount]));
        }

        Reply Tell(
            List<(StreamId Id, PendingEntry Entry)> entries, Func<(StreamId Id, PendingEntry Entry), Reply[]> tell) =>
            Reply.Array(entries.Take(count).Select(entry => (Reply)tell(entry)));
    }

    private static Reply[] Count(RedisStream stream)
    {
        var nodes = (stream.Count + NodeEntries - 1) / NodeEntries; // Of Redis, more or less: some clients need them.
        return
        [
            "length",
            stream.Count,
            "radix-tree-keys",
            nodes,
            "radix-tree-nodes",
            nodes + 1,
            "last-generated-id",
            $"{stream.LastId}",
            "max-deleted-entry-id", $"{stream.MaxDeletedId}", "entries-added", stream.Collection.Metadata.EntriesAdded,
            "recorded-first-entry-id", $"{stream.Entries(count: 1).Select(entry => entry.Id).FirstOrDefault()}",
        ];
    }

    private static Reply Describe(RedisStream stream, ConsumerGroup group) => Reply.Map([
        "name", group.Name, "consumers", group.Consumers().Count(), "pending", group.PendingEntries().Count(),
        "last-delivered-id", $"{group.LastDeliveredId}", .. Progress(stream, group)]);

    private static Reply[] Progress(RedisStream stream, ConsumerGroup group)
    {
        var read = group.State.EntriesRead < 0 ? null : (long?)group.State.EntriesRead;
        var isBeforeAll =
            stream.Entries(count: 1).All(first => group.LastDeliveredId < first.Id && stream.MaxDeletedId < first.Id);
        var behind = isBeforeAll ? stream.Count
            : stream.Collection.Metadata.EntriesAdded
                - (read is null || stream.HasTombstonesFrom(group.LastDeliveredId)
                    ? stream.CountUpTo(group.LastDeliveredId)
                    : read);
        return ["entries-read", read ?? Reply.Null, "lag", behind ?? Reply.Null];
    }

    private static Reply DescribeConsumers(RedisStream stream, Arguments request, long nowMs)
    {
        var group = ConsumerGroup.Find(stream, request[3]) ?? throw ConsumerGroupCommands.NoGroup(request);
        var given = group.PendingEntries().CountBy(entry => entry.Entry.Consumer).ToDictionary();
        return Reply.Array(group.Consumers().Select(consumer => Reply.Map(
            "name", consumer.Name, "pending", given.GetValueOrDefault(ByteString.CopyFrom(consumer.Name.Span)),
            "idle", Math.Max(0, nowMs - consumer.State.SeenTimeMs),
            "inactive", consumer.State.ActiveTimeMs == 0 ? -1 : Math.Max(0, nowMs - consumer.State.ActiveTimeMs))));
    }
}
