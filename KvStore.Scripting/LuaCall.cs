using Lua;

namespace KvStore.Scripting;

/// <summary>A function that scripts call.</summary>
/// <returns>How many values it returns, which <see cref="LuaCall.Return"/> says.</returns>
internal delegate int HostFunction(LuaCall call);

/// <summary>
/// What a script gives to a function. A Lua string is bytes, and is kept as text with one character for each of them.
/// </summary>
internal readonly struct LuaCall(LuaFunctionExecutionContext context)
{
    private const int MaxCallDepth = 200; // These calls nest on the thread's stack, whose end is the process's.

    public LuaState State => context.State;

    /// <summary>The run of the script that calls.</summary>
    public ScriptContext ScriptRun => ScriptContext.Of(context.State);

    public int Count => context.ArgumentCount;

    /// <summary>An argument; nil when there is none.</summary>
    public LuaValue this[int index] => index < Count ? context.Arguments[index] : LuaValue.Nil;

    public ReadOnlySpan<LuaValue> Arguments => context.Arguments;

    /// <summary>Makes a function that scripts can call.</summary>
    public static LuaFunction CreateFunction(string name, HostFunction body) =>
        new(name, (context, _) => new(body(new LuaCall(context))));

    /// <summary>Makes several of them.</summary>
    public static (LuaValue Name, LuaValue Value)[] CreateFunctions(
        params (string Name, HostFunction Body)[] functions) =>
        Array.ConvertAll(
            functions, function => ((LuaValue)function.Name, (LuaValue)CreateFunction(function.Name, function.Body)));

    /// <summary>Makes a library out of functions and values, which no script can change.</summary>
    public static LuaTable CreateLibrary((LuaValue Name, LuaValue Value)[] members) =>
        new() { Metatable = ReadOnlyTable.MetatableFor(CreateTable(members)) };

    /// <summary>Makes a table out of its keys and values.</summary>
    public static LuaTable CreateTable(IEnumerable<(LuaValue Key, LuaValue Value)> pairs)
    {
        var table = new LuaTable(0, 0);
        foreach (var (key, value) in pairs)
        {
            table[key] = value;
        }

        return table;
    }

    public int Return(params ReadOnlySpan<LuaValue> values) => context.Return(values);

    /// <summary>Returns text that it has made.</summary>
    public int ReturnText(string text)
    {
        CheckLength(text.Length);
        return context.Return(text);
    }

    /// <summary>Asked while text grows, part by part.</summary>
    public void CheckGrowing(long length)
    {
        if (length > ScriptEngine.MaxStringBytes)
        {
            throw Error("resulting string too large");
        }
    }

    /// <summary>Asked once before long text is made, or after: it counts as time.</summary>
    public void CheckLength(long length)
    {
        CheckGrowing(length);
        if (length > 1_000)
        {
            ScriptRun.Charge(length / 1_000);
        }
    }

    /// <summary>Calls a function of the script.</summary>
    public LuaValue[] Invoke(LuaValue function, params ReadOnlySpan<LuaValue> arguments)
    {
        var run = ScriptRun;
        if (++run.CallDepth > MaxCallDepth)
        {
            throw Error("stack overflow");
        }

        try
        {
            return Now(State.CallAsync(function, arguments));
        }
        finally
        {
            run.CallDepth--;
        }
    }

    /// <summary>The result of what Lua can wait for: nothing that scripts have does.</summary>
    public static T Now<T>(ValueTask<T> done) => done.IsCompleted ? done.Result : throw new UnreachableException();

    /// <summary>An argument that is text, or a number.</summary>
    public string GetString(int index) => TextOf(this[index]) ?? throw BadArgument(index, "string");

    public string GetString(int index, string fallback) =>
        this[index].Type == LuaValueType.Nil ? fallback : GetString(index);

    public double GetNumber(int index) => NumberOf(this[index]) ?? throw BadArgument(index, "number");

    /// <summary>A number without its fraction, or the nearest that there is.</summary>
    public int GetInt32(int index) => (int)Math.Clamp(NumberFormat.Whole(GetNumber(index)), int.MinValue, int.MaxValue);

    public int GetInt32(int index, int fallback) => this[index].Type == LuaValueType.Nil ? fallback : GetInt32(index);

    /// <summary>A place in a table: the lower half of a whole number, as in Lua.</summary>
    public int Place(int index, int fallback) =>
        this[index].Type == LuaValueType.Nil ? fallback : unchecked((int)NumberFormat.Whole(GetNumber(index)));

    public LuaTable GetTable(int index) =>
        this[index].TryRead<LuaTable>(out var table) ? table : throw BadArgument(index, "table");

    /// <summary>A table that is about to be changed.</summary>
    public LuaTable OwnTable(int index) =>
        GetTable(index) is var table && !ReadOnlyTable.IsOne(table) ? table : throw Error(ReadOnlyTable.Refusal);

    /// <summary>The same call, if it has so many arguments: some functions take nil for one, but not none.</summary>
    public LuaCall WithAtLeast(int count) => Count >= count ? this
        : throw Error($"bad argument #{count} to '{State.GetCurrentFrame().Function.Name}' (value expected)");

    public LuaRuntimeException BadArgument(int index, string expected)
    {
        var found = index < Count ? this[index].TypeToString() : "no value";
        return Error(
            $"bad argument #{index + 1} to '{State.GetCurrentFrame().Function.Name}' ({expected} expected, got {found})");
    }

    public LuaRuntimeException Error(string text) => new(State, text);

    /// <summary>Reads a number, and no text that looks like one.</summary>
    public static bool IsNumber(LuaValue value, out double number) =>
        value.TryRead(out number) && value.Type == LuaValueType.Number;

    /// <summary>Text, or a number as text; null for anything else.</summary>
    public static string? TextOf(LuaValue value) => value.Type switch
    {
        LuaValueType.String => value.Read<string>(),
        LuaValueType.Number => NumberFormat.General(value.Read<double>(), 14),
        _ => null,
    };

    /// <summary>A number, or text that is one; null for anything else.</summary>
    public static double? NumberOf(LuaValue value) => value.Type switch
    {
        LuaValueType.Number => value.Read<double>(),
        LuaValueType.String => Parse(value.Read<string>().Trim(' ', '\t', '\n', '\r', '\f', '\v')),
        _ => null,
    };

    private static double? Parse(string text)
    {
        var isHex = text.StartsWith("0x", StringComparison.OrdinalIgnoreCase);
        if (isHex)
        {
            return ulong.TryParse(
                text.AsSpan(2), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var hex) ? hex : null;
        }

        return text.TrimStart('+', '-').ToLowerInvariant() switch
        {
            "inf" or "infinity" => text[0] == '-' ? double.NegativeInfinity : double.PositiveInfinity,
            "nan" => Math.CopySign(double.NaN, text[0] == '-' ? -1 : 1), // Its text shows the sign.
            [(>= '0' and <= '9') or '.', ..] =>
                double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var number) ? number : null,
            _ => null,
        };
    }
}
