namespace KvStore.Storage.Types;

/// <summary>Converts sorted set scores to and from their stored form and Redis's text form.</summary>
internal static class Score
{
    /// <summary>The size of a stored score.</summary>
    public const int Bytes = sizeof(ulong);

    private const ulong SignBit = 1UL << 63;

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

    /// <summary>Parses a finite number or a signed <c>inf</c> or <c>infinity</c>. Rejects NaN and overflow.</summary>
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

        // double.TryParse ignores trailing NUL characters, and Redis does not.
        return double.TryParse(text, Style, CultureInfo.InvariantCulture, out score)
            && double.IsFinite(score)
            && text is not [.., 0];
    }

    /// <summary>Formats a score in the shortest form that round-trips, with an exponent where Redis uses one.</summary>
    public static string Format(double score)
    {
        if (double.IsNaN(score))
        {
            return "nan";
        }

        if (double.IsInfinity(score))
        {
            return score > 0 ? "inf" : "-inf";
        }

        if (Math.Abs(score) < long.MaxValue && Math.Floor(score) == score)
        {
            return ((long)score).ToString(CultureInfo.InvariantCulture);
        }

        return (score < 0 ? "-" : "") + FormatMagnitude(Math.Abs(score));
    }

    // Lays out .NET's shortest round-trip digits by the rules of fpconv_dtoa, which Redis uses.
    private static string FormatMagnitude(double magnitude)
    {
        var parts = magnitude.ToString(CultureInfo.InvariantCulture).Split('E');
        var mantissa = parts[0];
        var pointIndex = mantissa.IndexOf('.', StringComparison.Ordinal);
        var fractionLength = pointIndex < 0 ? 0 : mantissa.Length - pointIndex - 1;

        // The magnitude is digits * 10^scale, or d.ddd * 10^exponent in scientific notation.
        var digits = mantissa.Replace(".", "", StringComparison.Ordinal).TrimStart('0');
        var scale = (parts.Length > 1 ? int.Parse(parts[1], CultureInfo.InvariantCulture) : 0) - fractionLength;
        var exponent = digits.Length + scale - 1;

        if (scale >= 0 && exponent < digits.Length + 7)
        {
            return digits + new string('0', scale);
        }

        if (scale < 0 && (scale > -7 || Math.Abs(exponent) < 4))
        {
            return exponent < 0 ? $"0.{new string('0', -exponent - 1)}{digits}" : digits.Insert(exponent + 1, ".");
        }

        return $"{digits[0]}{(digits.Length > 1 ? "." : "")}{digits[1..]}e{exponent:+0;-0}";
    }
}
