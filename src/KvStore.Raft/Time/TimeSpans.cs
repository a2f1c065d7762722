namespace KvStore.Raft;

/// <summary>What <see cref="Math"/> lacks for durations.</summary>
public static class TimeSpans
{
    /// <summary>Returns the shorter of two durations.</summary>
    public static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    /// <summary>Returns the longer of two durations.</summary>
    public static TimeSpan Max(TimeSpan a, TimeSpan b) => a > b ? a : b;
}
