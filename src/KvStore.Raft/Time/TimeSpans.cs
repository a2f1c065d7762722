namespace KvStore.Raft;

/// <summary>The <see cref="TimeSpan"/> overloads that <see cref="Math"/> lacks.</summary>
internal static class TimeSpans
{
    public static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    public static TimeSpan Max(TimeSpan a, TimeSpan b) => a > b ? a : b;
}
