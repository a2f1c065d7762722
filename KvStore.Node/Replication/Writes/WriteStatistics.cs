using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Counters for all client writes since the node started, and timelines of the most recent ones. Unlike traces, they
/// are not sampled. Used only on the replication loop, except that any thread may read the two counts.
/// </summary>
internal sealed class WriteStatistics(TimeProvider time)
{
    private const int TimelineCapacity = 4096; // Must be a power of two.
    private const int SlowestCount = 20;

    private WriteTimeline?[] _timelines = []; // A ring, by log index. Empty until this node proposes a write.
    private LogPosition _lastSuccess;

    /// <summary>The IDs of the followers that can acknowledge the next write. The array must not change.</summary>
    public string[] Followers { get; set; } = [];

    /// <summary>The number of writes that completed as a success or with an unknown outcome.</summary>
    public long WriteCount { get; private set; }

    /// <summary>The number of writes that have been logged, whether or not they have completed.</summary>
    public long LoggedCount { get; private set; }

    /// <summary>The timeline of the latest successful write; null if there is none.</summary>
    public WriteTimeline? Last => Find(_lastSuccess);

    /// <summary>The totals of successful writes, indexed by write quorum.</summary>
    public QuorumLatency[] ByQuorum { get; } = new QuorumLatency[ClusterConfig.MaxMembers];

    /// <summary>The slowest of the recent writes, in descending order of latency.</summary>
    public IEnumerable<WriteTimeline> Slowest => _timelines
        .OfType<WriteTimeline>()
        .Where(write => write.CompletedAt > 0)
        .OrderByDescending(write => write.Latency)
        .Take(SlowestCount);

    /// <summary>Starts the timeline of a write that was appended to the log.</summary>
    public void OnLogged(LoggedWrite write)
    {
        if (IsClientWrite(write))
        {
            LoggedCount++;
            if (_timelines.Length == 0)
            {
                _timelines = new WriteTimeline?[TimelineCapacity];
            }

            ref var timeline = ref _timelines[GetSlot(write.Position.Index)];
            timeline ??= new WriteTimeline(time);
            timeline.Begin(write, Followers);
        }
    }

    /// <summary>Records that entries are being sent to a follower. The result must be enumerated.</summary>
    /// <returns>The trace context of each sampled entry, to be sent with the message.</returns>
    public IEnumerable<TracedEntry> OnSent(string followerId, AppendEntries message)
    {
        var follower = Array.IndexOf(Followers, followerId);
        var now = time.GetTimestamp();
        for (var i = 0; i < message.Count; i++)
        {
            var index = message.FirstIndex + i;
            if (FindTimeline(index, followerId, follower) is not var (timeline, slot))
            {
                continue;
            }

            var span = timeline.OnSent(slot, message.LagMs?[i] ?? 0, now);
            if (span != default)
            {
                yield return FollowerSpans.Encode(index, span);
            }
        }
    }

    /// <summary>Records that a follower has persisted entries or made them visible.</summary>
    /// <param name="now">The timestamp, which all updates of one iteration share.</param>
    public void OnProgress(ProgressUpdate update, long now)
    {
        var follower = Array.IndexOf(Followers, update.FollowerId);
        var firstIndex = Math.Max(update.FirstIndex, update.LastIndex - TimelineCapacity + 1);
        for (var index = firstIndex; index <= update.LastIndex; index++)
        {
            if (FindTimeline(index, update.FollowerId, follower) is var (timeline, slot))
            {
                timeline.OnProgress(slot, update.IsVisible, now);
            }
        }
    }

    /// <summary>Records the outcome of a write.</summary>
    /// <param name="unknownReason">Why the outcome is unknown; null for success.</param>
    /// <returns>The simulated lag that a successful write had to wait for; otherwise zero.</returns>
    public TimeSpan OnCompleted(LoggedWrite write, string? unknownReason)
    {
        if (!IsClientWrite(write))
        {
            return TimeSpan.Zero;
        }

        WriteCount++;
        var now = time.GetTimestamp();
        var timeline = Find(write.Position);
        timeline?.OnCompleted(unknownReason, now);
        if (unknownReason is not null)
        {
            return TimeSpan.Zero;
        }

        var lag = timeline?.GetQuorumLag() ?? TimeSpan.Zero;
        var latency = time.GetElapsedTime(write.Command.ArrivedAt, now);
        var totals = ByQuorum[write.WriteQuorum];
        ByQuorum[write.WriteQuorum] = new QuorumLatency(totals.Count + 1, totals.Sum + latency, totals.LagSum + lag);
        if (_lastSuccess.IsOlderThan(write.Position))
        {
            _lastSuccess = write.Position;
        }

        return lag;
    }

    /// <summary>Returns a write's timeline; null unless it is a recent write that this node proposed.</summary>
    public WriteTimeline? Find(LogPosition position) =>
        FindByIndex(position.Index) is { } write && write.Position == position ? write : null;

    /// <summary>Returns the timeline of the write that this node last proposed at an index, in any term.</summary>
    public WriteTimeline? FindByIndex(long index) =>
        _timelines.Length > 0 && _timelines[GetSlot(index)] is { } write
        && write.Position.Index == index ? write : null;

    private static long GetSlot(long index) => index & (TimelineCapacity - 1);

    // Retries, internal commands and settings changes are not counted.
    private static bool IsClientWrite(LoggedWrite write) =>
        write is { IsDuplicate: false, Command: { HasClient: true, UpdateSettings: null } };

    // Returns a write's timeline and a follower's place in it, which is that in Followers unless they have changed.
    private (WriteTimeline Timeline, int Slot)? FindTimeline(long index, string followerId, int currentSlot)
    {
        if (FindByIndex(index) is not { } timeline)
        {
            return null;
        }

        var slot = timeline.Followers == Followers ? currentSlot : Array.IndexOf(timeline.Followers, followerId);
        return slot >= 0 ? (timeline, slot) : null;
    }
}
