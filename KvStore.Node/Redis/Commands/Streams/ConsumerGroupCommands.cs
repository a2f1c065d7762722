using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Streams;

/// <summary>
/// The commands for groups of consumers, who share the entries of a stream, and take them over from each other.
/// </summary>
internal static class ConsumerGroupCommands
{
    private const int GivenMax = 10_000; // At once; who wants more asks again.
    private const int LookedAtPerClaim = 10;
    private const long ClaimedMax = long.MaxValue / 16;

    private const string NoStream =
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the "
            + "MKSTREAM option to create an empty stream automatically.";

    private const string NoHistory =
        "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this "
            + "consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.";

    public static DataCommand[] All { get; } =
    [
        new("xgroup", -4, "write denyoom", 2, Change) { FirstKey = 2 },
        new BlockingCommand("xreadgroup", -7, "write blocking movablekeys", LastKey: 0, Read,
            static request => StreamReadRequest.Parse(request, isGroup: true).Wait())
        {
            FindMoreKeys = static request => StreamReadRequest.KeysOf(request, StreamReadRequest.WordsOfGroup),
        },
        new("xack", -4, "write fast", 1, Acknowledge),
        new("xpending", -3, "readonly", 1, ListPending),
        new("xclaim", -6, "write fast", 1, Claim),
        new("xautoclaim", -6, "write fast", 1, Claim),
    ];

    /// <summary>What a client is told that names a group at the fourth place.</summary>
    public static CommandException NoGroup(Arguments request) =>
        new($"NOGROUP No such consumer group '{request.GetString(3)}' for key name '{request.GetString(2)}'");

    private static Reply Change(Transaction keys, Arguments request) =>
        (request.GetString(1).ToUpperInvariant(), request.Count) switch
        {
            ("CREATE", > 4) => Create(keys, request),
            ("SETID", > 4) => SetId(keys, request),
            ("DESTROY", 4) => Change(keys, request, static (_, group) =>
            {
                group.Delete();
                return 1;
            }, none: 0),
            ("CREATECONSUMER", 5) => Change(keys, request, (_, group) =>
                group.TouchConsumer(NameOf(request[4]), keys.NowMs, isActive: false) ? 1 : 0),
            ("DELCONSUMER", 5) => Change(keys, request, (_, group) => group.DeleteConsumer(request[4])),
            _ => throw ServerCommands.UnknownSubcommand(request),
        };

    /// <param name="none">What a client is told that names no group, if that is no error.</param>
    private static Reply Change(
        Transaction keys, Arguments request, Func<RedisStream, ConsumerGroup, Reply> change, Reply? none = null)
    {
        var stream = RedisStream.Find(keys, request[2]) ?? throw new CommandException(NoStream);
        return ConsumerGroup.Find(stream, request[3]) is { } group
            ? change(stream, group)
            : none ?? throw NoGroup(request);
    }

    private static Reply Create(Transaction keys, Arguments request)
    {
        var options = request.ParseOptions(5, "MKSTREAM", "ENTRIESREAD 1");
        var read = EntriesRead(options);
        var stream = RedisStream.Find(keys, request[2]);
        CommandException.ThrowIf(stream is null && !options.Has("MKSTREAM"), NoStream);
        stream ??= RedisStream.FindOrCreate(keys, request[2]);
        var from = FromOf(stream, request[4]);
        CommandException.ThrowIf(
            ConsumerGroup.Find(stream, request[3]) is not null, "BUSYGROUP Consumer Group name already exists");
        return Place(stream, ConsumerGroup.Create(stream, NameOf(request[3])), from, read);
    }

    private static Reply SetId(Transaction keys, Arguments request)
    {
        var read = EntriesRead(request.ParseOptions(5, "ENTRIESREAD 1"));
        return Change(keys, request, (stream, group) => Place(
            stream, group,
            request[4].Span switch
            {
                [(byte)'-'] => StreamId.Min,
                [(byte)'+'] => StreamId.Max,
                _ => FromOf(stream, request[4])
            }, read));
    }

    private static StreamId FromOf(RedisStream stream, ReadOnlyMemory<byte> id) =>
        id.Span is [(byte)'$'] ? stream.LastId : StreamCommands.IdOf(id);

    private static long EntriesRead(RequestOptions options) =>
        options.GetInteger("ENTRIESREAD", min: -1, error: "ERR value for ENTRIESREAD must be positive or -1") ?? -1;

