using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>The commands for lists, and those that wait until a list has an element.</summary>
internal static class ListCommands
{
    public const string Waits = "write blocking";

    public static DataCommand[] All { get; } =
    [
        new("llen", 2, StringCommands.Reads, 1, (keys, request) => Find(keys, request)?.Count ?? 0),
        new("lindex", 3, "readonly", 1, GetOne),
        new("lrange", 4, "readonly", 1, GetRange),
        new("lpos", -3, "readonly", 1, FindPlaces),
        new("lpush", -3, StringCommands.Writes, 1, (keys, request) =>
            Push(RedisList.FindOrCreate(keys, request[1]), request, isLeft: true)),
        new("rpush", -3, StringCommands.Writes, 1, (keys, request) =>
            Push(RedisList.FindOrCreate(keys, request[1]), request, isLeft: false)),
        new("lpushx", -3, StringCommands.Writes, 1, (keys, request) =>
            Push(Find(keys, request), request, isLeft: true)),
        new("rpushx", -3, StringCommands.Writes, 1, (keys, request) =>
            Push(Find(keys, request), request, isLeft: false)),
        new("lset", 4, "write denyoom", 1, Set),
        new("linsert", 5, "write denyoom", 1, Insert),
        new("lrem", 4, "write", 1, Remove),
        new("ltrim", 4, "write", 1, Trim),
        new("lpop", -2, "write fast", 1, (keys, request) => Pop(keys, request, isLeft: true)),
        new("rpop", -2, "write fast", 1, (keys, request) => Pop(keys, request, isLeft: false)),
        new("lmpop", -4, "write movablekeys", 2, (keys, request) => PopSome(keys, request, keysAt: 1)) { FirstKey = 2 },
        new("lmove", 5, "write denyoom", 2, (keys, request) =>
            Move(keys, request, IsLeft(request, 3), IsLeft(request, 4))),
        new("rpoplpush", 3, "write denyoom", 2, (keys, request) => Move(keys, request, fromLeft: false, toLeft: true)),
        new BlockingCommand("blpop", -3, Waits, -2, (keys, request) => PopFirst(keys, request, isLeft: true),
            static request => KeyWait.ForKeys(DataType.List, request)),
        new BlockingCommand("brpop", -3, Waits, -2, (keys, request) => PopFirst(keys, request, isLeft: false),
            static request => KeyWait.ForKeys(DataType.List, request)),
        new BlockingCommand(
            "blmpop",
            -5,
            $"{Waits} movablekeys",
            3,
            (keys, request) => PopSome(keys, request, keysAt: 2),
            static request => KeyWait.ForCountedKeys(DataType.List, request)) { FirstKey = 3 },
        new BlockingCommand(
            "blmove",
            6,
            Waits,
            2,
            (keys, request) => Move(keys, request, IsLeft(request, 3), IsLeft(request, 4)),
            static request => KeyWait.ForKeys(DataType.List, request, count: 1)),
        new BlockingCommand(
            "brpoplpush",
            4,
            Waits,
            2,
            (keys, request) => Move(keys, request, fromLeft: false, toLeft: true),
            static request => KeyWait.ForKeys(DataType.List, request, count: 1)),
    ];

    private static RedisList? Find(Transaction keys, Arguments request) => RedisList.Find(keys, request[1]);

    private static bool IsLeft(Arguments request, int index) =>
        request.Is(index, "LEFT"u8) || (request.Is(index, "RIGHT"u8) ? false : throw new CommandException());

    // From 0 on, or from the end below it; null when nothing stands there.
    private static long? IndexOf(RedisList list, long index) =>
        (index < 0 ? index + list.Count : index) is >= 0 and var place && place < list.Count ? place : null;

    private static Reply GetOne(Transaction keys, Arguments request) =>
        Find(keys, request) is { } list && IndexOf(list, request.GetInteger(2)) is { } at
            ? list.Range(at, 1).First()
            : Reply.Null;

    private static Reply GetRange(Transaction keys, Arguments request)
    {
        var range = request.GetRange(2);
        var list = Find(keys, request);
        var (from, to) = range.Resolve(list?.Count ?? 0);
        return Reply.Array(
            (from <= to && list is not null ? list.Range(from, to - from + 1) : []).Select(value => (Reply)value));
    }

