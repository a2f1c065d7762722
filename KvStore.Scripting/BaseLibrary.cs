using Lua;
using Lua.Runtime;
using Lua.Standard;

namespace KvStore.Scripting;

/// <summary>What scripts find without naming a library.</summary>
internal static class BaseLibrary
{
    /// <summary>How many values a function returns at most.</summary>
    public const int ResultsMax = 7_999;

    // What the library has serves for these.
    private static readonly string[] Taken = ["next", "rawequal", "type"];

    private static readonly LuaFunction Next =
        BasicLibrary.Instance.Functions.Single(static function => function.Name == "next");

    private static readonly LuaFunction NextItem = LuaCall.CreateFunction("ipairs", static call =>
        call.GetTable(0).TryGetValue(call.GetNumber(1) + 1, out var item)
            ? call.Return(call.GetNumber(1) + 1, item)
            : call.Return(LuaValue.Nil));

    private static readonly LuaTable Redis = LuaCall.CreateLibrary(RedisLibrary.Members);

    /// <summary>Everything that scripts see, but for what is each one's own.</summary>
    public static readonly LuaTable Globals = MakeGlobals();

    /// <summary>What an error was raised with: text that names the line, or anything else.</summary>
    public static LuaValue ErrorOf(LuaRuntimeException e)
    {
        const string Mark = "Lua-CSharp: ";
        return e.InnerException is { } inner ? inner.Message
            : e.ErrorObject.Type != LuaValueType.String ? e.ErrorObject
            : e.Message.StartsWith(Mark, StringComparison.Ordinal) ? e.Message[Mark.Length..]
            : e.Message;
    }

    private static LuaTable MakeGlobals()
    {
        var globals = LuaCall.CreateTable(
        [
            .. BasicLibrary.Instance.Functions.Where(function => Taken.Contains(function.Name))
                .Select(function => ((LuaValue)function.Name, (LuaValue)function)),
            .. LuaCall.CreateFunctions(
                ("assert", Assert),
                ("collectgarbage", static call => call.Return(0)),
                ("error", RaiseError),
                ("getmetatable", GetMetatable),
                ("load", Load),
                ("loadstring", Load),
                ("pcall", static call => Try(call, handler: LuaValue.Nil, call.Arguments[Math.Min(call.Count, 1)..])),
                ("ipairs", static call => call.Return(NextItem, call.GetTable(0), 0)),
                ("pairs", static call => call.Return(Next, call.GetTable(0), LuaValue.Nil)),
                ("rawget", RawGet),
                ("rawset", RawSet),
                ("select", Select),
                ("setmetatable", SetMetatable),
                ("tonumber", ToNumber),
                ("tostring", static call => call.ReturnText(Describe(call, call.WithAtLeast(1)[0]))),
                ("unpack", Unpack),
                ("xpcall", static call => Try(call.WithAtLeast(2), call[1], []))),
            ("_VERSION", "Lua 5.1"),
            ("string", LuaCall.CreateLibrary(StringLibrary.Members)),
            ("table", LuaCall.CreateLibrary(TableLibrary.Members)),
            ("math", LuaCall.CreateLibrary(MathLibrary.Members)), ("bit", LuaCall.CreateLibrary(BitLibrary.Members)),
            ("cjson", LuaCall.CreateLibrary(JsonLibrary.Members)),
            ("cmsgpack", LuaCall.CreateLibrary(MessagePackLibrary.Members)),
            // As Valkey calls it.
            ("struct", LuaCall.CreateLibrary(StructLibrary.Members)), ("redis", Redis), ("server", Redis),
        ]);
        globals.Metatable = ReadOnlyTable.MetatableFor(LuaCall.CreateFunction("index", static call =>
            throw call.Error($"Script attempted to access nonexistent global variable '{call[1]}'")));
        return globals;
    }

    // What a value is called in text.
    private static string Describe(LuaCall call, LuaValue value)
    {
        if (value.TryRead<LuaTable>(out var table)
            && table.Metatable?["__tostring"] is { Type: not LuaValueType.Nil } describe)
        {
            return call.Invoke(describe, value) is [{ Type: LuaValueType.String } text, ..] ? text.Read<string>()
                : throw call.Error("'tostring' must return a string to 'print'");
        }

        return value == JsonLibrary.Null ? "userdata: (nil)" : LuaCall.TextOf(value) ?? value.ToString();
    }

    private static int Assert(LuaCall call) =>
        call.WithAtLeast(1)[0].ToBoolean()
            ? call.Return(call.Arguments)
            : throw call.Error(call.GetString(1, "assertion failed!"));

