namespace KvStore.Scripting;

/// <summary>Formats numbers as C's <c>printf</c> does. Scripts and their clients depend on the exact text.</summary>
internal static class NumberFormat
{
    /// <summary>Formats as <c>%.{precision}g</c>: fixed or scientific notation, without trailing zeros.</summary>
    /// <param name="precision">The number of significant digits.</param>
    public static string General(double number, int precision)
    {
        if (IsShortInteger(number, precision))
        {
            return ((long)number).ToString(CultureInfo.InvariantCulture);
        }

        return double.IsFinite(number)
            ? number.ToString($"g{Math.Max(precision, 1)}", CultureInfo.InvariantCulture)
            : FormatNonFinite(number);
    }

    /// <summary>Formats a finite number as <c>%#.{precision}g</c>, which keeps the trailing zeros.</summary>
    public static string GeneralWithZeros(double number, int precision)
    {
        var scientific = Scientific(number, precision - 1);
        var exponent = int.Parse(scientific.Split('e')[1], CultureInfo.InvariantCulture);
        return exponent >= -4 && exponent < precision ? Fixed(number, precision - 1 - exponent) : scientific;
    }

    /// <summary>Formats a finite number as <c>%.{decimals}e</c>.</summary>
    public static string Scientific(double number, int decimals)
    {
        // .NET pads the exponent to three digits, and C to two.
        var text = number.ToString($"e{decimals}", CultureInfo.InvariantCulture);
        return text is [.., 'e', _, '0', _, _] ? text.Remove(text.Length - 3, 1) : text;
    }

    /// <summary>Formats a finite number as <c>%.{decimals}f</c>.</summary>
    public static string Fixed(double number, int decimals) =>
        number.ToString($"F{decimals}", CultureInfo.InvariantCulture);

    // Formatting an integer is faster and gives the same text, except that -0 would lose its sign.
    private static bool IsShortInteger(double number, int precision) =>
        number == Math.Truncate(number)
        && (number != 0 || double.IsPositive(number))
        && Math.Abs(number) < (precision >= 17 ? 1e17 : precision >= 14 ? 1e14 : 0);

    private static string FormatNonFinite(double number)
    {
        var name = double.IsNaN(number) ? "nan" : "inf";
        return double.IsNegative(number) ? $"-{name}" : name;
    }
}
