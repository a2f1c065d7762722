using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using KvStore.Resp;
using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>The <c>redis</c> library, through which scripts run commands and libraries register functions.</summary>
internal static class RedisLibrary
{
    private const string BadReplyArguments = "ERR wrong number or type of arguments";

    public static readonly (LuaValue Name, LuaValue Value)[] Members =
    [
        ("LOG_DEBUG", 0),
        ("LOG_VERBOSE", 1),
        ("LOG_NOTICE", 2),
        ("LOG_WARNING", 3),
        ("REPL_NONE", 0),
        ("REPL_AOF", 1),
        ("REPL_SLAVE", 2),
        ("REPL_REPLICA", 2),
        ("REPL_ALL", 3),
        ("REDIS_VERSION", Reply.RedisVersion),
        ("REDIS_VERSION_NUM", 0x080800),
        .. LuaFactory.CreateFunctions(
            ("call", static call => ExecuteCommand(call, raisesErrors: true)),
            ("pcall", static call => ExecuteCommand(call, raisesErrors: false)),
            ("acl_check_cmd", AclCheckCommand),
            ("error_reply", ErrorReply),
            ("status_reply", StatusReply),
            ("register_function", RegisterFunction),
            ("sha1hex", Sha1Hex),
            ("log", Log),
            ("setresp", SetResp),

            // The Raft log always holds a script's effects rather than its source, so these two do nothing.
            ("replicate_commands", static call => call.Return(true)),
            ("set_repl", static call => call.Return())),
    ];

    /// <summary>Returns the SHA-1 in lowercase hexadecimal, as <c>EVALSHA</c> takes it.</summary>
    [SuppressMessage("Security", "CA5350", Justification = "Redis identifies scripts by SHA-1. It protects nothing.")]
    public static string ComputeSha1(ReadOnlySpan<byte> source) => Convert.ToHexStringLower(SHA1.HashData(source));

    private static int ExecuteCommand(LuaCall call, bool raisesErrors)
    {
        var context = call.Context;
        call.ThrowIf(
            context.RegisteredFunctions is not null,
            "commands can only be called inside a function, not while the library is loading");
        var reply = call.Count switch
        {
            0 => Reply.Error("ERR Please specify at least one argument for this redis lib call"),
            _ when CreateRequest(call) is { } request => context.Execute(request),
            _ => Reply.Error("ERR Lua redis lib command arguments must be strings or integers"),
        };
        if (reply.Kind == ReplyKind.Error && raisesErrors)
        {
            throw call.Raise(ReplyConverter.ToLua(context, reply));
        }

        return call.AreResultsUnused ? call.Return() : call.Return(ReplyConverter.ToLua(context, reply));
    }

    private static int AclCheckCommand(LuaCall call)
    {
        if (call.Count == 0 || CreateRequest(call) is not { } request)
        {
            throw call.Error("redis.acl_check_cmd() takes a command and its arguments, as strings or integers");
        }

        try
        {
            return call.Return(call.Context.Caller?.MayExecute(request, call.Context.Transaction) == true);
        }
        catch (CommandException e)
        {
            throw call.Raise(ReplyConverter.ToLua(call.Context, e.Reply));
        }
    }

    /// <summary>Converts the call's arguments to a request. Returns null if one is not a string or a number.</summary>
    /// <remarks>Writes may keep its bytes, but not the request: the next call overwrites its ranges.</remarks>
    private static Arguments? CreateRequest(LuaCall call)
    {
        var arguments = call.Arguments;
        var ranges = call.Context.GetArgumentRanges(arguments.Length);
        Span<byte> digits = stackalloc byte[Score.MaxTextBytes];
        var length = 0L;
        for (var i = 0; i < arguments.Length; i++)
        {
            if (arguments[i].Type is not (LuaValueType.String or LuaValueType.Number))
            {
                return null;
            }

            ranges[i] = ((int)length, LuaConvert.IsNumber(arguments[i], out var number)
                ? WriteNumber(number, digits)
                : arguments[i].Read<string>().Length);
            length += ranges[i].Length;
        }

        if (length > Limits.MaxRequestBytes)
        {
            throw call.Error(
                CommandException.DescribeLimit("the command is too large", length, Limits.MaxRequestBytes));
        }

        call.Context.Reserve(length);
        var buffer = new byte[length];
        for (var i = 0; i < arguments.Length; i++)
        {
            var destination = buffer.AsSpan(ranges[i].Start);
            _ = LuaConvert.IsNumber(arguments[i], out var number)
                ? WriteNumber(number, destination)
                : Encoding.Latin1.GetBytes(arguments[i].Read<string>(), destination);
        }

        return new Arguments(buffer, ranges, arguments.Length);
    }

