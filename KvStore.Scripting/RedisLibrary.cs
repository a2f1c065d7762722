using KvStore.Resp;
using KvStore.Storage.Types;
using Lua;

namespace KvStore.Scripting;

/// <summary>The library <c>redis</c>, by which scripts reach keys.</summary>
internal static class RedisLibrary
{
    private const int DepthMax = 100;
    private const int FunctionsMax = 1_000;

    public static readonly (LuaValue Name, LuaValue Value)[] Members =
    [
        ("LOG_DEBUG", 0),
        ("LOG_VERBOSE", 1),
        ("LOG_NOTICE", 2),
        ("LOG_WARNING", 3),
        ("REPL_NONE", 0),
        ("REPL_AOF", 1),
        ("REPL_SLAVE", 2),
        ("REPL_REPLICA", 2), ("REPL_ALL", 3), ("REDIS_VERSION", Reply.RedisVersion), ("REDIS_VERSION_NUM", 0x080800),
        .. LuaCall.CreateFunctions(
            ("call", static call => Execute(call, raises: true)),
            ("pcall", static call => Execute(call, raises: false)),
            ("error_reply", static call => call.Return(ErrorOf(call.GetString(0)))),
            ("status_reply", static call => call.Return(Field("ok", call.GetString(0)))),
            ("register_function", Register),
            ("sha1hex", Hash),
            ("log", Log),
            ("setresp", SetProtocol),
            ("replicate_commands", static call => call.Return(true)),
            ("set_repl", static call => call.Return())), // What a script changes is in the log, and never the script.
    ];

    /// <summary>What a client is told of what a script returns.</summary>
    public static Reply ToReply(ScriptContext run, LuaValue value, int depth = 0)
    {
        run.Charge(0);
        return value.Type switch
        {
            LuaValueType.String => Encoding.Latin1.GetBytes(value.Read<string>()),
            LuaValueType.Number => NumberFormat.Whole(value.Read<double>()),
            LuaValueType.Boolean => value.Read<bool>() ? 1 : Reply.Null,
            LuaValueType.Table when depth == DepthMax => Reply.Error("ERR reached lua stack limit"),
            LuaValueType.Table => ToReply(run, value.Read<LuaTable>(), depth + 1),
            _ => Reply.Null,
        };
    }

    /// <summary>An error or a status in the bytes of a Lua string. It has one line.</summary>
    public static Reply Line(ReplyKind kind, string text) =>
        new(kind, Text: Encoding.Latin1.GetBytes(text.Replace('\r', ' ').Replace('\n', ' ')));

    private static Reply ToReply(ScriptContext run, LuaTable table, int depth)
    {
        return table["err"].TryRead<string>(out var error) ? Line(ReplyKind.Error, error)
            : table["ok"].TryRead<string>(out var status) ? Line(ReplyKind.Status, status)
            : LuaCall.IsNumber(table["double"], out var number) ? Reply.Double(Score.Format(number))
            : table["map"].TryRead<LuaTable>(out var map)
                ? Reply.Map([.. map.SelectMany(pair => new[] { Of(pair.Key), Of(pair.Value) })])
            : table["set"].TryRead<LuaTable>(out var set) ? Reply.Set([.. set.Select(pair => Of(pair.Key))])
            : Enumerable.Range(1, int.MaxValue)
                .Select(i => table[i])
                .TakeWhile(static item => item.Type != LuaValueType.Nil)
                .Select(Of).ToArray();

        Reply Of(LuaValue value) => ToReply(run, value, depth);
    }

    private static LuaValue ToLua(Reply reply, bool isResp3)
    {
        var text = Encoding.Latin1.GetString(reply.Text.Span);
        return reply.Kind switch
        {
            ReplyKind.Status => Field("ok", text),
            ReplyKind.Error => Field("err", text),
            ReplyKind.Integer => reply.Number,
            ReplyKind.Null or ReplyKind.NullArray => isResp3 ? LuaValue.Nil : false,
            ReplyKind.Double when isResp3 => Field("double", LuaCall.NumberOf(text) ?? 0),
            ReplyKind.Bulk or ReplyKind.Verbatim or ReplyKind.Double => text,
            ReplyKind.Map or ReplyKind.MapOrPairs when isResp3 =>
                Field("map", LuaCall.CreateTable(Items().Chunk(2).Select(pair => (pair[0], pair[1])))),
            ReplyKind.Set when isResp3 =>
                Field("set", LuaCall.CreateTable(Items().Select(item => (item, (LuaValue)true)))),
            ReplyKind.Pairs when isResp3 => Pairs(),
            ReplyKind.MapOrPairs => Pairs(),
            _ => ArrayOf(Items()),
        };

        IEnumerable<LuaValue> Items() => reply.Items!.Select(item => ToLua(item, isResp3));

        LuaTable Pairs() => ArrayOf(Items().Chunk(2).Select(pair => (LuaValue)ArrayOf(pair)));
    }

