using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// What became of all writes since this node's start, and the stories of the newest thousands: counted for every write,
/// where traces show some of them. The loop writes and reads it, so it has no lock.
/// </summary>
/// <param name="followers">All other nodes, by whose places here a write's story names them.</param>
internal sealed class WriteStatistics(string[] followers, TimeProvider time)
{
    private const int NewestMax = 4096; // A power of two.
    private const int SlowestMax = 20;

    private readonly WriteTimeline?[] _newest = new WriteTimeline?[NewestMax];
    private LogPosition _last;

    public IReadOnlyList<string> Followers => followers;

    /// <summary>How many were answered with success or with "unknown".</summary>
    public long WriteCount { get; private set; }

    /// <summary>The newest with success; null before the first.</summary>
    public WriteTimeline? Last => Find(_last);

    /// <summary>The successful ones, by their W.</summary>
    public QuorumLatency[] ByQuorum { get; } = new QuorumLatency[followers.Length + 1];

    /// <summary>The slowest of the newest thousands, slowest first.</summary>
    public IEnumerable<WriteTimeline> Slowest =>
        _newest
            .OfType<WriteTimeline>()
            .Where(write => write.CompletedAt > 0)
            .OrderByDescending(GetLatency)
            .Take(SlowestMax);

    public TimeSpan GetLatency(WriteTimeline write) => GetElapsed(write, write.CompletedAt);

    /// <summary>From a write's arrival to a timestamp.</summary>
    public TimeSpan GetElapsed(WriteTimeline write, long at) => time.GetElapsedTime(write.ArrivedAt, at);

    /// <summary>A command has its place in the log.</summary>
    public void OnLogged(LoggedWrite write)
    {
        if (IsCounted(write))
        {
            (_newest[write.Position.Index & (NewestMax - 1)] ??= new WriteTimeline(followers)).Begin(write);
        }
    }

    /// <summary>Entries leave for a follower.</summary>
    /// <returns>For those that are sampled, the spans under which the follower's own are to hang.</returns>
    public IEnumerable<TracedEntry> OnSent(string follower, AppendEntries entries)
    {
        var number = Array.IndexOf(followers, follower);
        var now = time.GetTimestamp();
        for (var i = 0; i < entries.Count; i++)
        {
            var span = FindByIndex(entries.FirstIndex + i)?.OnSent(number, entries.LagMs?[i] ?? 0, now) ?? default;
            if (span != default)
            {
                yield return FollowerSpans.Encode(entries.FirstIndex + i, span);
            }
        }
    }

    /// <summary>A follower has entries on disk, or shows them.</summary>
    /// <param name="now">The same for all that a step has learnt.</param>
    public void OnProgress(ProgressUpdate entries, long now)
    {
        var (follower, from, to, isVisible) = entries;
        var number = Array.IndexOf(followers, follower);
        for (var index = Math.Max(from, to - NewestMax + 1); index <= to; index++)
        {
            FindByIndex(index)?.OnProgress(number, isVisible, now);
        }
    }

    /// <summary>It is decided what its client is told.</summary>
    /// <param name="unknownBecause">Null for success.</param>
    /// <returns>The simulated lag that it had to wait for.</returns>
    public TimeSpan OnCompleted(LoggedWrite write, string? unknownBecause)
    {
        if (!IsCounted(write))
        {
            return TimeSpan.Zero;
        }

        WriteCount++;
        var now = time.GetTimestamp();
        var story = Find(write.Position);
        story?.OnCompleted(unknownBecause, now);
        if (unknownBecause is not null)
        {
            return TimeSpan.Zero;
        }

        var (lag, (count, sum, lagSum)) = (story?.GetQuorumLag() ?? default, ByQuorum[write.WriteQuorum]);
        ByQuorum[write.WriteQuorum] =
            new QuorumLatency(count + 1, sum + time.GetElapsedTime(write.Command.ArrivedAt, now), lagSum + lag);
        _last = _last.IsOlderThan(write.Position) ? write.Position : _last;
        return lag;
    }

    /// <summary>The story of a write; null when it is none of the newest that were written through this node.</summary>
    public WriteTimeline? Find(LogPosition at) =>
        FindByIndex(at.Index) is { } write && write.Position == at ? write : null;

    /// <summary>The same, of whatever was written last at an index.</summary>
    public WriteTimeline? FindByIndex(long index) =>
        _newest[index & (NewestMax - 1)] is { } write && write.Position.Index == index ? write : null;

    private static bool IsCounted(LoggedWrite write) =>
        write is { IsDuplicate: false, Command: { HasClient: true, UpdateSettings: null } };
}

/// <summary>
/// Successful writes with one quorum: how many, the sum of their latencies, and that of the lags that they waited for.
/// </summary>
internal readonly record struct QuorumLatency(long Count, TimeSpan Sum, TimeSpan LagSum);