    // Says behind which entry it goes on.
    private static Reply Place(RedisStream stream, ConsumerGroup group, StreamId from, long read)
    {
        (group.LastDeliveredId, group.State.EntriesRead) =
            (from, Math.Min(read, stream.Collection.Metadata.EntriesAdded));
        group.Save();
        return Reply.Ok;
    }

    // It is a part of a row's key.
    private static ReadOnlyMemory<byte> NameOf(ReadOnlyMemory<byte> name) => name.Length <= Limits.MaxKeyBytes ? name
        : throw new CommandException($"ERR the name of a group or a consumer has up to {Limits.MaxKeyBytes} bytes");

    public static (RedisStream Stream, ConsumerGroup Group) Find(
        Transaction keys, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> name, string where = "") =>
        RedisStream.Find(keys, key) is { } stream && ConsumerGroup.Find(stream, name) is { } group ? (stream, group)
            : throw new CommandException(
                $"NOGROUP No such key '{Encoding.UTF8.GetString(key.Span)}' or consumer group "
                + $"'{Encoding.UTF8.GetString(name.Span)}'{where}");

    private static Reply Read(Transaction keys, Arguments request)
    {
        var read = StreamReadRequest.Parse(request, isGroup: true);
        NameOf(read.Consumer);
        var streams = read.Streams.ConvertAll(wanted =>
        {
            // All are there, or nothing changes.
            Find(keys, wanted.Key, read.Group, " in XREADGROUP with GROUP option");
            CommandException.ThrowIf(wanted.From.Span is [(byte)'$'], NoHistory);
            // In Redis the two are the same.
            var from = wanted.From.Span is [(byte)'>'] ? StreamId.Max : StreamCommands.IdOf(wanted.From);
            return (wanted.Key, From: from == StreamId.Max ? (StreamId?)null : from);
        });
        return StreamCommands.TellAll(streams.ConvertAll(wanted =>
        {
            var (stream, group) = Find(keys, wanted.Key, read.Group);
            var entries = wanted.From is { } from
                    ? StreamCommands.Tell(GiveAgain(stream, group, read, from, keys.NowMs))
                : read.IdleMs is { } idleMs ? GiveIdleAndNew(stream, group, read, idleMs, keys.NowMs)
                : StreamCommands.Tell(GiveNew(stream, group, read, keys.NowMs));
            stream.Collection.Flush(); // The same stream may be named twice.
            return (wanted.Key, entries, IsHistory: wanted.From is not null);
        }));
    }

    // First what any consumer has had for so long, and then what is new. Each says for how long that was, and how often
    // it was given.
    private static Reply GiveIdleAndNew(
        RedisStream stream, ConsumerGroup group, StreamReadRequest read, long idleMs, long nowMs)
    {
        var idle = group
            .PendingEntries()
            .Where(given => nowMs - given.Entry.DeliveryTimeMs >= idleMs)
            .OrderBy(given => given.Entry.DeliveryTimeMs)
            .Select(given => (given.Id, Entry: stream.Get(given.Id), Given: given.Entry))
            .Where(given => given.Entry is not null)
            .Take((int)Math.Min(read.Count, GivenMax)).ToList();
        foreach (var (id, _, given) in idle)
        {
            var times = given.DeliveryCount + (given.DeliveryCount < long.MaxValue ? 1 : 0);
            var consumer = UnsafeByteOperations.UnsafeWrap(read.Consumer);
            group.PutPending(
                id, new PendingEntry { Consumer = consumer, DeliveryTimeMs = nowMs, DeliveryCount = times });
        }

        if (idle.Count > 0)
        {
            group.TouchConsumer(read.Consumer, nowMs, isActive: true);
        }

        var fresh = idle.Count < read.Count
            ? GiveNew(stream, group, read with { Count = read.Count - idle.Count }, nowMs)
            : [];
        return Reply.Array(idle.Select(given =>
            Tell(given.Id, given.Entry!, nowMs - given.Given.DeliveryTimeMs, given.Given.DeliveryCount))
            .Concat(fresh.Select(entry => Tell(entry.Id, entry.Entry!, 0, 0))));

        static Reply Tell(StreamId id, StreamEntry entry, long idleMs, long timesGiven) =>
            new Reply[]
            {
                $"{id}",
                entry.FieldsAndValues.Select(part => (Reply)part.Memory).ToArray(),
                idleMs,
                timesGiven
            };
    }

