using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>The commands for hashes: each field is an element with its value.</summary>
internal static class HashCommands
{
    private const int RandomMax = 100_000;

    public static DataCommand[] All { get; } =
    [
        new("hget", 3, StringCommands.Reads, 1, (keys, request) => Find(keys, request)?.Get(request[2].Span)),
        new("hmget", -3, StringCommands.Reads, 1, (keys, request) =>
            Find(keys, request) is var hash
                ? Reply.Array(request.Rest.Skip(1).Select(field => (Reply)hash?.Get(field.Span)))
                : default),
        new("hexists", 3, StringCommands.Reads, 1, (keys, request) =>
            Find(keys, request)?.Get(request[2].Span) is null ? 0 : 1),
        new("hstrlen", 3, StringCommands.Reads, 1, (keys, request) =>
            Find(keys, request)?.Get(request[2].Span)?.Length ?? 0),
        new("hlen", 2, StringCommands.Reads, 1, (keys, request) => Find(keys, request)?.Count ?? 0),
        new("hkeys", 2, "readonly", 1, (keys, request) => Tell(keys, request, static field => [field.Element])),
        new("hvals", 2, "readonly", 1, (keys, request) => Tell(keys, request, static field => [field.Value])),
        new("hgetall", 2, "readonly", 1, (keys, request) =>
            Tell(keys, request, static field => [field.Element, field.Value]).As(ReplyKind.Map)),
        new("hscan", -3, "readonly", 1, (keys, request) =>
            ScanRequest.Scan(() => Find(keys, request)?.Collection, request, static (field, value) => [field, value])),
        new("hrandfield", -2, "readonly", 1, (keys, request) =>
            Pick(request, Fields(keys, request).Select(field => (field.Element, (Reply)field.Value)), "WITHVALUES"u8)),
        new("hset", -4, StringCommands.Writes, 1, (keys, request) => Set(keys, request)),
        new("hmset", -4, StringCommands.Writes, 1, (keys, request) =>
        {
            Set(keys, request);
            return Reply.Ok;
        }),
        new("hsetnx", 4, StringCommands.Writes, 1, (keys, request) =>
            Find(keys, request)?.Get(request[2].Span) is null ? Set(keys, request) : 0),
        new("hdel", -3, "write fast", 1, Delete),
        new("hincrby", 4, StringCommands.Writes, 1, Add),
        new("hincrbyfloat", 4, StringCommands.Writes, 1, AddFraction),
    ];

    private static RedisHash? Find(Transaction keys, Arguments request) => RedisHash.Find(keys, request[1]);

    private static RedisHash FindOrMake(Transaction keys, Arguments request) =>
        RedisHash.FindOrCreate(keys, request[1]);

    private static IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> Fields(
        Transaction keys, Arguments request) =>
        Find(keys, request)?.Collection.Elements() ?? [];

    private static Reply Tell(
        Transaction keys,
        Arguments request,
        Func<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value), Reply[]> tell) =>
        Reply.Array(Fields(keys, request).SelectMany(tell));

    private static long Set(Transaction keys, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count % 2 != 0, request);
        var hash = FindOrMake(keys, request);
        return Enumerable.Range(1, (request.Count / 2) - 1)
            .Count(i => hash.Put(request[2 * i].Span, request[(2 * i) + 1]));
    }

    private static Reply Delete(Transaction keys, Arguments request)
    {
        var hash = Find(keys, request);
        return request.Rest.Skip(1).Count(field => hash?.Remove(field.Span) == true);
    }

    private static Reply Add(Transaction keys, Arguments request)
    {
        var by = request.GetInteger(3);
        var hash = FindOrMake(keys, request);
        var sum = StringCommands.AddIntegers(hash.Get(request[2].Span), by, "ERR hash value is not an integer");
        hash.Put(request[2].Span, Encoding.ASCII.GetBytes($"{sum}"), hash.GetExpiry(request[2].Span));
        return sum;
    }

    private static Reply AddFraction(Transaction keys, Arguments request)
    {
        var hash = FindOrMake(keys, request);
        var sum = StringCommands.AddFractions(
            hash.Get(request[2].Span), request[3], "ERR hash value is not a float", "ERR value is NaN or Infinity");
        hash.Put(request[2].Span, sum, hash.GetExpiry(request[2].Span));
        return sum;
    }

    /// <summary>Replies with elements picked at random, as many as a request says.</summary>
    /// <param name="withValuesWord">With which it asks for their values too.</param>
    public static Reply Pick(
        Arguments request,
        IEnumerable<(ReadOnlyMemory<byte> Element, Reply Value)> elements,
        ReadOnlySpan<byte> withValuesWord)
    {
        var withValues = request.Count == 4 && request.Is(3, withValuesWord);
        CommandException.ThrowIf(request.Count > (withValues ? 4 : 3));
        var all = elements.ToArray();
        if (request.Count == 2)
        {
            return all.Length > 0 ? all[Random.Shared.Next(all.Length)].Element : Reply.Null;
        }

        var count = request.GetInteger(2);
        CommandException.ThrowIf(count is < -RandomMax or > long.MaxValue / 2, "ERR value is out of range");
        if (count > 0)
        {
            Random.Shared.Shuffle(all);
        }

        // Below zero one may come several times.
        var picked = count >= 0 ? all.Take((int)Math.Min(count, all.Length))
            : all.Length == 0 ? []
            : Random.Shared.GetItems(all, (int)-count);
        return withValues
            ? Reply.Array(picked.SelectMany(element => new[] { element.Element, element.Value })).As(ReplyKind.Pairs)
            : Reply.Array(picked.Select(element => (Reply)element.Element));
    }
}
