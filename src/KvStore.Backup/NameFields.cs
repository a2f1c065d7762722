namespace KvStore.Backup;

/// <summary>Parses the numbers in object names. A target can also hold objects that others have put there.</summary>
internal static class NameFields
{
    /// <summary>Returns null unless every field is a non-negative integer.</summary>
    public static long[]? ParseNumbers(ReadOnlySpan<string> fields)
    {
        var numbers = new long[fields.Length];
        for (var i = 0; i < fields.Length; i++)
        {
            if (!long.TryParse(fields[i], NumberStyles.None, CultureInfo.InvariantCulture, out numbers[i]))
            {
                return null;
            }
        }

        return numbers;
    }

    /// <summary>Whether a number of Unix milliseconds is within the range of <see cref="DateTimeOffset"/>.</summary>
    public static bool IsTime(long timeMs) => timeMs <= DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();
}