    private static List<(StreamId Id, StreamEntry? Entry)> GiveNew(
        RedisStream stream, ConsumerGroup group, StreamReadRequest read, long nowMs)
    {
        var entries = group.LastDeliveredId == StreamId.Max ? []
            : stream.Entries(group.LastDeliveredId.Next, StreamId.Max, count: Math.Min(read.Count, GivenMax)).ToList();
        if (entries.Count == 0)
        {
            // Whoever waits, or asks again, has nothing written.
            if (read.PatienceMs is null && !group.HasConsumer(read.Consumer))
            {
                group.TouchConsumer(read.Consumer, nowMs, isActive: false);
            }

            return [];
        }

        foreach (var (id, _) in read.IsAcknowledged ? [] : entries)
        {
            var consumer = UnsafeByteOperations.UnsafeWrap(read.Consumer);
            group.PutPending(id, new PendingEntry { Consumer = consumer, DeliveryTimeMs = nowMs, DeliveryCount = 1 });
        }

        group.State.EntriesRead = group.State.EntriesRead >= 0 && !stream.HasTombstonesFrom(entries[0].Id)
            ? group.State.EntriesRead + entries.Count
            : stream.CountUpTo(entries[^1].Id) ?? -1;
        group.LastDeliveredId = entries[^1].Id;
        group.Save();
        group.TouchConsumer(read.Consumer, nowMs, isActive: true);
        return entries;
    }

    // What the consumer has, and has not acknowledged.
    private static List<(StreamId Id, StreamEntry? Entry)> GiveAgain(
        RedisStream stream, ConsumerGroup group, StreamReadRequest read, StreamId from, long nowMs)
    {
        var given = group
            .PendingEntries(from.Next, consumer: read.Consumer)
            .Take((int)Math.Min(read.Count, GivenMax))
            .ToList();
        var entries = given.ConvertAll(entry => (entry.Id, stream.Get(entry.Id)));
        foreach (var ((id, pending), (_, entry)) in given.Zip(entries))
        {
            if (entry is not null)
            {
                pending.DeliveryTimeMs = nowMs;
                pending.DeliveryCount = pending.DeliveryCount + 1;
                group.PutPending(id, pending);
            }
        }

        if (given.Count > 0 || !group.HasConsumer(read.Consumer))
        {
            group.TouchConsumer(read.Consumer, nowMs, isActive: given.Count > 0);
        }

        return entries;
    }

    private static Reply Acknowledge(Transaction keys, Arguments request)
    {
        var stream = RedisStream.Find(keys, request[1]);
        var group = stream is null ? null : ConsumerGroup.Find(stream, request[2]);
        return group is null ? 0 : request.Rest.Skip(2).Select(StreamCommands.IdOf).ToList().Count(group.Acknowledge);
    }

    private static Reply ListPending(Transaction keys, Arguments request)
    {
        var isIdle = request.Count > 4 && request.Is(3, "IDLE"u8);
        var at = isIdle ? 5 : 3;
        CommandException.ThrowIf(request.Count != 3 && (request.Count < at + 3 || request.Count > 9));
        if (request.Count == 3)
        {
            return Summarize(Find(keys, request[1], request[2]).Group);
        }

        var idleMs = isIdle ? request.GetInteger(4) : 0;
        var count = request.GetInteger(at + 2);
        var from = StreamCommands.BorderOf(request, at, isEnd: false);
        var to = StreamCommands.BorderOf(request, at + 1, isEnd: true);
        var consumer = request.Count > at + 3 ? request[at + 3] : (ReadOnlyMemory<byte>?)null;
        var group = Find(keys, request[1], request[2]).Group;
        var given = from > to ? [] : group.PendingEntries(from, to, consumer);
        return Reply.Array(given.Select(entry =>
            (entry.Id, entry.Entry, IdleMs: Math.Max(0, keys.NowMs - entry.Entry.DeliveryTimeMs)))
            .Where(entry => entry.IdleMs >= idleMs).Take((int)Math.Clamp(count, 0, int.MaxValue))
            .Select(entry =>
                (Reply)new Reply[]
                {
                    $"{entry.Id}",
                    entry.Entry.Consumer.Memory,
                    entry.Entry.DeliveryTimeMs == 0 ? -1 : entry.IdleMs,
                    entry.Entry.DeliveryCount
                }));
    }

    private static Reply Summarize(ConsumerGroup group)
    {
        var given = group.PendingEntries().ToList();
        var consumers = given
            .Where(entry => entry.Entry.Consumer.Length > 0)
            .CountBy(entry => entry.Entry.Consumer)
            .OrderBy(consumer => consumer.Key, KeyComparer.Instance)
            .Select(consumer => (Reply)new Reply[] { consumer.Key.Memory, $"{consumer.Value}" });
        return given.Count == 0 ? new Reply[] { 0, Reply.Null, Reply.Null, Reply.NullArray }
            : new Reply[] { given.Count, $"{given[0].Id}", $"{given[^1].Id}", consumers.ToArray() };
    }

