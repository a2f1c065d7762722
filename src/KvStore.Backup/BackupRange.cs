namespace KvStore.Backup;

/// <summary>An inclusive range of log indexes, and the times, in Unix milliseconds, of its two ends.</summary>
public sealed record BackupRange(long FirstIndex, long LastIndex, long FirstTimeMs, long LastTimeMs)
{
    /// <summary>Formats a time in UTC, as in <c>2026-03-01T09:30:00.250Z</c>.</summary>
    public static string Format(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    /// <summary>Formats Unix milliseconds in UTC, as in <c>2026-03-01T09:30:00.250Z</c>.</summary>
    public static string Format(long timeMs) => Format(DateTimeOffset.FromUnixTimeMilliseconds(timeMs));

    /// <summary>Describes the range for messages, by its times and its indexes.</summary>
    public override string ToString() =>
        $"{Format(FirstTimeMs)} to {Format(LastTimeMs)} (index {FirstIndex} to {LastIndex})";
}
