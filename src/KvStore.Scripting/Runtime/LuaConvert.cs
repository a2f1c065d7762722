using Lua;

namespace KvStore.Scripting;

/// <summary>The conversions between strings, numbers and integers of Lua 5.1.</summary>
internal static class LuaConvert
{
    // Lua formats numbers with "%.14g".
    private const int SignificantDigits = 14;

    /// <summary>Reads a value whose type is number. Unlike <c>TryRead</c>, this rejects numeric strings.</summary>
    public static bool IsNumber(LuaValue value, out double number)
    {
        number = 0;
        return value.Type == LuaValueType.Number && value.TryRead(out number);
    }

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
        LuaValueType.String => ParseNumber(value.Read<string>().Trim(' ', '\t', '\n', '\r', '\f', '\v')),
        _ => null,
    };

    /// <summary>
    /// Truncates toward zero. NaN and out-of-range values become <see cref="long.MinValue"/>, as with a C cast on x64.
    /// </summary>
    public static long ToInt64(double number) =>
        number is >= long.MinValue and < long.MaxValue ? (long)number : long.MinValue;

    private static double? ParseNumber(string text)
    {
        var culture = CultureInfo.InvariantCulture;
        if (text.StartsWith("0x", StringComparison.OrdinalIgnoreCase))
        {
            return ulong.TryParse(text.AsSpan(2), NumberStyles.AllowHexSpecifier, culture, out var hex) ? hex : null;
        }

        return text.TrimStart('+', '-').ToLowerInvariant() switch
        {
            "inf" or "infinity" => text[0] == '-' ? double.NegativeInfinity : double.PositiveInfinity,
            "nan" => Math.CopySign(double.NaN, text[0] == '-' ? -1 : 1), // tostring prints the sign of a NaN.
            [(>= '0' and <= '9') or '.', ..] =>
                double.TryParse(text, NumberStyles.Float, culture, out var number) ? number : null,
            _ => null,
        };
    }
}
