using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>How a client says when a value ends: in seconds or milliseconds, from now on or since 1970.</summary>
internal readonly record struct ExpiryFormat(long UnitMs, bool IsFromNow)
{
    public static readonly ExpiryFormat Seconds = new(1_000, true);
    public static readonly ExpiryFormat Milliseconds = new(1, true);
    public static readonly ExpiryFormat SecondsSince1970 = new(1_000, false);
    public static readonly ExpiryFormat MillisecondsSince1970 = new(1, false);

    /// <summary>The one that an option of <c>SET</c> or <c>GETEX</c> names, if a number follows.</summary>
    public static ExpiryFormat? Of(Arguments request, int index) =>
        index + 1 >= request.Count ? null
        : request.Is(index, "EX"u8) ? Seconds
        : request.Is(index, "PX"u8) ? Milliseconds
        : request.Is(index, "EXAT"u8) ? SecondsSince1970
        : request.Is(index, "PXAT"u8) ? MillisecondsSince1970
        : null;

    /// <summary>Reads the number that stands in a request.</summary>
    /// <returns>When the value ends, in milliseconds since 1970.</returns>
    public long Read(Transaction keys, Arguments request, int index, long numberMin = 1, long endMsMax = long.MaxValue)
    {
        var number = request.GetInteger(index);
        var fromMs = IsFromNow ? keys.NowMs : 0;
        return number >= numberMin && number <= (endMsMax - fromMs) / UnitMs ? fromMs + (number * UnitMs)
            : throw new CommandException(
                $"ERR invalid expire time in '{request.GetString(0).ToLowerInvariant()}' command");
    }

    /// <summary>What a client is told that asks for it.</summary>
    public long Tell(Transaction keys, Arguments request) => keys.Read(request[1].Span) switch
    {
        { Value: null } => -2,
        { ExpiresAtMs: 0 } => -1,
        { ExpiresAtMs: var atMs } => (long)Math.Round(
            (atMs - (IsFromNow ? keys.NowMs : 0)) / (decimal)UnitMs, MidpointRounding.AwayFromZero),
    };
}

/// <summary>The commands that say when a value ends.</summary>
internal static class ExpiryCommands
{
    public static DataCommand[] All { get; } =
    [
        new("ttl", 2, "readonly fast", 1, (keys, request) => ExpiryFormat.Seconds.Tell(keys, request)),
        new("pttl", 2, "readonly fast", 1, (keys, request) => ExpiryFormat.Milliseconds.Tell(keys, request)),
        new("expiretime", 2, "readonly fast", 1, (keys, request) => ExpiryFormat.SecondsSince1970.Tell(keys, request)),
        new("pexpiretime", 2, "readonly fast", 1, (keys, request) =>
            ExpiryFormat.MillisecondsSince1970.Tell(keys, request)),
        new("expire", -3, "write fast", 1, (keys, request) => Expire(keys, request, ExpiryFormat.Seconds)),
        new("pexpire", -3, "write fast", 1, (keys, request) => Expire(keys, request, ExpiryFormat.Milliseconds)),
        new("expireat", -3, "write fast", 1, (keys, request) => Expire(keys, request, ExpiryFormat.SecondsSince1970)),
        new("pexpireat", -3, "write fast", 1, (keys, request) =>
            Expire(keys, request, ExpiryFormat.MillisecondsSince1970)),
        new("persist", 2, "write fast", 1, Persist),
        new("setex", 4, "write denyoom", 1, (keys, request) => PutFor(keys, request, ExpiryFormat.Seconds)),
        new("psetex", 4, "write denyoom", 1, (keys, request) => PutFor(keys, request, ExpiryFormat.Milliseconds)),
        new("getex", -2, "write fast", 1, GetAndExpire),
    ];

    private static Reply Persist(Transaction keys, Arguments request) =>
        keys.Read(request[1].Span) is { Value: not null, ExpiresAtMs: > 0 } old ? PutEnd(keys, request, old, 0) : 0;

    private static Reply PutFor(Transaction keys, Arguments request, ExpiryFormat end)
    {
        keys.Put(request[1], request[3], end.Read(keys, request, 2));
        return Reply.Ok;
    }

    private static Reply GetAndExpire(Transaction keys, Arguments request)
    {
        var end = request.Count == 4 ? ExpiryFormat.Of(request, 2) : null;
        CommandException.ThrowIf(
            request.Count > 2 && end is null && !(request.Count == 3 && request.Is(2, "PERSIST"u8)));
        var old = StringCommands.Text(keys, request);
        if (old.Value is not null
            && request.Count > 2
            && (end?.Read(keys, request, 3) ?? 0) is var endsAtMs
            && endsAtMs != old.ExpiresAtMs)
        {
            keys.SetExpiry(request[1], old, endsAtMs);
        }

        return old.Value;
    }

    private static Reply Expire(Transaction keys, Arguments request, ExpiryFormat end)
    {
        var options = new RequestOptions(request, 3, "NX", "XX", "GT", "LT");
        var isFirst = options.Has("NX");
        var isLater = options.Has("GT");
        var isEarlier = options.Has("LT");
        var fault = options.NextIndex < request.Count ? $"Unsupported option {request.GetString(options.NextIndex)}"
            : isFirst && (isLater || isEarlier || options.Has("XX"))
                ? "NX and XX, GT or LT options at the same time are not compatible"
            : isLater && isEarlier ? "GT and LT options at the same time are not compatible"
            : null;
        CommandException.ThrowIf(fault is not null, $"ERR {fault}");
        var endsAtMs = end.Read(keys, request, 2, long.MinValue / end.UnitMs);
        var old = keys.Read(request[1].Span);
        var isEndless = old.ExpiresAtMs == 0; // That is later than any end.
        return old.Value is null || (isFirst && !isEndless) || (options.Has("XX") && isEndless)
            || (isLater && (isEndless || endsAtMs <= old.ExpiresAtMs))
            || (isEarlier && !isEndless && endsAtMs >= old.ExpiresAtMs) ? 0
            : endsAtMs > keys.NowMs ? PutEnd(keys, request, old, endsAtMs)
            : keys.Delete(request[1]) ? 1 : 0;
    }

    private static Reply PutEnd(Transaction keys, Arguments request, ReadResult value, long endsAtMs)
    {
        keys.SetExpiry(request[1], value, endsAtMs);
        return 1;
    }
}
