namespace KvStore.Client;

/// <summary>The TTL of a <see cref="DataEdit"/>, as people type it.</summary>
public static class TtlText
{
    /// <summary>What <see cref="ParseSeconds"/> accepts, as the end of a sentence.</summary>
    public const string Rule = "from 0.001 to 1e12 seconds, such as 90.5, with at most three decimals.";

    /// <summary>Returns null for an invalid text. A comma is invalid, because it can mean two things.</summary>
    public static decimal? ParseSeconds(string text) =>
        decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var seconds)
        && seconds is > 0 and <= 1e12m
        && seconds == Math.Round(seconds, 3)
            ? seconds
            : null;
}
