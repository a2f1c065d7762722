namespace KvStore.Node.Redis;

/// <summary>
/// Matches the glob-style patterns of <c>KEYS</c>: <c>*</c>, <c>?</c>, <c>[a-z]</c>, <c>[^a]</c>, and <c>\</c> to
/// escape the next character.
/// </summary>
internal static class Glob
{
    /// <summary>Returns whether the whole text matches the pattern.</summary>
    public static bool IsMatch(ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> text)
    {
        // A mismatch backtracks only to the most recent star, so the time is not exponential in the number of stars.
        var patternIndex = 0;
        var textIndex = 0;
        var starIndex = -1;
        var starMatchEnd = 0; // The end of the text that the most recent star has consumed.
        while (textIndex < text.Length)
        {
            var hasToken = patternIndex < pattern.Length;
            if (hasToken && pattern[patternIndex] == '*')
            {
                starIndex = patternIndex;
                starMatchEnd = textIndex;
            }
            else if (hasToken && MatchesToken(pattern[patternIndex..], text[textIndex], out var tokenLength))
            {
                patternIndex += tokenLength;
                textIndex++;
                continue;
            }
            else if (starIndex >= 0)
            {
                starMatchEnd++;
            }
            else
            {
                return false;
            }

            // Jump to the next occurrence of the literal that follows the star, using a vectorized search.
            var literal = GetLeadingLiteral(pattern[(starIndex + 1)..]);
            var skipped = text[starMatchEnd..].IndexOf(literal);
            if (skipped < 0)
            {
                return false;
            }

            starMatchEnd += skipped;
            patternIndex = starIndex + 1 + literal.Length;
            textIndex = starMatchEnd + literal.Length;
        }

        return pattern[patternIndex..].Trim((byte)'*').IsEmpty;
    }

    /// <summary>Returns the prefix that every match of the pattern starts with.</summary>
    public static ReadOnlyMemory<byte> GetLiteralPrefix(ReadOnlyMemory<byte> pattern) =>
        pattern[..GetLeadingLiteral(pattern.Span).Length];

    private static ReadOnlySpan<byte> GetLeadingLiteral(ReadOnlySpan<byte> pattern)
    {
        var length = pattern.IndexOfAny("*?[\\"u8);
        return length >= 0 ? pattern[..length] : pattern;
    }

    // Matches one byte against the pattern's first token: a literal, an escaped literal, ? or a character class.
    private static bool MatchesToken(ReadOnlySpan<byte> pattern, byte character, out int tokenLength)
    {
        if (pattern[0] == '[')
        {
            return MatchesClass(pattern, character, out tokenLength);
        }

        tokenLength = pattern[0] == '\\' && pattern.Length > 1 ? 2 : 1;
        return pattern[0] == '?' || pattern[tokenLength - 1] == character;
    }

    // A class without a closing bracket extends to the end of the pattern.
    private static bool MatchesClass(ReadOnlySpan<byte> pattern, byte character, out int tokenLength)
    {
        var isNegated = pattern.Length > 1 && pattern[1] == '^';
        var isFound = false;
        var i = isNegated ? 2 : 1;
        for (; i < pattern.Length && pattern[i] != ']'; i++)
        {
            if (pattern[i] == '\\' && i + 1 < pattern.Length)
            {
                i++;
            }

            var first = pattern[i];
            if (i + 2 < pattern.Length && pattern[i + 1] == '-')
            {
                i += 2;
            }

            var last = pattern[i];
            isFound |= character >= Math.Min(first, last) && character <= Math.Max(first, last);
        }

        tokenLength = Math.Min(i + 1, pattern.Length);
        return isFound != isNegated;
    }
}