    /// <summary>Some of a request's arguments.</summary>
    public static LuaTable ArrayOf(Arguments request, int first, int count) =>
        ArrayOf(Enumerable.Range(first, count).Select(i => (LuaValue)Encoding.Latin1.GetString(request[i].Span)));

    private static LuaTable ArrayOf(IEnumerable<LuaValue> items) =>
        LuaCall.CreateTable(items.Select((item, i) => ((LuaValue)(i + 1), item)));

    private static LuaTable Field(string name, LuaValue value) => new(0, 1) { [name] = value };

    // One word alone is no code that clients know errors by.
    private static LuaTable ErrorOf(string text) =>
        Field(
            "err",
            text.StartsWith('-') ? text[1..] : text.Contains(' ', StringComparison.Ordinal) ? text : $"ERR {text}");

    // Either a name and a function, or a table that has these and more.
    private static int Register(LuaCall call)
    {
        var functions = call.ScriptRun.RegisteredFunctions
            ?? throw call.Error("redis.register_function can only be called on FUNCTION LOAD command");
        if (call.Count == 2)
        {
            return Register(
                call,
                functions,
                new LibraryFunction(call[0].TryRead<string>(out var name) ? name : "", call[1], null, []));
        }

        if (call.Count != 1 || !call[0].TryRead<LuaTable>(out var table))
        {
            throw call.Error(call.Count != 1 ? "wrong number of arguments to redis.register_function"
                : "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).");
        }

        var unknown = table.Any(static pair =>
            LuaCall.TextOf(pair.Key) is not ("function_name" or "callback" or "description" or "flags"));
        return unknown ? throw call.Error("unknown argument given to redis.register_function")
            : Register(call, functions, new LibraryFunction(
                LuaCall.TextOf(table["function_name"])
                    ?? throw call.Error("redis.register_function must get a function name argument"),
                table["callback"], LuaCall.TextOf(table["description"]),
                table["flags"].TryRead<LuaTable>(out var flags)
                    ? [.. flags.Select(static pair => LuaCall.TextOf(pair.Value) ?? "")]
                    : []));
    }

    private static int Register(LuaCall call, List<LibraryFunction> functions, LibraryFunction function)
    {
        var fault = !Script.IsValidName(function.Name) ? Script.InvalidNameError
            : function.Callback.Type != LuaValueType.Function ? "redis.register_function must get a callback argument"
            : function.Flags.Except(Script.KnownFlags).Any() ? "unknown flag given"
            : functions.Exists(other => other.Name.Equals(function.Name, StringComparison.OrdinalIgnoreCase))
                ? "Function already exists in the library"
            : functions.Count == FunctionsMax ? $"a library has at most {FunctionsMax} functions"
            : null;
        functions.Add(fault is null ? function : throw call.Error(fault));
        return call.Return();
    }

    private static int Execute(LuaCall call, bool raises)
    {
        if (call.ScriptRun.RegisteredFunctions is not null)
        {
            throw call.Error("a library reaches keys in its functions alone");
        }

        var reply = call.Count == 0 ? Reply.Error("ERR Please specify at least one argument for this redis lib call")
            : ReadArguments(call) is { } request ? call.ScriptRun.Execute(request)
            : Reply.Error("ERR Lua redis lib command arguments must be strings or integers");
        var result = ToLua(reply, call.ScriptRun.IsResp3);
        return reply.Kind == ReplyKind.Error && raises
            ? throw new LuaRuntimeException(call.State, result)
            : call.Return(result);
    }

    private static Arguments? ReadArguments(LuaCall call)
    {
        var bytes = new ArrayBufferWriter<byte>(64);
        var places = new (int, int)[call.Count];
        for (var i = 0; i < places.Length; i++)
        {
            if ((LuaCall.IsNumber(call[i], out var number)
                ? NumberFormat.General(number, 17)
                : LuaCall.TextOf(call[i])) is not { } text)
            {
                return null;
            }

            places[i] = (bytes.WrittenCount, text.Length);
            Encoding.Latin1.GetBytes(text, bytes);
            call.CheckGrowing(bytes.WrittenCount);
        }

        call.CheckLength(bytes.WrittenCount);
        return new Arguments(bytes.WrittenMemory, places, places.Length);
    }

    private static int Hash(LuaCall call) =>
        call.Count != 1 ? throw call.Error("wrong number of arguments")
        : call.Return(Script.ComputeSha1(Encoding.Latin1.GetBytes(call.GetString(0))));

    // A script may run several times, so it leaves nothing in the node's log.
    private static int Log(LuaCall call) =>
        call.Count < 2 ? throw call.Error("redis.log() requires two arguments or more.")
        : call.GetNumber(0) is < 0 or > 3 ? throw call.Error("Invalid debug level.")
        : call.Return();

    private static int SetProtocol(LuaCall call)
    {
        call.ScriptRun.IsResp3 = call.GetNumber(0) is 2 or 3
            ? call.GetNumber(0) == 3
            : throw call.Error("RESP version must be 2 or 3.");
        return call.Return();
    }
}
