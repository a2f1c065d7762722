namespace KvStore.Client;

/// <summary>Finds the name that a user probably meant, for an error message.</summary>
public static class Spelling
{
    private const int MaxLength = 100;
    private const int MinPartLength = 3;
    private const int LettersPerTypo = 4;

    /// <summary>
    /// Returns the candidate that differs from a name only by a few typos, or else the closest of those that contain
    /// it or are contained in it; null if there is none. Only letters and digits count, in any case.
    /// </summary>
    public static string? FindNearest(string name, IEnumerable<string> candidates)
    {
        if (name.Length > MaxLength)
        {
            return null;
        }

        var given = Simplify(name);
        var near =
            from candidate in candidates
            let known = Simplify(candidate)
            let typos = CountTypos(name, candidate)
            let isTypo = typos <= Math.Max(1, known.Length / LettersPerTypo)
            where isTypo || IsPart(given, known) || IsPart(known, given)
            orderby isTypo descending, typos
            select candidate;
        return near.FirstOrDefault();

        static bool IsPart(string part, string whole) =>
            part.Length >= MinPartLength && whole.Contains(part, StringComparison.Ordinal);
    }

    /// <summary>Returns whether two names differ at most in case and punctuation.</summary>
    public static bool HasSameLetters(string name, string candidate) => Simplify(name) == Simplify(candidate);

    /// <summary>Counts the letters and digits that are missing, added, wrong or swapped with the next.</summary>
    public static int CountTypos(string name, string candidate)
    {
        // The optimal string alignment distance: typos[i, j] is that of the first i and the first j characters.
        var (a, b) = (Simplify(name), Simplify(candidate));
        var typos = new int[a.Length + 1, b.Length + 1];
        for (var i = 0; i <= a.Length; i++)
        {
            for (var j = 0; j <= b.Length; j++)
            {
                typos[i, j] = i == 0 || j == 0 ? i + j : Math.Min(
                    1 + Math.Min(typos[i - 1, j], typos[i, j - 1]),
                    typos[i - 1, j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1));
                if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                {
                    typos[i, j] = Math.Min(typos[i, j], typos[i - 2, j - 2] + 1);
                }
            }
        }

        return typos[a.Length, b.Length];
    }

    private static string Simplify(string name) => string.Concat(name.Where(char.IsLetterOrDigit)).ToLowerInvariant();
}
