namespace KvStore.Backup;

/// <summary>An inclusive range of log indexes, and the cluster times, in Unix milliseconds, of its two ends.</summary>
internal sealed record BackupRange(long FirstIndex, long LastIndex, long FirstTimeMs, long LastTimeMs)
{
    public DateTimeOffset FirstTime => DateTimeOffset.FromUnixTimeMilliseconds(FirstTimeMs);

    public DateTimeOffset LastTime => DateTimeOffset.FromUnixTimeMilliseconds(LastTimeMs);

    /// <summary>Formats a time in UTC, as in <c>2026-03-01T09:30:00.250Z</c>.</summary>
    public static string Format(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    public override string ToString() =>
        $"{Format(FirstTime)} to {Format(LastTime)} (index {FirstIndex} to {LastIndex})";
}
