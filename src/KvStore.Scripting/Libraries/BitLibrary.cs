using System.Numerics;
using Lua;

namespace KvStore.Scripting;

/// <summary>The <c>bit</c> library (Lua BitOp), which treats numbers as signed 32-bit integers.</summary>
internal static class BitLibrary
{
    private const int HexDigits = 8;

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaFactory.CreateFunctions(
        ("tobit", static call => call.Return(GetBits(call, 0))),
        ("bnot", static call => call.Return(~GetBits(call, 0))),
        ("band", static call => Fold(call, static (a, b) => a & b)),
        ("bor", static call => Fold(call, static (a, b) => a | b)),
        ("bxor", static call => Fold(call, static (a, b) => a ^ b)),
        ("lshift", static call => call.Return(GetBits(call, 0) << GetBits(call, 1))),
        ("rshift", static call => call.Return(GetBits(call, 0) >>> GetBits(call, 1))),
        ("arshift", static call => call.Return(GetBits(call, 0) >> GetBits(call, 1))),
        ("rol", static call => call.Return((int)BitOperations.RotateLeft((uint)GetBits(call, 0), GetBits(call, 1)))),
        ("ror", static call => call.Return((int)BitOperations.RotateRight((uint)GetBits(call, 0), GetBits(call, 1)))),
        ("bswap", static call => call.Return(BinaryPrimitives.ReverseEndianness(GetBits(call, 0)))),
        ("tohex", ToHex));

    // Adding 2^52 + 2^51 rounds away the fractional part and leaves the integer in the low bits of the mantissa.
    private static int GetBits(LuaCall call, int index) =>
        unchecked((int)BitConverter.DoubleToInt64Bits(call.GetNumber(index) + (3L << 51)));

    private static int Fold(LuaCall call, Func<int, int, int> operation)
    {
        var bits = GetBits(call, 0);
        for (var i = 1; i < call.Count; i++)
        {
            bits = operation(bits, GetBits(call, i));
        }

        return call.Return(bits);
    }

    // A negative digit count selects uppercase.
    private static int ToHex(LuaCall call)
    {
        var digits = Math.Clamp(call.Count > 1 ? GetBits(call, 1) : HexDigits, -HexDigits, HexDigits);
        var text = GetBits(call, 0).ToString(digits < 0 ? "X8" : "x8", CultureInfo.InvariantCulture);
        return call.Return(text[^Math.Abs(digits)..]);
    }
}
