using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Strings;

/// <summary>
/// The commands that read and change values. Each stands here once: on the leader's loop when it writes or is part of a
/// <c>MULTI</c>, and else over what this node shows.
/// </summary>
internal static class StringCommands
{
    public const string Reads = "readonly fast";
    public const string Writes = "write denyoom fast";
    public const string DbIndexOutOfRange = "ERR DB index is out of range";

    private const string SameKey = "ERR source and destination objects are the same";

    public static DataCommand[] All { get; } =
    [
        new("get", 2, Reads, 1, (keys, request) => Text(keys, request).Value),
        new("mget", -2, Reads, -1, (keys, request) =>
            Reply.Array(request.Rest.Select(
                key => keys.Read(key.Span) is { Type: DataType.String } found ? (Reply)found.Value : Reply.Null))),
        new("strlen", 2, Reads, 1, (keys, request) => Text(keys, request).Value?.Length ?? 0),
        new("getrange", 4, "readonly", 1, GetRange),
        new("substr", 4, "readonly", 1, GetRange),
        new("exists", -2, Reads, -1, Count),
        new("touch", -2, Reads, -1, Count),
        new("type", 2, Reads, 1, (keys, request) =>
            Reply.Status(keys.Read(request[1].Span) is { Value: not null, Type: var kind } ? NameOf(kind) : "none")),
        new("set", -3, "write denyoom", 1, Set),
        new("setnx", 3, Writes, 1, PutNew),
        new("mset", -3, "write denyoom", -1, (keys, request) => PutAll(keys, request, Reply.Ok)) { KeyStep = 2 },
        new("msetnx", -3, "write denyoom", -1, PutNew) { KeyStep = 2 },
        new("getset", 3, Writes, 1, (keys, request) => PutAll(keys, request, Text(keys, request).Value)),
        new("getdel", 2, Writes, 1, GetAndDelete),
        new("del", -2, "write", -1, (keys, request) => request.Rest.Count(keys.Delete)),
        new("unlink", -2, Writes, -1, (keys, request) => request.Rest.Count(keys.Delete)),
        new("rename", 3, "write", 2, (keys, request) =>
            PutCopy(keys, request, isMoved: true, replaces: true, Reply.Ok)),
        new("renamenx", 3, Writes, 2, (keys, request) => PutCopy(keys, request, isMoved: true, replaces: false, 1)),
        new("copy", -3, "write denyoom", 2, Copy),
        new("move", 3, "write fast", 1, (_, request) =>
            Reply.Error(request.GetInteger(2) == 0 ? SameKey : DbIndexOutOfRange)),
        new("lcs", -3, "readonly", 2, LcsCommand.Find),
        new("append", 3, Writes, 1, (keys, request) => PutPart(keys, request, from: null, request[2])),
        new("setrange", 4, "write denyoom", 1, (keys, request) =>
            PutPart(keys, request, request.GetInteger(2), request[3])),
        new("incr", 2, Writes, 1, (keys, request) => Add(keys, request, 1)),
        new("decr", 2, Writes, 1, (keys, request) => Add(keys, request, -1)),
        new("incrby", 3, Writes, 1, (keys, request) => Add(keys, request, request.GetInteger(2))),
        new("decrby", 3, Writes, 1, (keys, request) =>
            request.GetInteger(2) is > long.MinValue and var by ? Add(keys, request, -by)
                : throw new CommandException("ERR decrement would overflow")),
        new("incrbyfloat", 3, Writes, 1, AddFraction),
    ];

    /// <summary>What a key holds, which is a string if it is anything.</summary>
    public static ReadResult Text(Transaction keys, Arguments request) => keys.Read(request[1].Span, DataType.String);

    /// <summary>What clients call a kind of value.</summary>
    public static string NameOf(DataType kind) =>
        kind == DataType.SortedSet ? "zset" : kind.ToString().ToLowerInvariant();

    /// <summary>Adds two decimal numbers, as they are written; null is 0.</summary>
    /// <param name="fault">What a client is told whose first number is none.</param>
    /// <param name="endless">What it is told that adds infinity.</param>
    /// <exception cref="CommandException">One is no number.</exception>
    public static byte[] AddFractions(
        ReadOnlyMemory<byte>? number, ReadOnlyMemory<byte> by, string fault = CommandException.NotAFloat,
        string endless = "ERR increment would produce NaN or Infinity")
    {
        CommandException.ThrowIf(Score.TryParse(by.Span, out var size) && double.IsInfinity(size), endless);
        return Format(
            (number is { } text ? Fraction(text.Span, fault) : 0) + Fraction(by.Span, CommandException.NotAFloat));
    }

    /// <summary>Reads a decimal number, which is so small that no sum of two overflows.</summary>
    /// <exception cref="CommandException">It is none.</exception>
    public static decimal Fraction(ReadOnlySpan<byte> text, string fault)
    {
        const NumberStyles Style =
            NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
        return decimal.TryParse(text, Style, CultureInfo.InvariantCulture, out var number)
            && Math.Abs(number) < decimal.MaxValue / 2
            && text is not [.., 0] ? number : throw new CommandException(fault);
    }

    /// <summary>A number as clients read it.</summary>
    public static byte[] Format(decimal number) =>
        Encoding.ASCII.GetBytes(Math.Round(number, 17).ToString("0.#################", CultureInfo.InvariantCulture));

    /// <summary>Adds to a whole number, as it is written; null is 0.</summary>
    /// <param name="fault">What a client is told whose number is none.</param>
    /// <exception cref="CommandException">It is none, or the sum is too large.</exception>
    public static long AddIntegers(ReadOnlyMemory<byte>? number, long by, string fault = CommandException.NotAnInteger)
    {
        var sum = (number is { } text ? Arguments.ParseInteger(text.Span, fault) : 0) + (Int128)by;
        return sum == (long)sum ? (long)sum : throw new CommandException("ERR increment or decrement would overflow");
    }

