namespace KvStore.Scripting;

/// <summary>
/// Numbers as C writes them, which scripts and their clients rely on: in digits, and in the bytes of a Lua string.
/// </summary>
internal static class NumberFormat
{
    /// <summary>The shorter of both forms, without zeros at the end: <c>%.14g</c>.</summary>
    /// <param name="digits">How many count.</param>
    public static string General(double number, int digits) =>
        number == Math.Truncate(number) && Math.Abs(number) is > 0 and < 1e14 && digits >= 14
            ? ((long)number).ToString(CultureInfo.InvariantCulture) // The same in less time.
            : double.IsFinite(number) ? number.ToString($"g{Math.Max(digits, 1)}", CultureInfo.InvariantCulture)
            : NameOf(number);

    /// <summary><c>%.3e</c></summary>
    public static string Scientific(double number, int decimals)
    {
        var text = double.IsFinite(number)
            ? number.ToString($"e{decimals}", CultureInfo.InvariantCulture)
            : NameOf(number);
        // The exponent has three digits here, and two or more in C.
        return text is [.., 'e', _, '0', _, _] ? text.Remove(text.Length - 3, 1) : text;
    }

    /// <summary><c>%.3f</c></summary>
    public static string Fixed(double number, int decimals) =>
        double.IsFinite(number) ? number.ToString($"F{decimals}", CultureInfo.InvariantCulture) : NameOf(number);

    /// <summary>A number without its fraction. What has no room becomes the least one, as in C.</summary>
    public static long Whole(double number) =>
        number is >= long.MinValue and < long.MaxValue ? (long)number : long.MinValue;

    /// <summary>Appends the lowest bytes of a number.</summary>
    public static StringBuilder AppendBytes(this StringBuilder to, ulong bits, int count, bool isLittleEndian = false)
    {
        for (var i = 0; i < count; i++)
        {
            var place = isLittleEndian ? i : count - 1 - i;
            to.Append((char)(byte)(place < sizeof(ulong) ? bits >> (8 * place) : 0));
        }

        return to;
    }

    /// <summary>Reads such bytes.</summary>
    public static ulong ReadBytes(ReadOnlySpan<char> text, bool isLittleEndian = false)
    {
        var bits = 0UL;
        for (var i = 0; i < text.Length; i++)
        {
            bits = (bits << 8) | text[isLittleEndian ? text.Length - 1 - i : i];
        }

        return bits;
    }

    /// <summary>What the lowest bytes are as a number with a sign.</summary>
    public static long Signed(ulong bits, int bytes) => (long)(bits << (64 - (8 * bytes))) >> (64 - (8 * bytes));

    private static string NameOf(double number) =>
        $"{(double.IsNegative(number) ? "-" : "")}{(double.IsNaN(number) ? "nan" : "inf")}";
}
