namespace KvStore.Search;

/// <summary>Selects terms from a sorted dictionary, and tells which parts of it need no look.</summary>
internal abstract class TermPattern
{
    /// <summary>What all matching terms start with.</summary>
    public virtual ReadOnlyMemory<byte> Prefix => default;

    /// <param name="deadBytes">The length of a prefix of the term that no match starts with, or 0.</param>
    public abstract bool IsMatch(ReadOnlySpan<byte> term, Meter meter, out int deadBytes);

    /// <summary>Creates the pattern of <c>text*</c>, <c>*text</c> or <c>*text*</c>.</summary>
    public static TermPattern Affix(ReadOnlyMemory<byte> text, bool hasStarBefore, bool hasStarAfter) =>
        new AffixPattern(text, hasStarBefore, hasStarAfter);

    /// <summary>Creates a pattern with <c>*</c>, <c>?</c> and backslashes.</summary>
    public static TermPattern Wildcard(ReadOnlyMemory<byte> written)
    {
        var glob = new List<byte>();
        var isEscaped = false;
        foreach (var next in written.Span)
        {
            glob.AddRange(next == '[' && !isEscaped ? "\\["u8 : [next]);
            isEscaped = next == '\\' && !isEscaped;
        }

        return new GlobPattern([.. glob]);
    }

    /// <summary>Creates the pattern of the terms within a Levenshtein distance of a word.</summary>
    public static TermPattern Fuzzy(ReadOnlyMemory<byte> word, int maxDistance) =>
        new FuzzyPattern([.. Encoding.UTF8.GetString(word.Span).EnumerateRunes()], maxDistance);

    private sealed class AffixPattern(ReadOnlyMemory<byte> text, bool hasStarBefore, bool hasStarAfter) : TermPattern
    {
        public override ReadOnlyMemory<byte> Prefix => hasStarBefore ? default : text;

        public override bool IsMatch(ReadOnlySpan<byte> term, Meter meter, out int deadBytes)
        {
            deadBytes = 0;
            meter.Charge((long)term.Length * (1 + (text.Length / 64)));
            return !hasStarBefore || (hasStarAfter ? term.IndexOf(text.Span) >= 0 : term.EndsWith(text.Span));
        }
    }

    private sealed class GlobPattern(byte[] glob) : TermPattern
    {
        private MatchBudget? _budget;

        public override ReadOnlyMemory<byte> Prefix => Glob.GetLiteralPrefix(glob);

        public override bool IsMatch(ReadOnlySpan<byte> term, Meter meter, out int deadBytes)
        {
            deadBytes = 0;
            return Glob.IsMatch(glob, term, _budget ??= new MatchBudget(meter.Transaction));
        }
    }

    private sealed class FuzzyPattern(Rune[] word, int maxDistance) : TermPattern
    {
        private const int NanosecondsPerCell = 3;

        // From the term so far to each prefix of the word.
        private readonly int[] _distances = new int[word.Length + 1];

        public override bool IsMatch(ReadOnlySpan<byte> term, Meter meter, out int deadBytes)
        {
            for (var i = 0; i < _distances.Length; i++)
            {
                _distances[i] = i;
            }

            for (deadBytes = 0; deadBytes < term.Length;)
            {
                meter.Charge((long)NanosecondsPerCell * _distances.Length);
                var status = Rune.DecodeFromUtf8(term[deadBytes..], out var rune, out var length);
                deadBytes += length;
                if (Append(rune) > maxDistance)
                {
                    deadBytes = status == OperationStatus.Done ? deadBytes : 0;
                    return false;
                }
            }

            deadBytes = 0;
            return _distances[^1] <= maxDistance;
        }

        // Returns the lowest distance that a term with the characters so far can have.
        private int Append(Rune rune)
        {
            var diagonal = _distances[0];
            var lowest = ++_distances[0];
            for (var i = 1; i < _distances.Length; i++)
            {
                var replaced = diagonal + (word[i - 1] == rune ? 0 : 1);
                diagonal = _distances[i];
                _distances[i] = Math.Min(replaced, Math.Min(_distances[i], _distances[i - 1]) + 1);
                lowest = Math.Min(lowest, _distances[i]);
            }

            return lowest;
        }
    }
}
