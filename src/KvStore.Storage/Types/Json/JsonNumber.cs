using System.Buffers.Text;
using System.Numerics;

namespace KvStore.Storage;

/// <summary>
/// The numbers of <see cref="JsonText"/>. An integer of 64 bits, with or without a sign, is exact. Any other number is
/// the shortest text of a double, and has a point or an exponent.
/// </summary>
public static class JsonNumber
{
    /// <summary>The length of the longest number.</summary>
    public const int MaxBytes = 32;

    // Redis writes a number with an exponent beyond these positions of the decimal point.
    private const int MaxWholeDigits = 16;
    private const int MaxLeadingZeros = 4;

    private const int ExactDigits = 15; // No two numbers of so many digits are the same double.

    /// <summary>Returns whether a number has neither a point nor an exponent.</summary>
    public static bool IsInteger(ReadOnlySpan<byte> text) => !text.ContainsAny(".eE"u8);

    /// <summary>Reads a number if it is an integer that fits into a signed 64 bits.</summary>
    public static long? AsInt64(ReadOnlySpan<byte> text) => IntegerText.TryParse(text, out var number) ? number : null;

    /// <summary>Returns the double that is nearest to a number.</summary>
    public static double ToDouble(ReadOnlySpan<byte> text) => double.Parse(text, CultureInfo.InvariantCulture);

    /// <summary>Rounds a number to a narrower format, and returns the shortest double that stands for that.</summary>
    /// <returns>An infinity if the number is too large for the format.</returns>
    public static double Round(double number, FloatPrecision precision) => precision switch
    {
        FloatPrecision.BF16 => Widen((BFloat16)number),
        FloatPrecision.FP16 => Widen((Half)number),
        FloatPrecision.FP32 => Reparse((float)number),
        _ => number,
    };

    /// <summary>Returns the text of a finite double.</summary>
    public static byte[] Format(double number)
    {
        Span<byte> text = stackalloc byte[MaxBytes];
        return text[..Format(number, text)].ToArray();
    }

    /// <summary>Returns whether a valid JSON number is certain to be in its canonical form.</summary>
    internal static bool IsCanonical(ReadOnlySpan<byte> text)
    {
        if (IsInteger(text))
        {
            return AsInt64(text) is not null || (text[0] != '-' && Utf8Parser.TryParse(text, out ulong _, out _));
        }

        var digits = text.TrimStart((byte)'-');
        return digits.Length <= ExactDigits + 1
            && !digits.ContainsAny("eE"u8)
            && (digits[^1] != '0' || digits[^2] == '.')
            && !digits.StartsWith("0.00000"u8);
    }

    /// <summary>Writes a finite double, and returns the length.</summary>
    internal static int Format(double number, Span<byte> destination)
    {
        // .NET finds the shortest digits, but places the point and the exponent by other rules.
        Span<byte> text = stackalloc byte[MaxBytes];
        Math.Abs(number).TryFormat(text, out var length, provider: CultureInfo.InvariantCulture);
        text = text[..length];
        var exponent = 0;
        if (text.IndexOf((byte)'E') is >= 0 and var mark)
        {
            exponent = int.Parse(text[(mark + 1)..], CultureInfo.InvariantCulture);
            text = text[..mark];
        }

        var point = text.Length;
        if (text.IndexOf((byte)'.') is >= 0 and var dot)
        {
            point = dot;
            text[(dot + 1)..].CopyTo(text[dot..]);
            text = text[..^1];
        }

        var digits = text.TrimStart((byte)'0');
        point += exponent - (text.Length - digits.Length);
        var sign = double.IsNegative(number) ? "-"u8 : [];
        sign.CopyTo(destination);
        return sign.Length + WriteDigits(digits.TrimEnd((byte)'0'), point, destination[sign.Length..]);
    }

    // The point is the number of digits before the decimal point, which is negative if zeros follow that.
    private static int WriteDigits(ReadOnlySpan<byte> digits, int point, Span<byte> destination)
    {
        var zeros = "0000000000000000"u8;
        ReadOnlySpan<byte> text = point switch
        {
            _ when digits.IsEmpty => "0.0"u8,
            > MaxWholeDigits or < -MaxLeadingZeros =>
            [
                digits[0], .. digits.Length > 1 ? "."u8 : [], .. digits[1..],
                .. Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"e{point - 1}")),
            ],
            <= 0 => [.. "0."u8, .. zeros[..-point], .. digits],
            _ when point < digits.Length => [.. digits[..point], (byte)'.', .. digits[point..]],
            _ => [.. digits, .. zeros[..(point - digits.Length)], .. ".0"u8],
        };
        text.CopyTo(destination);
        return text.Length;
    }

    // Redis shows a whole number as it is, although fewer digits may stand for it.
    private static double Widen<T>(T number)
        where T : IFloatingPointIeee754<T> => T.IsInteger(number) || !T.IsFinite(number)
        ? double.CreateChecked(number)
        : Reparse(number);

    private static double Reparse<T>(T number)
        where T : IFormattable =>
        double.Parse(number.ToString(format: null, CultureInfo.InvariantCulture), CultureInfo.InvariantCulture);
}
