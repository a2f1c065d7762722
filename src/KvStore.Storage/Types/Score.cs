using System.Buffers.Text;
using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>Converts sorted set scores to and from their stored form and Redis's text form.</summary>
public static class Score
{
    /// <summary>The size of a stored score.</summary>
    public const int Bytes = sizeof(ulong);

    /// <summary>An upper bound on the length of a formatted score.</summary>
    public const int MaxTextBytes = 32;

    private const ulong SignBit = 1UL << 63;
    private const double MaxFormattedInteger = 1L << 62; // Redis formats a larger integer like any other number.

    /// <summary>Maps a score to an integer with the same order. Both 0 and -0 map to the same integer.</summary>
    public static ulong ToSortable(double score)
    {
        var bits = BitConverter.DoubleToUInt64Bits(score == 0 ? 0 : score);
        return (bits & SignBit) == 0 ? bits | SignBit : ~bits;
    }

    /// <summary>Decodes a stored score, which is the big-endian result of <see cref="ToSortable"/>.</summary>
    public static double Read(ReadOnlySpan<byte> stored)
    {
        var sortable = BinaryPrimitives.ReadUInt64BigEndian(stored);
        return BitConverter.UInt64BitsToDouble((sortable & SignBit) == 0 ? ~sortable : sortable & ~SignBit);
    }

    /// <summary>
    /// Parses a finite decimal or hexadecimal number, or a signed <c>inf</c> or <c>infinity</c>. Rejects NaN and
    /// overflow.
    /// </summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out double score)
    {
        const NumberStyles Style =
            NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
        var magnitude = text is [(byte)'+' or (byte)'-', ..] ? text[1..] : text;
        if (Ascii.EqualsIgnoreCase(magnitude, "inf"u8) || Ascii.EqualsIgnoreCase(magnitude, "infinity"u8))
        {
            score = text[0] == '-' ? double.NegativeInfinity : double.PositiveInfinity;
            return true;
        }

        if (magnitude is [(byte)'0', (byte)'x' or (byte)'X', ..])
        {
            var isValid = TryParseHexadecimal(magnitude[2..], out score);
            if (text[0] == '-')
            {
                score = -score;
            }

            return isValid && double.IsFinite(score);
        }

        // double.TryParse ignores trailing NUL characters, and Redis does not.
        return double.TryParse(text, Style, CultureInfo.InvariantCulture, out score)
            && double.IsFinite(score)
            && text is not [.., 0];
    }

    /// <summary>Formats a score as Redis does: a text that round-trips, and is nearly always the shortest.</summary>
    public static string Format(double score)
    {
        Span<byte> text = stackalloc byte[MaxTextBytes];
        return Encoding.ASCII.GetString(text[..Format(score, text)]);
    }

    /// <summary>Writes a score as <see cref="Format(double)"/> does, without allocating.</summary>
    /// <param name="text">A buffer of at least <see cref="MaxTextBytes"/>.</param>
    /// <returns>The number of bytes written.</returns>
    public static int Format(double score, Span<byte> text)
    {
        if (Math.Abs(score) <= MaxFormattedInteger && double.IsInteger(score))
        {
            ((long)score).TryFormat(text, out var length, provider: CultureInfo.InvariantCulture);
            return length;
        }

        if (score < 0)
        {
            text[0] = (byte)'-';
            return 1 + Format(-score, text[1..]);
        }

        if (double.IsFinite(score))
        {
            return FormatMagnitude(score, text);
        }

        var name = double.IsNaN(score) ? "nan"u8 : "inf"u8;
        name.CopyTo(text);
        return name.Length;
    }

    /// <summary>
    /// Parses what follows <c>0x</c> in C's notation: digits with an optional point, and an optional binary exponent.
    /// A number that overflows is infinite.
    /// </summary>
    public static bool TryParseHexadecimal(ReadOnlySpan<byte> text, out double magnitude)
    {
        magnitude = 0;
        var exponent = 0;
        if (text.IndexOfAny("pP"u8) is >= 0 and var exponentIndex)
        {
            var exponentText = text[(exponentIndex + 1)..];
            if (!Utf8Parser.TryParse(exponentText, out short parsed, out var length) || length < exponentText.Length)
            {
                return false;
            }

            exponent = parsed;
            text = text[..exponentIndex];
        }

        var pointIndex = text.IndexOf((byte)'.');
        UInt128 mantissa = 0;
        for (var i = 0; i < text.Length; i++)
        {
            if (i == pointIndex)
            {
                continue;
            }

            if (!Utf8Parser.TryParse(text.Slice(i, 1), out byte digit, out _, 'x'))
            {
                return false;
            }

            // Digits far beyond the precision of a double matter only for rounding, and only by not being zero.
            var isFull = mantissa > ulong.MaxValue;
            mantissa = isFull ? mantissa | (digit > 0 ? 1U : 0U) : (mantissa << 4) | digit;
            exponent += (isFull ? 4 : 0) - (pointIndex >= 0 && i > pointIndex ? 4 : 0);
        }

        magnitude = Math.ScaleB((double)mantissa, exponent);
        return text.Length > (pointIndex >= 0 ? 1 : 0);
    }

    // Lays out the digits by the rules of fpconv_dtoa, which Redis uses.
    private static int FormatMagnitude(double magnitude, Span<byte> text)
    {
        var culture = CultureInfo.InvariantCulture;

        // The magnitude is digits * 10^scale, or d.ddd * 10^exponent in scientific notation.
        Span<byte> buffer = stackalloc byte[MaxTextBytes];
        Grisu.GetDigits(magnitude, out var scale).TryFormat(buffer, out var digitCount, provider: culture);
        ReadOnlySpan<byte> digits = buffer[..digitCount];
        var exponent = digits.Length + scale - 1;
        var zeros = "0000000"u8;
        var isPositional = scale < 0 ? scale > -7 || Math.Abs(exponent) < 4 : scale <= zeros.Length;
        int length;
        if (!isPositional)
        {
            var point = digits.Length > 1 ? "."u8 : default;
            Utf8.TryWrite(text, culture, $"{digits[..1]}{point}{digits[1..]}e{exponent:+0;-0}", out length);
        }
        else if (scale >= 0)
        {
            Utf8.TryWrite(text, culture, $"{digits}{zeros[..scale]}", out length);
        }
        else if (exponent < 0)
        {
            Utf8.TryWrite(text, culture, $"0.{zeros[..(-exponent - 1)]}{digits}", out length);
        }
        else
        {
            Utf8.TryWrite(text, culture, $"{digits[..(exponent + 1)]}.{digits[(exponent + 1)..]}", out length);
        }

        return length;
    }
}
