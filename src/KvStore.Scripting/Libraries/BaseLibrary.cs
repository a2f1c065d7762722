using KvStore.Resp;
using Lua;
using Lua.Runtime;
using Lua.Standard;

namespace KvStore.Scripting;

/// <summary>Lua's basic functions, such as <c>pcall</c> and <c>tonumber</c>, and the table of shared globals.</summary>
internal static class BaseLibrary
{
    /// <summary>The most values that a library function returns from one call.</summary>
    public const int MaxResults = 7_999;

    private const int StepsPerError = 10;

    private static readonly LuaFunction PairsIterator = GetBuiltIn("next");
    private static readonly LuaFunction IpairsIterator = LuaFactory.CreateFunction("ipairs", NextArrayItem);

    /// <summary>The globals that all scripts share. Reading an undefined global is an error, as in Redis.</summary>
    public static readonly LuaTable Globals = CreateGlobals();

    /// <summary>Returns the value that an error was raised with. A string includes the error's position.</summary>
    public static LuaValue GetErrorValue(LuaRuntimeException e)
    {
        const string Prefix = "Lua-CSharp: ";
        if (e.InnerException is { } inner)
        {
            return inner.Message;
        }

        if (e.ErrorObject.Type != LuaValueType.String)
        {
            return e.ErrorObject;
        }

        return e.Message.StartsWith(Prefix, StringComparison.Ordinal) ? e.Message[Prefix.Length..] : e.Message;
    }

    private static LuaTable CreateGlobals()
    {
        var functions = LuaFactory.CreateFunctions(
            ("assert", Assert),
            ("collectgarbage", static call => call.Return(0)),
            ("error", RaiseError),
            ("getmetatable", GetMetatable),
            ("ipairs", static call => call.Return(IpairsIterator, call.GetTable(0), 0)),
            ("load", Load),
            ("loadstring", Load),
            ("pairs", static call => call.Return(PairsIterator, call.GetTable(0), LuaValue.Nil)),
            ("pcall", static call => ProtectedCall(call, LuaValue.Nil, call.Arguments[Math.Min(call.Count, 1)..])),
            ("rawget", RawGet),
            ("rawset", RawSet),
            ("select", Select),
            ("setmetatable", SetMetatable),
            ("tonumber", ToNumber),
            ("tostring", static call => call.ReturnString(ToDisplayString(call, call.GetAny(0)))),
            ("unpack", Unpack),
            ("xpcall", static call => ProtectedCall(call, errorHandler: call.GetAny(1), arguments: [])));
        var redis = LuaFactory.CreateLibrary(RedisLibrary.Members);

        var globals = LuaFactory.CreateTable(
        [
            ("next", PairsIterator),
            ("rawequal", GetBuiltIn("rawequal")),
            ("type", GetBuiltIn("type")),
            .. functions,
            ("_VERSION", "Lua 5.1"),
            ("string", LuaFactory.CreateLibrary(StringLibrary.Members)),
            ("table", LuaFactory.CreateLibrary(TableLibrary.Members)),
            ("math", LuaFactory.CreateLibrary(MathLibrary.Members)),
            ("os", LuaFactory.CreateLibrary([.. LuaFactory.CreateFunctions(("clock", Clock))])),
            ("bit", LuaFactory.CreateLibrary(BitLibrary.Members)),
            ("cjson", LuaFactory.CreateLibrary(CjsonLibrary.Members)),
            ("cmsgpack", LuaFactory.CreateLibrary(MessagePackLibrary.Members)),
            ("struct", LuaFactory.CreateLibrary(StructLibrary.Members)),
            ("redis", redis),
            ("server", redis), // Valkey's name for it.
        ]);
        globals.Metatable = ReadOnlyTable.CreateMetatable(LuaFactory.CreateFunction("index", RejectUndefinedGlobal));
        return globals;
    }

    // A few of Lua-CSharp's functions are bounded and match Lua 5.1, so they are used as they are.
    private static LuaFunction GetBuiltIn(string name) =>
        BasicLibrary.Instance.Functions.Single(function => function.Name == name);

    // As in C, this is the processor time of the whole process, in seconds.
    private static int Clock(LuaCall call) => call.Return(Environment.CpuUsage.TotalTime.TotalSeconds);

    private static int RejectUndefinedGlobal(LuaCall call) =>
        throw call.Error($"Script attempted to access nonexistent global variable '{call[1]}'");

    private static int NextArrayItem(LuaCall call)
    {
        var table = call.GetTable(0);
        var index = call.GetNumber(1) + 1;
        return table.TryGetValue(index, out var item) ? call.Return(index, item) : call.Return(LuaValue.Nil);
    }

    private static string ToDisplayString(LuaCall call, LuaValue value)
    {
        if (value.TryRead<LuaTable>(out var table)
            && table.Metatable?["__tostring"] is { Type: not LuaValueType.Nil } metamethod)
        {
            return call.Invoke(metamethod, value) is [{ Type: LuaValueType.String } text, ..]
                ? text.Read<string>()
                : throw call.Error("'tostring' must return a string to 'print'");
        }

        return value == CjsonLibrary.Null ? "userdata: (nil)" : LuaConvert.AsString(value) ?? value.ToString();
    }