    // A number is passed like a score, except that NaN shows its sign.
    private static int WriteNumber(double number, Span<byte> destination) =>
        double.IsNaN(number) && double.IsNegative(number)
            ? Encoding.ASCII.GetBytes("-nan", destination)
            : Score.Format(number, destination);

    private static int StatusReply(LuaCall call) => call.Arguments is [{ Type: LuaValueType.String } status]
        ? call.Return(ReplyConverter.CreateTaggedTable("ok", status))
        : call.Return(ReplyConverter.CreateTaggedTable("err", BadReplyArguments));

    private static int ErrorReply(LuaCall call)
    {
        var message = call.Arguments is [{ Type: LuaValueType.String }] ? call.GetString(0) : BadReplyArguments;
        call.ChargeCopy(message.Length);
        var text = message.AsSpan(message.StartsWith('-') ? 1 : 0);

        // The first word of an error is its code, so a one-word message gets the generic code.
        var codeLength = text.IndexOf(' ');
        var code = codeLength < 0 ? "ERR" : text[..codeLength];
        message = string.Concat(code, " ", text[(codeLength + 1)..].Trim("\r\n"));
        return call.Return(ReplyConverter.CreateTaggedTable("err", message));
    }

    private static int RegisterFunction(LuaCall call)
    {
        var functions = call.Context.RegisteredFunctions
            ?? throw call.Error("redis.register_function can only be called on FUNCTION LOAD command");
        var function = call.Count switch
        {
            1 => ParseNamedArguments(call),
            2 => ParsePositionalArguments(call),
            _ => throw call.Error("wrong number of arguments to redis.register_function"),
        };
        call.ThrowIf(!ScriptHeader.IsValidName(function.Name), ScriptHeader.InvalidNameError);
        call.ThrowIf(
            function.Callback.Type == LuaValueType.Nil, "redis.register_function must get a callback argument");
        call.ThrowIf(
            function.Callback.Type != LuaValueType.Function,
            "callback argument given to redis.register_function must be a function");
        call.ThrowIf(function.Flags.Except(ScriptHeader.KnownFlags).Any(), "unknown flag given");
        call.ThrowIf(!functions.TryAdd(function.Name, function), "Function already exists in the library");
        return call.Return();
    }

    private static LibraryFunction ParsePositionalArguments(LuaCall call)
    {
        var name = LuaConvert.AsString(call[0])
            ?? throw call.Error("first argument to redis.register_function must be a string");
        call.ThrowIf(
            call[1].Type != LuaValueType.Function, "second argument to redis.register_function must be a function");
        return new LibraryFunction(name, Description: null, Flags: []) { Callback = call[1] };
    }

    private static LibraryFunction ParseNamedArguments(LuaCall call)
    {
        if (!call[0].TryRead<LuaTable>(out var table))
        {
            throw call.Error(
                "calling redis.register_function with a single argument is only applicable to Lua table "
                + "(representing named arguments).");
        }

        foreach (var (key, _) in table)
        {
            call.ThrowIf(
                LuaConvert.AsString(key) is not ("function_name" or "callback" or "description" or "flags"),
                "unknown argument given to redis.register_function");
        }

        call.ThrowIf(
            table["description"].Type != LuaValueType.Nil && LuaConvert.AsString(table["description"]) is null,
            "description argument given to redis.register_function must be a string");
        call.ThrowIf(
            table["flags"].Type is not (LuaValueType.Nil or LuaValueType.Table),
            "flags argument to redis.register_function must be a table representing function flags");
        var name = LuaConvert.AsString(table["function_name"])
            ?? throw call.Error("redis.register_function must get a function name argument");
        string[] flags = table["flags"].TryRead<LuaTable>(out var flagTable)
            ? [.. flagTable.Select(static pair => LuaConvert.AsString(pair.Value) ?? "")]
            : [];
        return new LibraryFunction(name, LuaConvert.AsString(table["description"]), flags)
        {
            Callback = table["callback"],
        };
    }

    private static int Sha1Hex(LuaCall call)
    {
        call.ThrowIf(call.Count != 1, "wrong number of arguments");
        var text = call.ChargeScan(call.GetString(0));
        call.Context.Reserve(text.Length);
        return call.Return(ComputeSha1(Encoding.Latin1.GetBytes(text)));
    }

    // The message is dropped, because a script may be re-executed and would then log more than once.
    private static int Log(LuaCall call)
    {
        call.ThrowIf(call.Count < 2, "redis.log() requires two arguments or more.");
        call.ThrowIf(call.GetNumber(0) is < 0 or > 3, "Invalid debug level.");
        return call.Return();
    }

    private static int SetResp(LuaCall call)
    {
        var version = call.GetNumber(0);
        call.ThrowIf(version is not (2 or 3), "RESP version must be 2 or 3.");
        call.Context.IsResp3 = version == 3;
        return call.Return();
    }
}
