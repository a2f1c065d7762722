using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Lua's basic functions, such as <c>pcall</c> and <c>tonumber</c>, and the table of shared globals.</summary>
internal static class BaseLibrary
{
    /// <summary>The most values that a library function returns from one call.</summary>
    public const int MaxResults = 7_999;

    private const int StepsPerError = 10;
    private const int NanosecondsPerLookup = 10;
    private const int MaxHandlerAttempts = 200;
    private const int MaxChunkNameLength = 256; // The default name is the whole source, which need not stay in memory.
    private const string Digits = "0123456789abcdefghijklmnopqrstuvwxyz";

    private static readonly LuaFunction PairsIterator = LuaFactory.CreateFunction("next", Next);
    private static readonly LuaFunction IpairsIterator = LuaFactory.CreateFunction("ipairs", NextArrayItem);

    private static readonly LuaTable Strings = LuaFactory.CreateLibrary(StringLibrary.Members);
    private static readonly LuaTable StringMetatable = LuaFactory.CreateLibrary([("__index", Strings)]);

    /// <summary>The globals that all scripts share. Reading an undefined global is an error, as in Redis.</summary>
    public static readonly LuaTable Globals = CreateGlobals();

    /// <summary>Returns what <c>tostring</c> does for a value without a metatable.</summary>
    public static string ToPlainString(LuaValue value) =>
        value == CjsonLibrary.Null ? "userdata: (nil)" : LuaConvert.AsString(value) ?? value.ToString();

