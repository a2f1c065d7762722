using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands for the TTLs of hash fields, and the other commands that take <c>FIELDS</c>.</summary>
internal static class FieldExpiryCommands
{
    // The latest field expiry that Redis accepts.
    private const long MaxExpiresAtMs = (1L << 46) - 1;

    // Per-field reply codes.
    private const int NoSuchField = -2;
    private const int NoExpiry = -1;
    private const int ConditionNotMet = 0;
    private const int Updated = 1;
    private const int Deleted = 2;

    private const string TooFewArguments = "ERR wrong number of arguments";
    private const string InvalidFieldCount = "ERR invalid number of fields";

    public static DataCommand[] All { get; } =
    [
        new("httl", arity: -5, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiries(txn, request, ExpiryFormat.Seconds)),
        new("hpttl", arity: -5, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiries(txn, request, ExpiryFormat.Milliseconds)),
        new("hexpiretime", arity: -5, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiries(txn, request, ExpiryFormat.UnixSeconds)),
        new("hpexpiretime", arity: -5, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiries(txn, request, ExpiryFormat.UnixMilliseconds)),
        new("hexpire", arity: -6, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiries(txn, request, ExpiryFormat.Seconds)),
        new("hpexpire", arity: -6, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiries(txn, request, ExpiryFormat.Milliseconds)),
        new("hexpireat", arity: -6, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiries(txn, request, ExpiryFormat.UnixSeconds)),
        new("hpexpireat", arity: -6, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiries(txn, request, ExpiryFormat.UnixMilliseconds)),
        new("hpersist", arity: -5, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write), HPersist),
        new("hsetex", arity: -6, Write | DenyOom | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write), HSetEx),
        new("hgetex", arity: -5, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.ReadWrite), HGetEx),
        new("hgetdel", arity: -5, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.ReadWrite), HGetDel),
    ];

    /// <summary><c>HPERSIST key FIELDS numfields field [field ...]</c></summary>
    private static Reply HPersist(Transaction txn, Arguments request)
    {
        var hash = RedisHash.Find(txn, request[1]);
        var reply = Reply.Array(ParseFields(request).Select(Persist));
        hash?.Collection.Notify("hpersist");
        return reply;

        Reply Persist(ReadOnlyMemory<byte> name)
        {
            if (hash?.FindField(name.Span) is not { } field)
            {
                return NoSuchField;
            }

            if (field.ExpiresAtMs == 0)
            {
                return NoExpiry;
            }

            hash.Put(name, field.Value);
            return Updated;
        }
    }

    /// <summary>
    /// <c>HSETEX key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds |
    /// KEEPTTL] FIELDS numfields field value [field value ...]</c>. Valkey's <c>NX</c> and <c>XX</c> concern the key.
    /// </summary>
    private static Reply HSetEx(Transaction txn, Arguments request)
    {
        var expiry = new ExpiryOption(txn, request, keyword: "KEEPTTL");
        bool? mustExist = null; // True for FXX, false for FNX.
        bool? keyMustExist = null; // True for XX, false for NX.
        var fieldIndexes = ParseFieldsAndOptions(
            request, start: 2, argumentsPerField: 2, InvalidFieldCount, ParseOption);
        var hash = RedisHash.FindOrCreate(txn, request[1]);
        if ((keyMustExist is not null && (hash.Count > 0) != keyMustExist)
            || (mustExist is not null && fieldIndexes.Any(index => Exists(request[index]) != mustExist)))
        {
            return 0;
        }

        // As in Redis, an expiry in the past sets the fields and then deletes them.
        var isPast = txn.IsPast(expiry.ExpiresAtMs);
        foreach (var index in fieldIndexes)
        {
            if (expiry.HasKeyword)
            {
                hash.Update(request[index], _ => request[index + 1].ToArray());
            }
            else
            {
                hash.Put(request[index], request[index + 1], isPast ? 0 : expiry.ExpiresAtMs);
            }
        }

        hash.Collection.Notify(expiry.ExpiresAtMs == 0 || isPast ? ["hset"] : ["hset", "hexpire"]);
        if (isPast)
        {
            foreach (var index in fieldIndexes)
            {
                if (!hash.Remove(request[index]))
                {
                    hash.Collection.TrackField(request[index]); // Redis's event repeats a field that is named twice.
                }
            }

            hash.Collection.Notify("hdel");
        }

        return 1;

        bool Exists(ReadOnlyMemory<byte> field) => hash.FindField(field.Span) is not null;

        int? ParseOption(int index)
        {
            if (request.Is(index, "NX"u8) || request.Is(index, "XX"u8))
            {
                CommandException.ThrowIf(keyMustExist == request.Is(index, "NX"u8));
                keyMustExist = request.Is(index, "XX"u8);
                return 1;
            }

            if (!request.Is(index, "FNX"u8) && !request.Is(index, "FXX"u8))
            {
                return expiry.Parse(index);
            }

            CommandException.ThrowIf(mustExist is not null, "ERR Only one of FXX or FNX arguments can be specified");
            mustExist = request.Is(index, "FXX"u8);
            return 1;
        }
    }

    /// <summary>
    /// <c>HGETEX key [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST] FIELDS
    /// numfields field [field ...]</c>
    /// </summary>
    private static Reply HGetEx(Transaction txn, Arguments request)
    {
        var hash = RedisHash.Find(txn, request[1]);
        var expiry = new ExpiryOption(txn, request, keyword: "PERSIST");
        var fieldIndexes = ParseFieldsAndOptions(
            request, start: 2, argumentsPerField: 1, InvalidFieldCount, expiry.Parse);
        var reply = GetAndUpdate(hash, [.. fieldIndexes.Select(index => request[index])], UpdateExpiry);
        hash?.Collection.Notify(GetEventName(txn, expiry.ExpiresAtMs));
        return reply;

        void UpdateExpiry(Row field)
        {
            if (expiry.ExpiresAtMs > 0 || (expiry.HasKeyword && field.ExpiresAtMs > 0))
            {
                PutUnlessExpired(txn, hash!, field.Key, field.Value, expiry.ExpiresAtMs);
            }
        }
    }

    /// <summary><c>HGETDEL key FIELDS numfields field [field ...]</c></summary>
    private static Reply HGetDel(Transaction txn, Arguments request)
    {
        var hash = RedisHash.Find(txn, request[1]);
        var reply = GetAndUpdate(hash, ParseFields(request), field => hash!.Remove(field.Key));
        hash?.Collection.Notify("hdel");
        return reply;
    }

    /// <summary>
    /// <c>HTTL key FIELDS numfields field [field ...]</c>, and likewise <c>HPTTL</c>, <c>HEXPIRETIME</c> and
    /// <c>HPEXPIRETIME</c>.
    /// </summary>
    private static Reply GetExpiries(Transaction txn, Arguments request, ExpiryFormat format)
    {
        var hash = RedisHash.Find(txn, request[1]);
        return Reply.Array(ParseFields(request).Select(GetExpiry));

        Reply GetExpiry(ReadOnlyMemory<byte> name)
        {
            if (hash?.FindField(name.Span) is not { ExpiresAtMs: var expiresAtMs })
            {
                return NoSuchField;
            }

            // Field TTLs are rounded up, whereas key TTLs are rounded to the nearest unit.
            return expiresAtMs > 0 ? (long)Math.Ceiling(format.Express(txn, expiresAtMs)) : NoExpiry;
        }
    }

    /// <summary>
    /// <c>HEXPIRE key time [NX | XX | GT | LT] FIELDS numfields field [field ...]</c>, and likewise <c>HPEXPIRE</c>,
    /// <c>HEXPIREAT</c> and <c>HPEXPIREAT</c>.
    /// </summary>
    private static Reply SetExpiries(Transaction txn, Arguments request, ExpiryFormat format)
    {
        var hash = RedisHash.Find(txn, request[1]);
        var expiresAtMs = ParseExpiry(txn, request, 2, format);
        string? condition = null;
        var fieldIndexes = ParseFieldsAndOptions(
            request, start: 3, argumentsPerField: 1, "ERR Parameter `numFields` should be greater than 0", ParseOption);
        var reply = Reply.Array(fieldIndexes.Select(index => SetExpiry(request[index])));
        hash?.Collection.Notify(GetEventName(txn, expiresAtMs));
        return reply;

        int? ParseOption(int index)
        {
            var option = request.GetExcerpt(index).ToUpperInvariant();
            if (option is not ("NX" or "XX" or "GT" or "LT"))
            {
                return null;
            }

            CommandException.ThrowIf(
                condition is not null && condition != option, "ERR Multiple condition flags specified");
            condition = option;
            return 1;
        }

        Reply SetExpiry(ReadOnlyMemory<byte> name)
        {
            if (hash?.FindField(name.Span) is not { } field)
            {
                return NoSuchField;
            }

            if (condition is not null && !ExpiryCommands.IsConditionMet(condition, field.ExpiresAtMs, expiresAtMs))
            {
                return ConditionNotMet;
            }

            return PutUnlessExpired(txn, hash, name, field.Value, expiresAtMs) ? Updated : Deleted;
        }
    }

    // Replies with the fields' values and updates each existing field.
    private static Reply GetAndUpdate(RedisHash? hash, ReadOnlyMemory<byte>[] fields, Action<Row> update)
    {
        var reply = Reply.Array(fields.Select(field => (Reply)hash?.Get(field.Span)));
        for (var i = 0; i < fields.Length; i++)
        {
            if (hash?.FindField(fields[i].Span) is { } field)
            {
                update(field);
            }
            else
            {
                reply.Items![i] = Reply.Null; // The field may be named twice, and deleted by its first occurrence.
            }
        }

        return reply;
    }

    // The keyspace event for giving fields a new expiry.
    private static string GetEventName(Transaction txn, long expiresAtMs) => expiresAtMs switch
    {
        0 => "hpersist",
        _ when txn.IsPast(expiresAtMs) => "hdel",
        _ => "hexpire",
    };

    // An expiry in the past deletes the field, and then the result is false.
    private static bool PutUnlessExpired(
        Transaction txn, RedisHash hash, ReadOnlyMemory<byte> field, ReadOnlyMemory<byte> value, long expiresAtMs)
    {
        if (expiresAtMs > 0 && expiresAtMs <= txn.NowMs)
        {
            hash.Remove(field);
            return false;
        }

        hash.Put(field, value, expiresAtMs);
        return true;
    }

    private static long ParseExpiry(Transaction txn, Arguments request, int index, ExpiryFormat format)
    {
        CommandException.ThrowIf(request.GetInteger(index) < 0, "ERR invalid expire time, must be >= 0");

        // Unix time 0 is a valid expiry in the past, but internally 0 means "no expiry".
        return Math.Max(1, format.Parse(txn, request, index, minValue: 0, MaxExpiresAtMs));
    }

    // For commands without options: FIELDS directly follows the key, and the fields end the request.
    private static ReadOnlyMemory<byte>[] ParseFields(Arguments request)
    {
        CommandException.ThrowIf(
            !request.Is(2, "FIELDS"u8), "ERR Mandatory argument FIELDS is missing or not at the right position");
        var count = request.GetInteger(3, "ERR Number of fields must be a positive integer", min: 1);
        CommandException.ThrowIf(
            count != request.Count - 4, "ERR The `numfields` parameter must match the number of arguments");
        return [.. request.Rest.Skip(3)];
    }

    /// <summary>Parses a <c>FIELDS</c> block and the options before and after it.</summary>
    /// <param name="parseOption">
    /// Parses the option at an index and returns how many arguments it consumed, or null for an unknown option.
    /// </param>
    /// <returns>The argument index of each field name.</returns>
    private static int[] ParseFieldsAndOptions(
        Arguments request, int start, int argumentsPerField, string invalidCountError, Func<int, int?> parseOption)
    {
        int[]? fieldIndexes = null;
        var index = start;
        while (index < request.Count)
        {
            if (request.Is(index, "FIELDS"u8))
            {
                CommandException.ThrowIf(fieldIndexes is not null, "ERR FIELDS keyword specified multiple times");
                CommandException.ThrowIf(index + 1 == request.Count, TooFewArguments);
                var count = request.GetInteger(index + 1, invalidCountError, min: 1);
                var firstField = index + 2;
                CommandException.ThrowIf(count > (request.Count - firstField) / argumentsPerField, TooFewArguments);
                fieldIndexes = [.. Enumerable.Range(0, (int)count).Select(i => firstField + (i * argumentsPerField))];
                index = firstField + (fieldIndexes.Length * argumentsPerField);
            }
            else
            {
                index += parseOption(index)
                    ?? throw new CommandException($"ERR unknown argument: {request.GetExcerpt(index)}");
            }
        }

        return fieldIndexes ?? throw new CommandException("ERR missing FIELDS argument");
    }

    /// <summary>The expiry option of <c>HSETEX</c> or <c>HGETEX</c>.</summary>
    /// <param name="keyword">The alternative to a time: <c>KEEPTTL</c> or <c>PERSIST</c>.</param>
    private sealed class ExpiryOption(Transaction txn, Arguments request, string keyword)
    {
        /// <summary>The expiry in Unix milliseconds, or 0 if the request gives no time.</summary>
        public long ExpiresAtMs { get; private set; }

        /// <summary>Whether the request has the keyword instead of a time.</summary>
        public bool HasKeyword { get; private set; }

        /// <summary>Returns how many arguments the option at an index has, or null if it is another option.</summary>
        public int? Parse(int index)
        {
            var format = ExpiryFormat.FromOption(request, index);
            if (format is null && !Ascii.EqualsIgnoreCase(request[index].Span, keyword))
            {
                return null;
            }

            CommandException.ThrowIf(
                HasKeyword || ExpiresAtMs > 0,
                $"ERR Only one of EX, PX, EXAT, PXAT or {keyword} arguments can be specified");
            if (format is null)
            {
                HasKeyword = true;
                return 1;
            }

            ExpiresAtMs = ParseExpiry(txn, request, index + 1, format.Value);
            return 2;
        }
    }
}
