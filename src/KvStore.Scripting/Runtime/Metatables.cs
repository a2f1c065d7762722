using Lua;

namespace KvStore.Scripting;

/// <summary>Metatables and their events, as in section 2.8 of the Lua 5.1 Reference Manual.</summary>
/// <remarks>
/// Lua-CSharp chooses metamethods by other rules, and misplaces the frame of one that has varargs. So it never sees a
/// script's metatable. It sees an <em>adapter</em>, which has the real one as its only item, and handles every event
/// with a function of this class. A table without a metatable costs nothing extra.
/// </remarks>
internal static class Metatables
{
    private const int MaxChainLength = 100;

    private static readonly (LuaValue Event, LuaValue Handler)[] ArithmeticHandlers =
    [
        CreateArithmetic("__add", static (a, b) => a + b),
        CreateArithmetic("__sub", static (a, b) => a - b),
        CreateArithmetic("__mul", static (a, b) => a * b),
        CreateArithmetic("__div", static (a, b) => a / b),
        CreateArithmetic("__pow", Math.Pow),
        CreateArithmetic("__unm", static (a, _) => -a),
    ];

    // A script can have a metatable for each of its objects, so all adapters share this table's fields.
    private static readonly LuaTable Handlers = LuaFactory.CreateTable(
    [
        .. ArithmeticHandlers,
        CreateComparison("__eq", static (call, left, right) => Compare(call, "__eq", left, right) ?? false),
        CreateComparison("__lt", IsLess),
        CreateComparison("__le", IsLessOrEqual),
        Create("__index", IndexMissingKey),
        Create("__newindex", Assign),
        Create("__call", Call),
    ]);

    /// <summary>Returns the metatable of a value, or null if it is not a table or has none.</summary>
    public static LuaTable? Get(LuaValue value) =>
        value.TryReadTable(out var table) && table.Metatable is { } metatable ? Unwrap(metatable) : null;

    /// <summary>Sets or removes the metatable of a script's table.</summary>
    public static void Set(LuaTable table, LuaTable? metatable)
    {
        table.Metatable = metatable is null ? null : new LuaTable(2, 0) { [1] = metatable }; // Less would become 8.
        if (table.Metatable is { } adapter)
        {
            LuaInternals.ShareFields(Handlers, adapter);
        }
    }

    /// <summary>Creates the metatable of all strings. It converts those that the interpreter cannot.</summary>
    public static LuaTable CreateForStrings(LuaTable methods) =>
        LuaFactory.CreateTable([.. ArithmeticHandlers, ("__index", methods)]);

    /// <summary>Returns a field of a value's metatable, or null if it does not have it.</summary>
    public static LuaValue? Find(LuaValue value, string name) =>
        Get(value) is { } metatable && metatable.TryGetValue(name, out var found) ? found : (LuaValue?)null;

    /// <summary>Implements <c>value[key]</c>.</summary>
    public static LuaValue Index(LuaCall call, LuaValue value, LuaValue key)
    {
        for (var depth = 0; depth < MaxChainLength; depth++)
        {
            if (value.Type == LuaValueType.String)
            {
                value = call.State.Environment["string"];
            }

            if (!value.TryRead<LuaTable>(out var table))
            {
                throw call.TypeError("index", value, operand: null);
            }

            if (table.TryGetValue(key, out var found) || Find(value, "__index") is not { } handler)
            {
                return found;
            }

            if (handler.Type == LuaValueType.Function)
            {
                return call.Invoke(handler, value, key).FirstOrDefault();
            }

            ChargeStep(call, key);
            value = handler;
        }

        throw call.OperatorError("loop in gettable");
    }

    /// <summary>Implements <c>left &lt; right</c> for anything but two numbers or two strings.</summary>
    public static bool IsLess(LuaCall call, LuaValue left, LuaValue right) =>
        Compare(call, "__lt", left, right) ?? throw call.OperatorError(LuaError.DescribeOrderError(left, right));

    /// <summary>Applies an arithmetic operator to the call's two arguments, which need not be numbers.</summary>
    public static LuaValue Calculate(LuaCall call, string name, Func<double, double, double> operation)
    {
        var left = call.AsNumber(0);
        if (left is not null && call.AsNumber(1) is { } right)
        {
            return operation(left.Value, right);
        }

        var culprit = left is null ? 0 : 1;
        var metamethod = Find(call[0], name) ?? Find(call[1], name)
            ?? throw call.TypeError("perform arithmetic on", call[culprit], culprit);
        return call.Invoke(metamethod, call[0], call[1]).FirstOrDefault();
    }

    // The metatables of the libraries have no items, and need no adapter.
    private static LuaTable Unwrap(LuaTable metatable) =>
        metatable.GetArraySpan() is { IsEmpty: false } items && items[0].TryReadTable(out var real) ? real : metatable;

    // Each step hashes the key again.
    private static void ChargeStep(LuaCall call, LuaValue key)
    {
        if (key.TryRead<string>(out var text) && text.Length > LuaCall.StringBytesPerStep)
        {
            call.ChargeScan(text);
        }
    }

    private static (LuaValue, LuaValue) Create(string name, HostFunction handler) =>
        (name, new OperatorFunction(name, handler));

    private static (LuaValue, LuaValue) CreateArithmetic(string name, Func<double, double, double> operation) =>
        Create(name, call => call.Return(Calculate(call, name, operation)));

    private static (LuaValue, LuaValue) CreateComparison(string name, Func<LuaCall, LuaValue, LuaValue, bool> test) =>
        (name, new OperatorFunction(name, call => call.Return(test(call, call[0], call[1]))).WrapComparison());

    private static bool IsLessOrEqual(LuaCall call, LuaValue left, LuaValue right) =>
        Compare(call, "__le", left, right) ?? !Compare(call, "__lt", right, left)
            ?? throw call.OperatorError(LuaError.DescribeOrderError(left, right));

    // Returns null unless both operands have the same metamethod.
    private static bool? Compare(LuaCall call, string name, LuaValue left, LuaValue right) =>
        Find(left, name) is { } metamethod && metamethod == Find(right, name)
            ? call.Invoke(metamethod, left, right).FirstOrDefault().ToBoolean()
            : null;

    // The interpreter has searched the table itself. Most keys are methods, which the next table has.
    private static int IndexMissingKey(LuaCall call)
    {
        var arguments = call.Arguments;
        return Get(arguments[0]) is { } metatable
            && metatable.TryGetValue("__index", out var handler)
            && handler.TryReadTable(out var parent)
            && parent.TryGetValue(arguments[1], out var found)
                ? call.Return(found)
                : call.Return(Index(call, arguments[0], arguments[1]));
    }

    private static int Assign(LuaCall call)
    {
        var target = call[0];
        var key = call[1];
        for (var depth = 0; depth < MaxChainLength; depth++)
        {
            if (!target.TryRead<LuaTable>(out var table))
            {
                throw call.TypeError("index", target, operand: null);
            }

            if (table.TryGetValue(key, out _) || Find(target, "__newindex") is not { } handler)
            {
                table.Store(key, call[2]);
                return call.Return();
            }

            if (handler.Type == LuaValueType.Function)
            {
                call.Invoke(handler, target, key, call[2]);
                return call.Return();
            }

            ChargeStep(call, key);
            target = handler;
        }

        throw call.OperatorError("loop in settable");
    }

    private static int Call(LuaCall call) => Find(call[0], "__call") is { Type: LuaValueType.Function } metamethod
        ? call.Return(call.Invoke(metamethod, call.Arguments))
        : throw call.TypeError("call", call[0], CallSite.Callee);
}
