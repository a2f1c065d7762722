namespace KvStore.Node.Redis;

/// <summary>
/// Patterns as <c>KEYS</c> has them: <c>*</c>, <c>?</c>, <c>[a-z]</c>, <c>[^a]</c>, and <c>\</c> before any sign.
/// </summary>
internal static class Glob
{
    public static bool IsMatch(ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> text)
    {
        // It comes back to the last star alone, so the time does not explode with their number.
        var at = 0;
        var i = 0;
        var star = -1;
        var starredTo = 0;
        while (i < text.Length)
        {
            if (at < pattern.Length && pattern[at] == '*')
            {
                star = at;
                starredTo = i;
            }
            else if (at < pattern.Length && IsMatch(pattern[at..], text[i], out var length))
            {
                at = at + length;
                i = i + 1;
                continue;
            }
            else if (star >= 0)
            {
                starredTo++;
            }
            else
            {
                return false;
            }

            // The next place where it goes on after the star: a search for many signs at once.
            var word = WordOf(pattern[(star + 1)..]);
            var skipped = text[starredTo..].IndexOf(word);
            if (skipped < 0)
            {
                return false;
            }

            starredTo += skipped;
            at = star + 1 + word.Length;
            i = starredTo + word.Length;
        }

        return pattern[at..].Trim((byte)'*').IsEmpty;
    }

    /// <summary>What everything begins with that matches.</summary>
    public static ReadOnlyMemory<byte> GetLiteralPrefix(ReadOnlyMemory<byte> pattern) =>
        pattern[..WordOf(pattern.Span).Length];

    // Up to the first sign that stands for others.
    private static ReadOnlySpan<byte> WordOf(ReadOnlySpan<byte> pattern) =>
        pattern.IndexOfAny("*?[\\"u8) is >= 0 and var length ? pattern[..length] : pattern;

    // One sign of the text, and one of the pattern, which takes up so many bytes.
    private static bool IsMatch(ReadOnlySpan<byte> pattern, byte sign, out int length)
    {
        length = pattern[0] == '\\' && pattern.Length > 1 ? 2 : 1;
        if (pattern[0] != '[')
        {
            return pattern[0] == '?' || pattern[length - 1] == sign;
        }

        var isNegated = pattern.Length > 1 && pattern[1] == '^';
        var isFound = false;
        for (length = isNegated ? 2 : 1; length < pattern.Length && pattern[length] != ']'; length++)
        {
            length += pattern[length] == '\\' && length + 1 < pattern.Length ? 1 : 0;
            var from = pattern[length];
            var to = pattern[length];
            if (length + 2 < pattern.Length && pattern[length + 1] == '-')
            {
                to = pattern[length += 2];
            }

            isFound |= sign >= Math.Min(from, to) && sign <= Math.Max(from, to);
        }

        length = Math.Min(length + 1, pattern.Length);
        return isFound != isNegated;
    }
}
