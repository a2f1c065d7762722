using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>The commands that say when fields of hashes end.</summary>
internal static class FieldExpiryCommands
{
    private const long EndMsMax = (1L << 46) - 1; // As in Redis.
    private const string TooFew = "ERR wrong number of arguments";
    private const string NoFieldCount = "ERR invalid number of fields";
    private const string TwoConditions = "ERR Only one of FXX or FNX arguments can be specified";

    public static DataCommand[] All { get; } =
    [
        new("httl", -5, "readonly fast", 1, (keys, request) => Tell(keys, request, ExpiryFormat.Seconds)),
        new("hpttl", -5, "readonly fast", 1, (keys, request) => Tell(keys, request, ExpiryFormat.Milliseconds)),
        new("hexpiretime", -5, "readonly fast", 1, (keys, request) =>
            Tell(keys, request, ExpiryFormat.SecondsSince1970)),
        new("hpexpiretime", -5, "readonly fast", 1, (keys, request) =>
            Tell(keys, request, ExpiryFormat.MillisecondsSince1970)),
        new("hexpire", -6, "write fast", 1, (keys, request) => Expire(keys, request, ExpiryFormat.Seconds)),
        new("hpexpire", -6, "write fast", 1, (keys, request) => Expire(keys, request, ExpiryFormat.Milliseconds)),
        new("hexpireat", -6, "write fast", 1, (keys, request) => Expire(keys, request, ExpiryFormat.SecondsSince1970)),
        new("hpexpireat", -6, "write fast", 1, (keys, request) =>
            Expire(keys, request, ExpiryFormat.MillisecondsSince1970)),
        new("hpersist", -5, "write fast", 1, Persist),
        new("hgetdel", -5, "write fast", 1, (keys, request) =>
            Find(keys, request) is var hash
                ? Take(hash, Fields(request), (field, _) => hash!.Remove(field.Span))
                : default),
        new("hsetex", -6, StringCommands.Writes, 1, Set),
        new("hgetex", -5, "write fast", 1, Get),
    ];

    private static RedisHash? Find(Transaction keys, Arguments request) => RedisHash.Find(keys, request[1]);

    private static Reply Tell(Transaction keys, Arguments request, ExpiryFormat unit)
    {
        var hash = Find(keys, request);
        return Reply.Array(Fields(request).Select(field => (Reply)(hash?.Get(field.Span) is null ? -2
            : hash.GetExpiry(field.Span) is > 0 and var endsAtMs
                ? (endsAtMs - (unit.IsFromNow ? keys.NowMs : 0) + unit.UnitMs - 1) / unit.UnitMs
            : -1)));
    }

    private static Reply Persist(Transaction keys, Arguments request)
    {
        var hash = Find(keys, request);
        return Reply.Array(Fields(request).Select(field =>
        {
            if (hash?.Get(field.Span) is not { } value || hash.GetExpiry(field.Span) == 0)
            {
                return (Reply)(hash?.Get(field.Span) is null ? -2 : -1);
            }

            hash.Put(field.Span, value);
            return 1;
        }));
    }

    private static Reply Expire(Transaction keys, Arguments request, ExpiryFormat unit)
    {
        var hash = Find(keys, request);
        var endsAtMs = ReadEnd(keys, request, 2, unit);
        var condition = "";
        var fields = Fields(request, 3, fieldLength: 1, "ERR Parameter `numFields` should be greater than 0", i =>
        {
            var word = request.GetString(i).ToUpperInvariant();
            if (word is not ("NX" or "XX" or "GT" or "LT"))
            {
                return 0;
            }

            CommandException.ThrowIf(
                condition.Length > 0 && condition != word, "ERR Multiple condition flags specified");
            condition = word;
            return 1;
        });
        return Reply.Array(fields.Select(at => (Reply)(hash?.Get(request[at].Span) is not { } value ? -2
            : !IsMet(hash.GetExpiry(request[at].Span)) ? 0
            : Put(keys, hash, request[at], value, endsAtMs) ? 1 : 2)));

        // No end is the latest of all.
        bool IsMet(long oldMs) => condition switch
        {
            "NX" => oldMs == 0,
            "XX" => oldMs > 0,
            "GT" => oldMs > 0 && endsAtMs > oldMs,
            "LT" => oldMs == 0 || endsAtMs < oldMs,
            _ => true,
        };
    }

    private static Reply Set(Transaction keys, Arguments request)
    {
        var end = new EndOption(keys, request, "KEEPTTL");
        var mustBeNew = false;
        var mustExist = false;
        var fields = Fields(request, 2, fieldLength: 2, NoFieldCount, i =>
        {
            var isNew = request.Is(i, "FNX"u8);
            var exists = request.Is(i, "FXX"u8);
            CommandException.ThrowIf((isNew || exists) && (mustBeNew || mustExist), TwoConditions);
            mustBeNew = mustBeNew || isNew;
            mustExist = mustExist || exists;
            return isNew || exists ? 1 : end.Read(i);
        });
        var hash = RedisHash.FindOrCreate(keys, request[1]);
        if ((mustBeNew || mustExist) && Array.Exists(fields, at => hash.Get(request[at].Span) is null == mustExist))
        {
            return 0;
        }

        foreach (var at in fields)
        {
            Put(keys, hash, request[at], request[at + 1], end.IsOther ? hash.GetExpiry(request[at].Span) : end.AtMs);
        }

        return 1;
    }