    private static int RaiseError(LuaCall call) =>
        throw new LuaRuntimeException(call.State, call[0], call.GetInt32(1, 1));

    private static int GetMetatable(LuaCall call) => call.Return(
        !call.WithAtLeast(1)[0].TryRead<LuaTable>(out var table) || table.Metatable is not { } metatable ? LuaValue.Nil
        : metatable.TryGetValue("__metatable", out var shown) ? shown
        : metatable);

    private static int SetMetatable(LuaCall call)
    {
        var table = call.OwnTable(0);
        var metatable = call.WithAtLeast(2)[1].Type == LuaValueType.Nil ? null : call.GetTable(1);
        var isProtected = table.Metatable?["__metatable"] is { Type: not LuaValueType.Nil };
        table.Metatable = isProtected ? throw call.Error("cannot change a protected metatable") : metatable;
        return call.Return(call[0]);
    }

    private static int RawGet(LuaCall call) =>
        call.Return(call.GetTable(0).TryGetValue(call.WithAtLeast(2)[1], out var value) ? value : LuaValue.Nil);

    private static int RawSet(LuaCall call)
    {
        call.OwnTable(0)[call[1]] = call.WithAtLeast(3)[2];
        return call.Return(call[0]);
    }

    private static int Select(LuaCall call)
    {
        if (LuaCall.TextOf(call[0]) == "#")
        {
            return call.Return(call.Count - 1);
        }

        var first = call.GetInt32(0) is < 0 and var fromEnd ? call.Count + fromEnd : call.GetInt32(0);
        return first < 1 ? throw call.Error("bad argument #1 to 'select' (index out of range)")
            : call.Return(call.Arguments[Math.Min(first, call.Count)..]);
    }

    private static int Load(LuaCall call)
    {
        var source = call.GetString(0);
        call.ScriptRun.Charge(source.Length / Script.SourceBytesPerStep);
        try
        {
            return call.Return(new LuaClosure(call.State, Script.Compile(source), call.ScriptRun.Globals));
        }
        catch (LuaCompileException e)
        {
            return call.Return(LuaValue.Nil, Script.Describe(e));
        }
    }

    private static int Try(LuaCall call, LuaValue handler, ReadOnlySpan<LuaValue> arguments)
    {
        try
        {
            return call.Return([true, .. call.Invoke(call[0], arguments)]);
        }
        catch (LuaRuntimeException e)
        {
            var error = ErrorOf(e);
            return call.Return(
                handler.Type != LuaValueType.Nil ? [false, .. call.Invoke(handler, error)]
                : [
                    false,
                    error.TryRead<LuaTable>(out var table) && table["err"].TryRead<string>(out var text) ? text : error
                ]);
        }
    }

    private static int ToNumber(LuaCall call)
    {
        if (call.WithAtLeast(1).GetInt32(1, 10) is var radix && radix == 10)
        {
            return call.Return(LuaCall.NumberOf(call[0]) is { } number ? number : LuaValue.Nil);
        }

        if (radix is < 2 or > 36)
        {
            throw call.Error("bad argument #2 to 'tonumber' (base out of range)");
        }

        // As C's strtoul: the number is one of 64 bits without a sign.
        var text = call.GetString(0).Trim().ToLowerInvariant();
        var sum = 0.0;
        var isNegative = text.StartsWith('-');
        text = text is ['-' or '+', .. var unsigned] ? unsigned : text;
        text = radix == 16 && text is ['0', 'x', .. var digits] ? digits : text;
        foreach (var sign in text)
        {
            var digit = char.IsAsciiDigit(sign) ? sign - '0' : char.IsAsciiLetter(sign) ? sign - 'a' + 10 : radix;
            if (digit >= radix)
            {
                return call.Return(LuaValue.Nil);
            }

            sum = (sum * radix) + digit;
        }

        sum = sum >= ulong.MaxValue ? ulong.MaxValue : isNegative ? 0UL - (ulong)sum : sum;
        return call.Return(text.Length > 0 ? sum : LuaValue.Nil);
    }

    private static int Unpack(LuaCall call)
    {
        var table = call.GetTable(0);
        var first = call.Place(1, 1);
        var count = (long)call.Place(2, TableLibrary.LengthOf(table)) - first + 1;
        return count > ResultsMax ? throw call.Error("too many results to unpack")
            : call.Return([.. Enumerable.Range(0, (int)Math.Max(count, 0)).Select(i => table[(long)first + i])]);
    }
}