    private static Reply FindPlaces(Transaction keys, Arguments request)
    {
        var options = request.ParseOptions(3, "RANK 1", "COUNT 1", "MAXLEN 1");
        var rank = options.GetInteger("RANK", min: -long.MaxValue) ?? 1;
        CommandException.ThrowIf(
            rank == 0,
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
            + "or use negative to start from the end of the list");
        var count = options.GetInteger("COUNT", "ERR COUNT can't be negative", min: 0);
        var comparedMax = options.GetInteger("MAXLEN", "ERR MAXLEN can't be negative", min: 0) ?? 0;
        var list = Find(keys, request);
        var isReverse = rank < 0;
        var last = (list?.Count ?? 0) - 1;
        var compared = comparedMax == 0 ? long.MaxValue : comparedMax;
        var places = (list?.Range(isReverse ? last : 0, Math.Min(compared, last + 1), isReverse) ?? []).Index()
            .Where(element => element.Item.Span.SequenceEqual(request[2].Span))
            .Select(element => (Reply)(isReverse ? last - element.Index : element.Index))
            .Skip((int)Math.Min(Math.Abs(Math.Max(rank, -int.MaxValue)) - 1, int.MaxValue));
        return count is { } some
            ? Reply.Array(places.Take(some == 0 ? int.MaxValue : (int)Math.Min(some, int.MaxValue)))
            : places.FirstOrDefault(Reply.Null);
    }

    private static Reply Push(RedisList? list, Arguments request, bool isLeft)
    {
        foreach (var value in list is null ? [] : request.Rest.Skip(1))
        {
            list!.Push(value, isLeft);
        }

        return list?.Count ?? 0;
    }

    private static Reply Set(Transaction keys, Arguments request)
    {
        var list = Find(keys, request) ?? throw new CommandException("ERR no such key");
        list.Set(
            IndexOf(list, request.GetInteger(2)) ?? throw new CommandException("ERR index out of range"), request[3]);
        return Reply.Ok;
    }

    private static Reply Insert(Transaction keys, Arguments request)
    {
        var isBefore = request.Is(2, "BEFORE"u8);
        CommandException.ThrowIf(!isBefore && !request.Is(2, "AFTER"u8));
        return Find(keys, request) is not { } list ? 0
            : list.Insert(request[3], request[4], isBefore) ? list.Count
            : -1;
    }

    private static Reply Remove(Transaction keys, Arguments request)
    {
        var count = request.GetInteger(2, min: -long.MaxValue);
        return Find(keys, request)?.Remove(request[3], count) ?? 0;
    }

    private static Reply Trim(Transaction keys, Arguments request)
    {
        var range = request.GetRange(2);
        var list = Find(keys, request);
        var (from, to) = range.Resolve(list?.Count ?? 0);
        list?.Trim(from <= to ? from : 0, from <= to ? to - from + 1 : 0);
        return Reply.Ok;
    }

    private static Reply Pop(Transaction keys, Arguments request, bool isLeft)
    {
        CommandException.ThrowIfWrongArity(request.Count > 3, request);
        var count = request.Count == 3 ? request.GetInteger(2, CommandException.NotPositive, min: 0) : (long?)null;
        if (Find(keys, request) is not { } list)
        {
            return count is null ? Reply.Null : Reply.NullArray;
        }

        var taken = Take(list, count ?? 1, isLeft);
        return count is null ? taken.Items![0] : taken;
    }

    private static Reply PopFirst(Transaction keys, Arguments request, bool isLeft) => KeyWait.PopFromFirst(
        request.Rest.SkipLast(1), key => RedisList.Find(keys, key),
        (key, list) => new Reply[] { key, Take(list, 1, isLeft).Items![0] });

    private static Reply PopSome(Transaction keys, Arguments request, int keysAt)
    {
        var named = request.GetKeys(keysAt, CommandException.InvalidNumKeys);
        var at = keysAt + named.Length + 1;
        CommandException.ThrowIf(at == request.Count);
        var isLeft = IsLeft(request, at);
        var count = request.ParseOptions(at + 1, "COUNT 1").GetInteger("COUNT", CommandException.InvalidCount, min: 1);
        return KeyWait.PopFromFirst(named, key => RedisList.Find(keys, key), (key, list) =>
        {
            var taken = Take(list, count ?? 1, isLeft);
            return taken.Kind == ReplyKind.Error ? taken : new Reply[] { key, taken };
        });
    }

    // What is too much for a reply stays where it is.
    private static Reply Take(RedisList list, long count, bool isLeft)
    {
        count = Math.Min(count, list.Count);
        var reply = Reply.Array(
            list.Range(isLeft ? 0 : list.Count - 1, count, isReverse: !isLeft).Select(value => (Reply)value));
        if (reply.Kind != ReplyKind.Error && count > 0)
        {
            list.Trim(isLeft ? count : 0, list.Count - count);
        }

        return reply;
    }

    private static Reply Move(Transaction keys, Arguments request, bool fromLeft, bool toLeft)
    {
        if (Find(keys, request) is not { } from)
        {
            return Reply.Null;
        }

        var to = request[1].Span.SequenceEqual(request[2].Span) ? from : RedisList.FindOrCreate(keys, request[2]);
        var value = from.Range(fromLeft ? 0 : from.Count - 1, 1).First();
        from.Trim(fromLeft ? 1 : 0, from.Count - 1);
        to.Push(value, toLeft);
        return value;
    }
}