    private static Reply Get(Transaction keys, Arguments request)
    {
        var hash = Find(keys, request);
        var end = new EndOption(keys, request, "PERSIST");
        var fields = Fields(request, 2, fieldLength: 1, NoFieldCount, end.Read);
        return Take(hash, [.. fields.Select(at => request[at])], (field, value) =>
        {
            if (end.AtMs > 0 || (end.IsOther && hash!.GetExpiry(field.Span) > 0))
            {
                Put(keys, hash!, field, value, end.AtMs);
            }
        });
    }

    // Replies with the values of fields, and then changes each, unless the reply is an error. One may stand there
    // twice, and be gone then.
    private static Reply Take(
        RedisHash? hash, ReadOnlyMemory<byte>[] fields, Action<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>> change)
    {
        var reply = Reply.Array(fields.Select(field => (Reply)hash?.Get(field.Span)));
        for (var i = 0; reply.Kind == ReplyKind.Array && i < fields.Length; i++)
        {
            if (hash?.Get(fields[i].Span) is { } value)
            {
                change(fields[i], value);
            }
            else
            {
                reply.Items![i] = Reply.Null;
            }
        }

        return reply;
    }

    // An end that has passed deletes the field.
    private static bool Put(
        Transaction keys, RedisHash hash, ReadOnlyMemory<byte> field, ReadOnlyMemory<byte> value, long endsAtMs)
    {
        if (endsAtMs > 0 && endsAtMs <= keys.NowMs)
        {
            hash.Remove(field.Span);
            return false;
        }

        hash.Put(field.Span, value, endsAtMs);
        return true;
    }

    // 1970 is long ago, and 0 stands for no end.
    private static long ReadEnd(Transaction keys, Arguments request, int index, ExpiryFormat unit)
    {
        CommandException.ThrowIf(request.GetInteger(index) < 0, "ERR invalid expire time, must be >= 0");
        return Math.Max(1, unit.Read(keys, request, index, numberMin: 0, EndMsMax));
    }

    // Here FIELDS stands behind the key, and nothing behind the fields.
    private static ReadOnlyMemory<byte>[] Fields(Arguments request)
    {
        CommandException.ThrowIf(
            !request.Is(2, "FIELDS"u8), "ERR Mandatory argument FIELDS is missing or not at the right position");
        var count = request.GetInteger(3, "ERR Number of fields must be a positive integer", min: 1);
        CommandException.ThrowIf(
            count != request.Count - 4, "ERR The `numfields` parameter must match the number of arguments");
        return [.. request.Rest.Skip(3)];
    }

    /// <summary>Reads <c>FIELDS</c>, with their number and the fields, among options of any order.</summary>
    /// <param name="fieldLength">How many arguments each field has.</param>
    /// <param name="readOption">
    /// Reads the one at a place; returns how many arguments it has, or 0 when it is none.
    /// </param>
    /// <returns>Where the fields stand.</returns>
    private static int[] Fields(Arguments request, int from, int fieldLength, string noCount, Func<int, int> readOption)
    {
        int[]? fields = null;
        for (var i = from; i < request.Count;)
        {
            if (request.Is(i, "FIELDS"u8))
            {
                CommandException.ThrowIf(fields is not null, "ERR FIELDS keyword specified multiple times");
                CommandException.ThrowIf(i + 1 == request.Count, TooFew);
                var count = request.GetInteger(i + 1, noCount, min: 1);
                CommandException.ThrowIf(count > (request.Count - i - 2) / fieldLength, TooFew);
                fields = [.. Enumerable.Range(0, (int)count).Select(field => i + 2 + (field * fieldLength))];
                i += 2 + (fields.Length * fieldLength);
            }
            else
            {
                var length = readOption(i);
                CommandException.ThrowIf(length == 0, $"ERR unknown argument: {request.GetString(i)}");
                i += length;
            }
        }

        return fields ?? throw new CommandException("ERR missing FIELDS argument");
    }

    /// <summary>When fields end, as an option says.</summary>
    /// <param name="other">The word that may stand in place of a time.</param>
    private sealed class EndOption(Transaction keys, Arguments request, string other)
    {
        /// <summary>0 when no time is given.</summary>
        public long AtMs { get; private set; }

        /// <summary>Whether the other word stands there.</summary>
        public bool IsOther { get; private set; }

        /// <returns>How many arguments it has; 0 when there is none at this place.</returns>
        public int Read(int index)
        {
            var isOther = request.Is(index, Encoding.ASCII.GetBytes(other));
            var unit = ExpiryFormat.Of(request, index);
            CommandException.ThrowIf(
                (isOther || unit is not null) && (IsOther || AtMs > 0),
                $"ERR Only one of EX, PX, EXAT, PXAT or {other} arguments can be specified");
            IsOther |= isOther;
            AtMs = unit is { } time ? ReadEnd(keys, request, index + 1, time) : AtMs;
            return unit is not null ? 2 : isOther ? 1 : 0;
        }
    }
}