    private static int Assert(LuaCall call) => call.GetAny(0).ToBoolean()
        ? call.Return(call.Arguments)
        : throw call.Error(call.GetString(1, "assertion failed!"));

    private static int RaiseError(LuaCall call) =>
        throw new LuaRuntimeException(call.State, call[0], level: call.GetInt32(1, 1));

    private static int GetMetatable(LuaCall call)
    {
        if (!call.GetAny(0).TryRead<LuaTable>(out var table) || table.Metatable is not { } metatable)
        {
            return call.Return(LuaValue.Nil);
        }

        return call.Return(metatable.TryGetValue("__metatable", out var substitute) ? substitute : metatable);
    }

    private static int SetMetatable(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        var metatable = call.GetAny(1).Type == LuaValueType.Nil ? null : call.GetTable(1);
        call.ThrowIf(
            table.Metatable?["__metatable"] is { Type: not LuaValueType.Nil }, "cannot change a protected metatable");
        table.Metatable = metatable;
        return call.Return(call[0]);
    }

    private static int RawGet(LuaCall call) =>
        call.Return(call.GetTable(0).TryGetValue(call.GetAny(1), out var value) ? value : LuaValue.Nil);

    private static int RawSet(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        table[call[1]] = call.GetAny(2);
        return call.Return(call[0]);
    }

    private static int Select(LuaCall call)
    {
        if (LuaConvert.AsString(call[0]) == "#")
        {
            return call.Return(call.Count - 1);
        }

        var index = call.GetInt32(0);
        var first = index < 0 ? call.Count + index : index;
        call.ThrowIf(first < 1, "bad argument #1 to 'select' (index out of range)");
        return call.Return(call.Arguments[Math.Min(first, call.Count)..]);
    }

    private static int Load(LuaCall call)
    {
        var source = call.GetString(0);
        if (LuaCompiler.CheckSize(call.Context.Transaction, source.Length, source.AsSpan().Count('#')) is { } error)
        {
            return call.Return(LuaValue.Nil, error);
        }

        LuaCompiler.Charge(call.Context.Transaction, source.Length);
        call.Context.Charge(0);
        try
        {
            return call.Return(new LuaClosure(call.State, LuaCompiler.Compile(source), call.Context.Globals));
        }
        catch (LuaCompileException e)
        {
            return call.Return(LuaValue.Nil, LuaCompiler.FormatError(e));
        }
    }

    /// <summary>Implements <c>pcall</c>, for which the handler is nil, and <c>xpcall</c>.</summary>
    private static int ProtectedCall(LuaCall call, LuaValue errorHandler, ReadOnlySpan<LuaValue> arguments)
    {
        try
        {
            return call.Return([true, .. call.Invoke(call[0], arguments)]);
        }
        catch (LuaRuntimeException e)
        {
            call.Context.Charge(StepsPerError);
            var error = GetErrorValue(e);
            if (errorHandler.Type != LuaValueType.Nil)
            {
                return call.Return([false, .. call.Invoke(errorHandler, error)]);
            }

            // As in Redis, pcall reduces the error table of a failed redis.call to its message.
            if (error.TryRead<LuaTable>(out var table) && table["err"].TryRead<string>(out var message))
            {
                return call.Return(false, message);
            }

            return call.Return(false, error);
        }
    }

    private static int ToNumber(LuaCall call)
    {
        call.GetAny(0);
        var radix = call.GetInt32(1, 10);
        call.ThrowIf(radix is < 2 or > 36, "bad argument #2 to 'tonumber' (base out of range)");
        var number = radix == 10 ? call.AsNumber(0) : ParseUnsigned(call.ChargeScan(call.GetString(0)), radix);
        return call.Return(number.HasValue ? number.Value : LuaValue.Nil);
    }

    /// <summary>
    /// Parses as C's <c>strtoul</c> does: overflow saturates, and a negative number wraps around at 64 bits. Returns
    /// null for invalid text.
    /// </summary>
    private static double? ParseUnsigned(string input, int radix)
    {
        var text = input.Trim().ToLowerInvariant();
        var isNegative = text.StartsWith('-');
        if (text is ['-' or '+', ..])
        {
            text = text[1..];
        }

        if (radix == 16 && text is ['0', 'x', ..])
        {
            text = text[2..];
        }

        if (text.Length == 0)
        {
            return null;
        }

        var magnitude = 0.0;
        foreach (var c in text)
        {
            var digit = c switch
            {
                >= '0' and <= '9' => c - '0',
                >= 'a' and <= 'z' => c - 'a' + 10,
                _ => int.MaxValue,
            };
            if (digit >= radix)
            {
                return null;
            }

            magnitude = (magnitude * radix) + digit;
        }

        if (magnitude >= ulong.MaxValue)
        {
            return ulong.MaxValue;
        }

        return isNegative ? 0UL - (ulong)magnitude : magnitude;
    }

    private static int Unpack(LuaCall call)
    {
        var table = call.GetTable(0);
        long first = call.GetTableIndex(1, 1);
        long last = call.GetTableIndex(2, LuaOperators.GetLength(table));
        var count = Math.Max(last - first + 1, 0);
        call.ThrowIf(count > MaxResults, "too many results to unpack");
        return call.Return([.. Enumerable.Range(0, (int)count).Select(i => table[first + i])]);
    }
}
