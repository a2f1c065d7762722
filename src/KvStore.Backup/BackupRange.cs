namespace KvStore.Backup;

/// <summary>An inclusive range of log indexes, and the cluster times, in Unix milliseconds, of its two ends.</summary>
public sealed record BackupRange(long FirstIndex, long LastIndex, long FirstTimeMs, long LastTimeMs)
{
    /// <summary>The cluster time of the first index.</summary>
    public DateTimeOffset FirstTime => DateTimeOffset.FromUnixTimeMilliseconds(FirstTimeMs);

    /// <summary>The cluster time of the last index.</summary>
    public DateTimeOffset LastTime => DateTimeOffset.FromUnixTimeMilliseconds(LastTimeMs);

    /// <summary>Formats a time in UTC, as in <c>2026-03-01T09:30:00.250Z</c>.</summary>
    public static string Format(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    /// <summary>Describes the range for messages, by its times and its indexes.</summary>
    public override string ToString() =>
        $"{Format(FirstTime)} to {Format(LastTime)} (index {FirstIndex} to {LastIndex})";
}
