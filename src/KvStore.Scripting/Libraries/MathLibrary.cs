using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Lua's <c>math</c> library. <c>math.random</c> is deterministic only if the script has called <c>math.randomseed</c>.
/// </summary>
internal static class MathLibrary
{
    private const double RadiansPerDegree = Math.PI / 180;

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
            ("ldexp", static call => call.Return(Math.ScaleB(call.GetNumber(0), unchecked((int)call.GetInt64(1))))),
            ("log", Unary(Math.Log)),
            ("log10", Unary(Math.Log10)),
            ("max", static call => SelectExtreme(call, static (number, best) => number > best)),
            ("min", static call => SelectExtreme(call, static (number, best) => number < best)),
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

    private static HostFunction Binary(Func<double, double, double> function) =>
        call => call.Return(function(call.GetNumber(0), call.GetNumber(1)));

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
    private static int SelectExtreme(LuaCall call, Func<double, double, bool> isBetter)
    {
        var best = call.GetNumber(0);
        for (var i = 1; i < call.Count; i++)
        {
            var number = call.GetNumber(i);
            if (isBetter(number, best))
            {
                best = number;
            }
        }

        return call.Return(best);
    }

    private static int SetRandomSeed(LuaCall call)
    {
        call.Context.Random = new Random((int)(long)call.GetNumber(0));
        return call.Return();
    }

    private static int NextRandom(LuaCall call)
    {
        var random = call.Context.Random ?? Random.Shared;
        if (call.Count == 0)
        {
            return call.Return(random.NextDouble());
        }

        var min = call.Count == 1 ? 1 : (long)call.GetNumber(0);
        var max = (long)call.GetNumber(call.Count == 1 ? 0 : 1);
        if (min > max)
        {
            throw call.Error($"bad argument #{call.Count} to 'random' (interval is empty)");
        }

        var exclusiveMax = max == long.MaxValue ? max : max + 1;
        return call.Return(random.NextInt64(min, exclusiveMax));
    }
}
