using Lua;

namespace KvStore.Scripting;

/// <summary>Lua's <c>math</c>. A script that asks for a seed has the same chance each time.</summary>
internal static class MathLibrary
{
    public static readonly (LuaValue Name, LuaValue Value)[] Members =
    [
        ("pi", Math.PI), ("huge", double.PositiveInfinity),
        .. Of(
            ("abs", Math.Abs),
            ("acos", Math.Acos),
            ("asin", Math.Asin),
            ("atan", Math.Atan),
            ("ceil", Math.Ceiling),
            ("cos", Math.Cos),
            ("cosh", Math.Cosh),
            ("exp", Math.Exp),
            ("floor", Math.Floor),
            ("log", Math.Log),
            ("log10", Math.Log10),
            ("sin", Math.Sin),
            ("sinh", Math.Sinh),
            ("sqrt", Math.Sqrt),
            ("tan", Math.Tan),
            ("tanh", Math.Tanh)),
        .. LuaCall.CreateFunctions(
            ("deg", static call => call.Return(call.GetNumber(0) / (Math.PI / 180))),
            ("rad", static call => call.Return(call.GetNumber(0) * (Math.PI / 180))),
            ("frexp", static call =>
            {
                var number = call.GetNumber(0);
                var exponent = number == 0 || !double.IsFinite(number) ? 0 : Math.ILogB(number) + 1;
                return call.Return(Math.ScaleB(number, -exponent), exponent);
            }),
            ("ldexp",
                static call =>
                    call.Return(Math.ScaleB(call.GetNumber(0), unchecked((int)NumberFormat.Whole(call.GetNumber(1)))))),
            ("modf", static call =>
            {
                var number = call.GetNumber(0);
                var whole = Math.Truncate(call.GetNumber(0));
                return call.Return(whole, Math.CopySign(double.IsInfinity(number) ? 0 : number - whole, number));
            }),
            ("max", static call => Choose(call, static (number, best) => number > best)),
            ("min", static call => Choose(call, static (number, best) => number < best)),
            ("atan2", static call => call.Return(Math.Atan2(call.GetNumber(0), call.GetNumber(1)))),
            ("pow", static call => call.Return(Math.Pow(call.GetNumber(0), call.GetNumber(1)))),
            ("fmod", static call => call.Return(call.GetNumber(0) % call.GetNumber(1))),
            ("mod", static call => call.Return(call.GetNumber(0) % call.GetNumber(1))),
            ("random", Pick),
            ("randomseed", SetSeed)),
    ];

    private static (LuaValue Name, LuaValue Value)[] Of(
        params (string Name, Func<double, double> Compute)[] functions) =>
        LuaCall.CreateFunctions(Array.ConvertAll(
            functions, static one => (one.Name, (HostFunction)(call => call.Return(one.Compute(call.GetNumber(0)))))));

    // What is no number is neither more nor less.
    private static int Choose(LuaCall call, Func<double, double, bool> isBetter)
    {
        var best = call.GetNumber(0);
        for (var i = 1; i < call.Count; i++)
        {
            best = isBetter(call.GetNumber(i), best) ? call.GetNumber(i) : best;
        }

        return call.Return(best);
    }

    private static int SetSeed(LuaCall call)
    {
        call.ScriptRun.Random = new Random((int)(long)call.GetNumber(0));
        return call.Return();
    }

    private static int Pick(LuaCall call)
    {
        var random = call.ScriptRun.Random ?? Random.Shared;
        if (call.Count == 0)
        {
            return call.Return(random.NextDouble());
        }

        var (first, last) = call.Count == 1
            ? (1, (long)call.GetNumber(0))
            : ((long)call.GetNumber(0), (long)call.GetNumber(1));
        return first <= last ? call.Return(random.NextInt64(first, last == long.MaxValue ? last : last + 1))
            : throw call.Error($"bad argument #{call.Count} to 'random' (interval is empty)");
    }
}
