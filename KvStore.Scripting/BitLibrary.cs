using System.Numerics;
using Lua;

namespace KvStore.Scripting;

/// <summary>The library <c>bit</c>: numbers as 32 bits with a sign.</summary>
internal static class BitLibrary
{
    public static readonly (LuaValue Name, LuaValue Value)[] Members =
    [
        .. new (string Name, Func<LuaCall, int> Body)[]
        {
            ("tobit", static call => Bits(call, 0)), ("bnot", static call => ~Bits(call, 0)),
            ("band", static call => Combine(call, static (a, b) => a & b)),
            ("bor", static call => Combine(call, static (a, b) => a | b)),
            ("bxor", static call => Combine(call, static (a, b) => a ^ b)),
            ("lshift", static call => Bits(call, 0) << Bits(call, 1)),
            ("rshift", static call => Bits(call, 0) >>> Bits(call, 1)),
            ("arshift", static call => Bits(call, 0) >> Bits(call, 1)),
            ("rol", static call => (int)BitOperations.RotateLeft((uint)Bits(call, 0), Bits(call, 1))),
            ("ror", static call => (int)BitOperations.RotateRight((uint)Bits(call, 0), Bits(call, 1))),
            ("bswap", static call => BinaryPrimitives.ReverseEndianness(Bits(call, 0))),
        }.Select(member =>
            ((LuaValue)member.Name,
                (LuaValue)LuaCall.CreateFunction(member.Name, call => call.Return(member.Body(call))))),
        ("tohex", LuaCall.CreateFunction("tohex", ToHex)),
    ];

    // The sum has no room for a fraction, so its lowest bits are the whole number's.
    private static int Bits(LuaCall call, int index) =>
        unchecked((int)BitConverter.DoubleToInt64Bits(call.GetNumber(index) + (3L << 51)));

    private static int Combine(LuaCall call, Func<int, int, int> combine) =>
        Enumerable.Range(1, Math.Max(call.Count - 1, 0))
            .Aggregate(Bits(call, 0), (bits, i) => combine(bits, Bits(call, i)));

    // Below zero digits there are capitals.
    private static int ToHex(LuaCall call)
    {
        var digits = Math.Clamp(call.Count > 1 ? Bits(call, 1) : 8, -8, 8);
        var text = Bits(call, 0).ToString(digits < 0 ? "X8" : "x8", CultureInfo.InvariantCulture);
        return call.Return(text[^Math.Abs(digits)..]);
    }
}
