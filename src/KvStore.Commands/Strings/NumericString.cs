using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Arithmetic on numbers that are stored as text, for string counters and hash fields.</summary>
/// <remarks>Floats are computed as <see cref="decimal"/>, where Redis uses <c>long double</c>.</remarks>
internal static class NumericString
{
    private const int MaxIntegerBytes = 20; // The length of long.MinValue.

    private const NumberStyles FloatStyle =
        NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;

    /// <summary>Adds to a stored integer. A null value counts as 0.</summary>
    /// <exception cref="CommandException">The stored value is not an integer, or the sum overflows.</exception>
    public static long AddInteger(
        ReadOnlyMemory<byte>? stored, long increment, string invalidValueError = CommandException.NotAnInteger)
    {
        var current = stored is { } text ? Arguments.ParseInteger(text.Span, invalidValueError) : 0;
        var sum = (Int128)current + increment;
        CommandException.ThrowIf(sum != (long)sum, "ERR increment or decrement would overflow");
        return (long)sum;
    }

    /// <summary>Adds to a stored float and returns the sum as text. A null value counts as 0.</summary>
    /// <exception cref="CommandException">The stored value or the increment is not a finite number.</exception>
    public static byte[] AddFloat(
        ReadOnlyMemory<byte>? stored,
        ReadOnlyMemory<byte> increment,
        string invalidValueError = CommandException.NotAFloat,
        string infiniteIncrementError = "ERR increment would produce NaN or Infinity")
    {
        var isInfinite = Score.TryParse(increment.Span, out var number) && double.IsInfinity(number);
        CommandException.ThrowIf(isInfinite, infiniteIncrementError);
        var current = stored is { } text ? ParseFloat(text.Span, invalidValueError) : 0;
        return Format(current + ParseFloat(increment.Span, CommandException.NotAFloat));
    }

    /// <summary>Parses a float within half the range of <see cref="decimal"/>, so no sum of two overflows.</summary>
    /// <exception cref="CommandException">The text is not such a number.</exception>
    public static decimal ParseFloat(ReadOnlySpan<byte> text, string error)
    {
        if (text.ContainsAny("xX"u8) && Score.TryParse(text, out var hexadecimal))
        {
            // The conversion from double to decimal would keep only 15 digits.
            text = Encoding.ASCII.GetBytes(Score.Format(hexadecimal));
        }

        // decimal.TryParse ignores trailing NUL characters, which Redis rejects.
        var isValid = decimal.TryParse(text, FloatStyle, CultureInfo.InvariantCulture, out var number)
            && Math.Abs(number) < decimal.MaxValue / 2
            && text is not [.., 0];
        return isValid ? number : throw new CommandException(error);
    }

    /// <summary>Formats an integer in decimal.</summary>
    public static byte[] Format(long number)
    {
        Span<byte> text = stackalloc byte[MaxIntegerBytes];
        number.TryFormat(text, out var length, provider: CultureInfo.InvariantCulture);
        return text[..length].ToArray();
    }

    /// <summary>Formats a number as Redis does: up to 17 decimal places, no exponent and no trailing zeros.</summary>
    public static byte[] Format(decimal number) =>
        Encoding.ASCII.GetBytes(Math.Round(number, 17).ToString("0.#################", CultureInfo.InvariantCulture));
}
