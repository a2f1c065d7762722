using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Lua's <c>math</c> library. <c>math.random</c> is deterministic only if the script has called <c>math.randomseed</c>.
/// </summary>
internal static class MathLibrary
{
    private const double RadiansPerDegree = Math.PI / 180;

    // Redis generates numbers as POSIX's lrand48 does, with a linear congruence of 48 bits.
    private const long RandomMultiplier = 0x5DEECE66D;
    private const long RandomIncrement = 0xB;
    private const long RandomMask = (1L << 48) - 1;
    private const long SeedLowBits = 0x330E;

    public static readonly (LuaValue Name, LuaValue Value)[] Members =
    [
        ("pi", Math.PI),
        ("huge", double.PositiveInfinity),
        .. LuaFactory.CreateFunctions(
            ("abs", Unary(Math.Abs)),
            ("acos", Unary(Math.Acos)),
            ("asin", Unary(Math.Asin)),
            ("atan", Unary(Math.Atan)),
            ("atan2", Binary(Math.Atan2)),
            ("ceil", Unary(Math.Ceiling)),
            ("cos", Unary(Math.Cos)),
            ("cosh", Unary(Math.Cosh)),
            ("deg", Unary(static radians => radians / RadiansPerDegree)),
            ("exp", Unary(Math.Exp)),
            ("floor", Unary(Math.Floor)),
            ("fmod", Binary(static (x, y) => x % y)),
            ("frexp", Frexp),
            ("ldexp", Binary(static (x, exponent) => Math.ScaleB(x, unchecked((int)LuaConvert.ToInt64(exponent))))),
            ("log", Unary(Math.Log)),
            ("log10", Unary(Math.Log10)),
            ("max", static call => SelectExtreme(call, static (best, number) => number > best ? number : best)),
            ("min", static call => SelectExtreme(call, static (best, number) => number < best ? number : best)),
            ("mod", Binary(static (x, y) => x % y)),
            ("modf", Modf),
            ("pow", Binary(Math.Pow)),
            ("rad", Unary(static degrees => degrees * RadiansPerDegree)),
            ("random", NextRandom),
            ("randomseed", SetRandomSeed),
            ("sin", Unary(Math.Sin)),
            ("sinh", Unary(Math.Sinh)),
            ("sqrt", Unary(Math.Sqrt)),
            ("tan", Unary(Math.Tan)),
            ("tanh", Unary(Math.Tanh))),
    ];

    private static HostFunction Unary(Func<double, double> function) =>
        call => call.Return(function(call.GetNumber(0)));

    // If both arguments are invalid, Redis reports the second.
    private static HostFunction Binary(Func<double, double, double> function) => call =>
    {
        var second = call.GetNumber(1);
        return call.Return(function(call.GetNumber(0), second));
    };

    private static int Frexp(LuaCall call)
    {
        var number = call.GetNumber(0);
        var exponent = number == 0 || !double.IsFinite(number) ? 0 : Math.ILogB(number) + 1;
        return call.Return(Math.ScaleB(number, -exponent), exponent);
    }

    private static int Modf(LuaCall call)
    {
        var number = call.GetNumber(0);
        var integerPart = Math.Truncate(number);
        var fractionalPart = double.IsInfinity(number) ? 0 : number - integerPart;
        return call.Return(integerPart, Math.CopySign(fractionalPart, number));
    }

    // Math.Max and Math.Min would propagate NaN. In Lua, NaN never wins a comparison.
    private static int SelectExtreme(LuaCall call, Func<double, double, double> choose)
    {
        var best = call.GetNumber(0);
        for (var i = 1; i < call.Count; i++)
        {
            best = choose(best, call.GetNumber(i));
        }

        return call.Return(best);
    }

    private static int SetRandomSeed(LuaCall call)
    {
        call.Context.RandomState = ((long)call.GetWrappedInt32(0) << 16) | SeedLowBits;
        return call.Return();
    }

    private static int NextRandom(LuaCall call)
    {
        var context = call.Context;
        var previous = context.RandomState ?? Random.Shared.NextInt64();
        var state = ((previous * RandomMultiplier) + RandomIncrement) & RandomMask;
        context.RandomState = state;
        var fraction = (double)((state >> 17) % int.MaxValue) / int.MaxValue;
        if (call.Count == 0)
        {
            return call.Return(fraction);
        }

        call.ThrowIf(call.Count > 2, "wrong number of arguments");
        var min = call.Count == 1 ? 1 : call.GetWrappedInt32(0);
        var max = call.GetWrappedInt32(call.Count - 1);
        call.CheckArgument(min <= max, call.Count - 1, "interval is empty");
        return call.Return(Math.Floor(fraction * unchecked(max - min + 1)) + min);
    }
}
