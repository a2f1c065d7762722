namespace KvStore.Storage.Types;

/// <summary>A member of a sorted set.</summary>
internal readonly record struct ScoredMember(ReadOnlyMemory<byte> Member, double Score) : IComparable<ScoredMember>
{
    public int CompareTo(ScoredMember other) =>
        Score.CompareTo(other.Score) is not 0 and var order ? order : Member.Span.SequenceCompareTo(other.Member.Span);
}

/// <summary>A set or a sorted set, as commands see it that take both. The members of a set have the score 1.</summary>
internal interface IScoredSet
{
    long Count { get; }

    /// <summary>All members, in the order of their bytes.</summary>
    IEnumerable<ScoredMember> Members();

    /// <summary>Null when it is no member.</summary>
    double? GetScore(ReadOnlySpan<byte> member);
}

/// <summary>Scores as rows hold them, and as clients write them.</summary>
internal static class Score
{
    public const int Bytes = sizeof(ulong);

    private const ulong Sign = 1UL << 63;
    /// <summary>A number that is greater for a greater score; 0 and -0 have the same.</summary>
    public static ulong ToSortable(double score)
    {
        var bits = BitConverter.DoubleToUInt64Bits(score == 0 ? 0 : score);
        return (bits & Sign) == 0 ? bits | Sign : ~bits;
    }

    public static double Read(ReadOnlySpan<byte> row)
    {
        var order = BinaryPrimitives.ReadUInt64BigEndian(row);
        return BitConverter.UInt64BitsToDouble((order & Sign) == 0 ? ~order : order & ~Sign);
    }

    /// <summary>Reads a number, or an infinity.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out double score)
    {
        const NumberStyles Style =
            NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
        var size = text is [(byte)'+' or (byte)'-', ..] ? text[1..] : text;
        if (Ascii.EqualsIgnoreCase(size, "inf"u8) || Ascii.EqualsIgnoreCase(size, "infinity"u8))
        {
            score = text[0] == '-' ? double.NegativeInfinity : double.PositiveInfinity;
            return true;
        }

        return double.TryParse(text, Style, CultureInfo.InvariantCulture, out score) && double.IsFinite(score)
            && text is not [.., 0]; // It would look past zeros at the end.
    }

    /// <summary>The fewest digits that read back as the same number, with an exponent where Redis writes one.</summary>
    public static string Format(double score)
    {
        if (!double.IsFinite(score) || (Math.Abs(score) < long.MaxValue && Math.Floor(score) == score))
        {
            return double.IsNaN(score) ? "nan"
                : double.IsInfinity(score) ? score > 0 ? "inf" : "-inf"
                : ((long)score).ToString(CultureInfo.InvariantCulture);
        }

        var parts = Math.Abs(score).ToString(CultureInfo.InvariantCulture).Split('E');
        var point = parts[0].IndexOf('.', StringComparison.Ordinal);
        var digits = parts[0].Replace(".", "", StringComparison.Ordinal).TrimStart('0');
        var zeros = (parts.Length > 1 ? int.Parse(parts[1], CultureInfo.InvariantCulture) : 0) // Behind the digits.
            - (point < 0 ? 0 : parts[0].Length - point - 1);
        var exponent = digits.Length + zeros - 1;
        return (score < 0 ? "-" : "") + (zeros >= 0 && exponent < digits.Length + 7 ? digits + new string('0', zeros)
            : zeros < 0 && (zeros > -7 || Math.Abs(exponent) < 4)
                ? exponent < 0 ? $"0.{new string('0', -exponent - 1)}{digits}" : digits.Insert(exponent + 1, ".")
            : $"{digits[0]}{(digits.Length > 1 ? "." : "")}{digits[1..]}e{exponent:+0;-0}");
    }
}