    private static Reply Count(Transaction keys, Arguments request) =>
        request.Rest.Count(key => keys.Read(key.Span).Value is not null);

    private static Reply GetRange(Transaction keys, Arguments request)
    {
        var range = request.GetRange(2);
        var value = Text(keys, request).Value ?? default;
        var (from, to) = range.ResolveForString(value.Length);
        return from <= to && !range.IsInverted ? value[(int)from..(int)(to + 1)] : default;
    }

    private static Reply Set(Transaction keys, Arguments request)
    {
        var mustBeNew = false;
        var mustExist = false;
        var isGet = false;
        var keepsEnd = false;
        var endsAtMs = 0L;
        var condition = (ValueCondition?)null;
        for (var i = 3; i < request.Count; i++)
        {
            var nx = request.Is(i, "NX"u8);
            var xx = request.Is(i, "XX"u8);
            var get = request.Is(i, "GET"u8);
            var keep = request.Is(i, "KEEPTTL"u8);
            mustBeNew = mustBeNew || nx;
            mustExist = mustExist || xx;
            isGet = isGet || get;
            keepsEnd = keepsEnd || keep;
            if (nx || xx || get || keep)
            {
                continue;
            }

            if (ExpiryFormat.Of(request, i) is { } end)
            {
                CommandException.ThrowIf(endsAtMs != 0);
                endsAtMs = end.Read(keys, request, ++i);
                continue;
            }

            var found = ValueCondition.Of(request, i++) ?? throw new CommandException();
            CommandException.ThrowIf(mustBeNew || mustExist || condition?.IsLike(found) == false);
            condition = found;
        }

        CommandException.ThrowIf((mustBeNew && mustExist) || (keepsEnd && endsAtMs != 0));
        var old = mustBeNew || mustExist || isGet || keepsEnd || condition is not null
            ? keys.Read(request[1].Span)
            : default;
        CommandException.ThrowIf(
            (isGet || condition is not null) && old is { Value: not null, Type: not DataType.String },
            CommandException.WrongType);
        var isSet = (old.Value is null ? !mustExist : !mustBeNew) && condition?.IsMet(old.Value) != false;
        if (isSet)
        {
            keys.Put(request[1], request[2], keepsEnd ? old.ExpiresAtMs : endsAtMs);
        }

        return isGet ? old.Value : isSet ? Reply.Ok : Reply.Null;
    }

    private static Reply PutAll(Transaction keys, Arguments request, Reply reply)
    {
        CommandException.ThrowIfWrongArity(request.Count % 2 == 0, request);
        for (var i = 1; i < request.Count; i += 2)
        {
            keys.Put(request[i], request[i + 1]);
        }

        return reply;
    }

    private static Reply PutNew(Transaction keys, Arguments request) =>
        request.Count % 2 > 0
            && request.Rest.Where((_, i) => i % 2 == 0).Any(key => keys.Read(key.Span).Value is not null) ? 0
            : PutAll(keys, request, 1);

    private static Reply GetAndDelete(Transaction keys, Arguments request) =>
        Text(keys, request).Value is var old && keys.Delete(request[1]) ? old : Reply.Null;

    private static Reply Copy(Transaction keys, Arguments request)
    {
        var options = request.ParseOptions(3, "REPLACE", "DB 1");
        CommandException.ThrowIf(options.GetInteger("DB") is not (null or 0), DbIndexOutOfRange);
        CommandException.ThrowIf(request[1].Span.SequenceEqual(request[2].Span), SameKey);
        return PutCopy(keys, request, isMoved: false, replaces: options.Has("REPLACE"), 1);
    }

    private static Reply PutCopy(Transaction keys, Arguments request, bool isMoved, bool replaces, Reply done)
    {
        var old = keys.Read(request[1].Span);
        CommandException.ThrowIf(isMoved && old.Value is null, "ERR no such key");
        if (old.Value is null || (!replaces && keys.Read(request[2].Span).Value is not null))
        {
            return 0;
        }

        if (isMoved)
        {
            keys.DeleteRow(request[1]); // First, since both may be the same. The elements go with the value.
        }

        keys.Move(request[2], isMoved ? old : StoredCollection.Copy(keys, request[1], old));
        return done;
    }

    // From a place on, or behind the end.
    private static Reply PutPart(Transaction keys, Arguments request, long? from, ReadOnlyMemory<byte> part)
    {
        CommandException.ThrowIf(from < 0, "ERR offset is out of range");
        var old = Text(keys, request);
        var value = old.Value ?? default;
        var start = from ?? value.Length;
        if (part.IsEmpty && from is not null)
        {
            return value.Length;
        }

        CommandException.ThrowIf(start > Limits.MaxValueBytes - part.Length, CommandException.StringTooLong);
        var changed = new byte[Math.Max(value.Length, start + part.Length)]; // What lies between is zeros.
        value.CopyTo(changed);
        part.CopyTo(changed.AsMemory((int)start));
        keys.Put(request[1], changed, old.ExpiresAtMs);
        return changed.Length;
    }

    private static Reply Add(Transaction keys, Arguments request, long by)
    {
        var old = Text(keys, request);
        var sum = AddIntegers(old.Value, by);
        keys.Put(request[1], Encoding.ASCII.GetBytes($"{sum}"), old.ExpiresAtMs);
        return sum;
    }

    private static Reply AddFraction(Transaction keys, Arguments request)
    {
        var old = Text(keys, request);
        var sum = AddFractions(old.Value, request[2]);
        keys.Put(request[1], sum, old.ExpiresAtMs);
        return sum;
    }
}
