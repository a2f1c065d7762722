using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>The conversions between strings, numbers and integers of Lua 5.1.</summary>
internal static class LuaConvert
{
    // Lua formats numbers with "%.14g".
    private const int SignificantDigits = 14;

    /// <summary>Returns what Lua's <c>type</c> does.</summary>
    public static string GetTypeName(LuaValue value) =>
        value.Type == LuaValueType.LightUserData ? "userdata" : value.TypeToString();

    /// <summary>Reads a value whose type is number. Unlike <c>TryRead</c>, this rejects numeric strings.</summary>
    public static bool IsNumber(LuaValue value, out double number) => value.TryReadNumber(out number);

    /// <summary>Returns a string as it is, a number formatted as a string, and null for any other type.</summary>
    public static string? AsString(LuaValue value) => value.Type switch
    {
        LuaValueType.String => value.Read<string>(),
        LuaValueType.Number => NumberFormat.General(value.Read<double>(), SignificantDigits),
        _ => null,
    };

    /// <summary>Returns a number as it is, a numeric string parsed, and null for anything else.</summary>
    public static double? AsNumber(LuaValue value) => value.Type switch
    {
        LuaValueType.Number => value.Read<double>(),
        LuaValueType.String => ParseNumber(value.Read<string>()),
        _ => null,
    };

    /// <summary>
    /// Truncates toward zero. NaN and out-of-range values become <see cref="long.MinValue"/>, as with a C cast on x64.
    /// </summary>
    public static long ToInt64(double number) =>
        number is >= long.MinValue and < long.MaxValue ? (long)number : long.MinValue;

    /// <summary>Truncates toward zero, as a C cast to an unsigned type does on x64. A negative number wraps.</summary>
    public static ulong ToUInt64(double number) =>
        number >= long.MaxValue ? (number < ulong.MaxValue ? (ulong)number : 0) : (ulong)ToInt64(number);

    /// <summary>Returns a string as C reads a number from it: up to its first NUL, without outer white space.</summary>
    public static ReadOnlySpan<char> TrimNumber(string text) =>
        (text.IndexOf('\0') is >= 0 and var end ? text.AsSpan(0, end) : text).Trim(" \t\n\r\f\v");

    private static double? ParseHexadecimal(ReadOnlySpan<char> digits)
    {
        var bytes = new byte[digits.Length];
        Encoding.Latin1.GetBytes(digits, bytes);
        return Score.TryParseHexadecimal(bytes, out var value) ? value : null;
    }

    // Accepts what C's strtod does.
    private static double? ParseNumber(string input)
    {
        var text = TrimNumber(input);
        var magnitude = (text is ['+' or '-', ..] ? text[1..] : text) switch
        {
            ['0', 'x' or 'X', .. var digits] => ParseHexadecimal(digits),
            [(>= '0' and <= '9') or '.', ..] and var digits =>
                double.TryParse(digits, NumberStyles.Float, CultureInfo.InvariantCulture, out var value) ? value : null,
            var word when Ascii.EqualsIgnoreCase(word, "inf") || Ascii.EqualsIgnoreCase(word, "infinity") =>
                double.PositiveInfinity,
            var word when Ascii.EqualsIgnoreCase(word, "nan") => double.NaN,
            _ => (double?)null,
        };
        return magnitude is null ? null : Math.CopySign(magnitude.Value, text[0] == '-' ? -1 : 1);
    }
}