    private static LuaTable CreateGlobals()
    {
        var functions = LuaFactory.CreateFunctions(
            ("assert", Assert),
            ("collectgarbage", static call => call.Return(0)),
            ("error", RaiseError),
            ("gcinfo", static call => call.Return(0)),
            ("getmetatable", GetMetatable),
            ("ipairs", static call => call.Return(IpairsIterator, call.GetTable(0), 0)),
            ("load", Load),
            ("loadstring", static call => Compile(call, call.GetString(0), call.GetString(1, call.GetString(0)))),
            ("pairs", static call => call.Return(PairsIterator, call.GetTable(0), LuaValue.Nil)),
            ("pcall", ProtectedCall),
            ("rawequal", static call => call.Return(call.GetAny(0) == call.GetAny(1))),
            ("rawget", RawGet),
            ("rawset", RawSet),
            ("select", Select),
            ("setmetatable", SetMetatable),
            ("tonumber", ToNumber),
            ("tostring", ToDisplayString),
            ("type", static call => call.Return(LuaConvert.GetTypeName(call.GetAny(0)))),
            ("unpack", Unpack),
            ("xpcall", CallWithErrorHandler));
        var redis = LuaFactory.CreateLibrary(RedisLibrary.Members);

        var globals = LuaFactory.CreateTable(
        [
            ("next", PairsIterator),
            .. functions,
            ("_VERSION", "Lua 5.1"),
            ("string", Strings),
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

    // As in C, this is the processor time of the whole process, in seconds.
    private static int Clock(LuaCall call) => call.Return(Environment.CpuUsage.TotalTime.TotalSeconds);

    private static int RejectUndefinedGlobal(LuaCall call)
    {
        var name = ToPlainString(call[1]);
        call.ChargeCopy(name.Length);
        throw call.Error($"Script attempted to access nonexistent global variable '{name}'");
    }

    private static int Next(LuaCall call) => call.GetTable(0).TryGetNext(call[1], out var pair)
        ? call.Return(pair.Key, pair.Value)
        : call.Return(LuaValue.Nil);

    private static int NextArrayItem(LuaCall call)
    {
        var index = call.GetWrappedInt32(1) + 1;
        return call.GetTable(0).TryGetValue(index, out var item) ? call.Return(index, item) : call.Return();
    }

    private static int ToDisplayString(LuaCall call) => Metatables.Find(call.GetAny(0), "__tostring") is { } metamethod
        ? call.Return(call.Invoke(metamethod, call[0]).FirstOrDefault())
        : call.Return(ToPlainString(call[0]));

    private static int Assert(LuaCall call) => call.GetAny(0).ToBoolean()
        ? call.Return(call.Arguments)
        : throw call.Error(call.GetString(1, "assertion failed!"));

    private static int RaiseError(LuaCall call)
    {
        var level = call.GetWrappedInt32(1, 1);
        if (level <= 0 || LuaConvert.AsString(call[0]) is not { } message)
        {
            throw call.Raise(call[0]);
        }

        call.CheckStringLength(message.Length);
        throw call.Error(message, level);
    }

    private static int GetMetatable(LuaCall call)
    {
        var metatable = call.GetAny(0).Type == LuaValueType.String ? StringMetatable : Metatables.Get(call[0]);
        return call.Return(metatable is null ? LuaValue.Nil : Metatables.Find(call[0], "__metatable") ?? metatable);
    }

    private static int SetMetatable(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        call.CheckArgument(
            call.Count >= 2 && call[1].Type is LuaValueType.Nil or LuaValueType.Table, 1, "nil or table expected");
        call.ThrowIf(Metatables.Find(table, "__metatable") is not null, "cannot change a protected metatable");
        Metatables.Set(table, call.IsNil(1) ? null : call.GetTable(1));
        return call.Return(call[0]);
    }

    private static int RawGet(LuaCall call) =>
        call.Return(call.GetTable(0).TryGetValue(call.GetAny(1), out var value) ? value : LuaValue.Nil);

    private static int RawSet(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        call.SetField(table, call.GetAny(1), call.GetAny(2));
        return call.Return(call[0]);
    }

    private static int Select(LuaCall call)
    {
        if (call[0].TryRead<string>(out var text) && text.StartsWith('#'))
        {
            return call.Return(call.Count - 1);
        }

        var index = call.GetWrappedInt32(0);
        var first = index < 0 ? call.Count + index : index;
        return first >= 1
            ? call.Return(call.Arguments[Math.Min(first, call.Count)..])
            : throw call.ArgumentError(0, "index out of range");
    }

    // The function returns the source in pieces, and then nil or an empty string.
    private static int Load(LuaCall call)
    {
        var chunkName = call.GetString(1, "=(load)");
        var reader = call.GetFunction(0);
        var source = new StringBuilder();
        using var root = call.Context.Hold(source);
        try
        {
            while (call.Invoke(reader) is [{ Type: not LuaValueType.Nil } piece, ..] && piece != "")
            {
                var text = LuaConvert.AsString(piece) ?? throw call.Error("reader function must return a string");
                call.Append(source, text);
            }
        }
        catch (LuaError e)
        {
            call.Context.Charge(StepsPerError);
            return call.Return(LuaValue.Nil, e.ErrorObject);
        }

        return Compile(call, call.CreateString(source), chunkName);
    }

    private static int Compile(LuaCall call, string source, string chunkName)
    {
        var context = call.Context;
        if (LuaCompiler.CheckSize(context.Transaction, source.Length, LuaCompiler.EstimateMemory(source)) is { } error)
        {
            return call.Return(LuaValue.Nil, error);
        }

        LuaCompiler.Charge(context.Transaction, source.Length);
        context.Charge(0);
        context.DeclareString(source.Length);
        chunkName = chunkName[..Math.Min(chunkName.Length, MaxChunkNameLength)];
        try
        {
            var code = LuaCompiler.Compile(source, chunkName, context.Transaction, context.Memory);
            context.Charge(0); // Another thread may have allocated the code.
            return call.Return(new LuaClosure(call.State, code, context.Globals));
        }
        catch (LuaCompileException e)
        {
            return call.Return(LuaValue.Nil, CompileError.Format(e, chunkName));
        }
    }

    private static int ProtectedCall(LuaCall call)
    {
        if (TryInvoke(call, call.GetAny(0), call.Arguments[1..], out var error) is { } results)
        {
            return call.Return([true, .. results]);
        }

        if (!error.TryRead<LuaTable>(out var table))
        {
            return call.Return(false, error);
        }

        // Redis reduces the error table of a failed redis.call to its message, and adds that field to any other table.
        var message = table["err"];
        return LuaConvert.AsString(message) is null ? call.Return(false, error, message) : call.Return(false, message);
    }

    private static int CallWithErrorHandler(LuaCall call)
    {
        var handler = call.GetAny(1);
        if (TryInvoke(call, call[0], [], out var error) is { } results)
        {
            return call.Return([true, .. results]);
        }

        // The handler also handles its own errors.
        for (var attempt = 0; attempt < MaxHandlerAttempts && handler.Type == LuaValueType.Function; attempt++)
        {
            if (TryInvoke(call, handler, [error], out error) is { } handled)
            {
                return call.Return(false, handled.FirstOrDefault());
            }
        }

        return call.Return(false, "error in error handling");
    }

    // Returns null if the function has raised an error.
    private static LuaValue[]? TryInvoke(
        LuaCall call, LuaValue function, ReadOnlySpan<LuaValue> arguments, out LuaValue error)
    {
        try
        {
            error = LuaValue.Nil;
            return call.Invoke(function, arguments);
        }
        catch (LuaError e)
        {
            call.Context.Charge(StepsPerError);
            error = e.ErrorObject;
            return null;
        }
    }

    private static int ToNumber(LuaCall call)
    {
        var radix = call.GetWrappedInt32(1, 10);
        if (radix == 10)
        {
            call.GetAny(0);
            return call.Return(call.AsNumber(0) ?? LuaValue.Nil);
        }

        var text = call.ChargeScan(call.GetString(0));
        return radix is >= 2 and <= 36
            ? call.Return(ParseUnsigned(text, radix) ?? LuaValue.Nil)
            : throw call.ArgumentError(1, "base out of range");
    }

    /// <summary>
    /// Parses as C's <c>strtoul</c> does: overflow saturates, and a negative number wraps around at 64 bits. Returns
    /// null for invalid text.
    /// </summary>
    private static double? ParseUnsigned(string input, int radix)
    {
        var text = LuaConvert.TrimNumber(input);
        var isNegative = text.StartsWith('-');
        if (text is ['-' or '+', ..])
        {
            text = text[1..];
        }

        if (radix == 16 && text is ['0', 'x' or 'X', ..])
        {
            text = text[2..];
        }

        if (text.Length == 0)
        {
            return null;
        }

        UInt128 magnitude = 0;
        foreach (var c in text)
        {
            var digit = Digits.AsSpan(0, radix).IndexOf(char.ToLowerInvariant(c));
            if (digit < 0)
            {
                return null;
            }

            magnitude = UInt128.Min((magnitude * (uint)radix) + (uint)digit, UInt128.One << 64);
        }

        if (magnitude > ulong.MaxValue)
        {
            return ulong.MaxValue;
        }

        return isNegative ? 0UL - (ulong)magnitude : (ulong)magnitude;
    }

    private static int Unpack(LuaCall call)
    {
        var table = call.GetTable(0);
        long first = call.GetWrappedInt32(1, 1);
        long last = call.GetWrappedInt32(2, LuaOperators.GetLength(table));
        var count = Math.Max(last - first + 1, 0);
        call.ThrowIf(count + call.Count - 1 > MaxResults, "too many results to unpack");
        var items = new LuaValue[count];
        for (var i = 0; i < items.Length; i++)
        {
            call.Context.ChargeNanoseconds(NanosecondsPerLookup);
            items[i] = table[first + i];
        }

        return call.Return(items);
    }
}