    // XCLAIM names entries, and XAUTOCLAIM looks for them.
    private static Reply Claim(Transaction keys, Arguments request)
    {
        var isNext = request.Is(0, "XAUTOCLAIM"u8);
        var consumer = NameOf(request[3]);
        var nowMs = keys.NowMs;
        if (!isNext)
        {
            Find(keys, request[1], request[2]); // Whoever has none hears of that first.
        }

        var idleMs = Math.Max(
            0,
            request.GetInteger(4, $"ERR Invalid min-idle-time argument for {request.GetString(0).ToUpperInvariant()}"));
        var from = isNext ? StreamCommands.BorderOf(request, 5, isEnd: false) : default;
        var ids = request.Rest
            .Skip(4)
            .TakeWhile(id => !isNext && StreamId.Parse(id.Span) is not null)
            .Select(StreamCommands.IdOf)
            .ToList();
        var options = isNext ? request.ParseOptions(6, "JUSTID", "COUNT 1")
            : new RequestOptions(
                request, 5 + ids.Count, "JUSTID", "FORCE", "IDLE 1", "TIME 1", "RETRYCOUNT 1", "LASTID 1");
        if (options.NextIndex < request.Count)
        {
            throw new CommandException($"ERR Unrecognized XCLAIM option '{request.GetString(options.NextIndex)}'");
        }

        var timeMs = options.GetInteger("TIME") ?? 0;
        var agoMs = options.GetInteger("IDLE") ?? 0;
        var givenMs = Math.Clamp(
            options.ArgumentIndex("TIME") > options.ArgumentIndex("IDLE")
                ? timeMs
                : nowMs - Math.Clamp(agoMs, 0, nowMs),
            0,
            nowMs);
        var timesGiven = options.GetInteger("RETRYCOUNT");
        var hasIdsOnly = options.Has("JUSTID");
        var lastId = options["LASTID"] is { } last ? StreamCommands.IdOf(last) : default;
        var wantedMax = options.GetInteger("COUNT", "ERR COUNT must be > 0", min: 1) ?? 100;
        CommandException.ThrowIf(wantedMax > ClaimedMax, "ERR COUNT must be > 0"); // That is what Redis says.
        var count = (int)Math.Min(wantedMax, GivenMax);

        var (stream, group) = Find(keys, request[1], request[2]);
        var claimed = new List<(StreamId Id, StreamEntry? Entry)>();
        var deleted = new List<Reply>();
        var next = StreamId.Min;
        var lookedAt = count * LookedAtPerClaim;
        var entries = isNext
            ? group
                .PendingEntries(from)
                .Take(lookedAt + 1)
                .Select(given => (given.Id, (PendingEntry?)given.Entry))
                .ToList()
            : ids.Select(id => (id, group.FindPending(id)));
        foreach (var (id, given) in entries)
        {
            if (isNext && (lookedAt-- == 0 || claimed.Count + deleted.Count == count))
            {
                next = id;
                break;
            }

            if (stream.Get(id) is not { } entry)
            {
                group.Acknowledge(id); // It is deleted, and nobody can do anything with it.
                deleted.Add($"{id}");
            }
            else if (given is null ? options.Has("FORCE") : nowMs - given.DeliveryTimeMs >= idleMs)
            {
                var times = timesGiven is >= 0 and var wanted
                    ? wanted
                    : (given?.DeliveryCount ?? 1) + (hasIdsOnly ? 0 : 1);
                group.PutPending(
                    id,
                    new PendingEntry
                    {
                        Consumer = UnsafeByteOperations.UnsafeWrap(consumer),
                        DeliveryTimeMs = givenMs,
                        DeliveryCount = times
                    });
                claimed.Add((id, entry));
            }
        }

        if (lastId > group.LastDeliveredId)
        {
            group.LastDeliveredId = lastId;
            group.Save();
        }

        group.TouchConsumer(consumer, nowMs, isActive: claimed.Count > 0);
        var reply = hasIdsOnly ? claimed.Select(entry => (Reply)$"{entry.Id}").ToArray() : StreamCommands.Tell(claimed);
        return isNext ? new Reply[] { $"{next}", reply, deleted.ToArray() } : reply;
    }
}
