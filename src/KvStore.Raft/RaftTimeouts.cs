namespace KvStore.Raft;

/// <summary>The election timeout, and the intervals that follow from it.</summary>
/// <remarks>
/// The nodes of a cluster may have different timeouts, as during a rolling restart. Safety depends on none of these:
/// the <see cref="LeaderLease"/> has a fixed duration. Every leader sends a heartbeat at least once a second, which is
/// often enough for a follower with the <see cref="Min"/>.
/// </remarks>
/// <param name="Election">
/// How long a connected leader may be silent. A higher value prolongs the pause when the leader freezes or its machine
/// fails; a lower value replaces a leader that is only slow, for example in an fsync.
/// </param>
public sealed record RaftTimeouts(TimeSpan Election)
{
    /// <summary>The shortest election timeout. No failover can be faster than the previous leader's lease.</summary>
    public static readonly TimeSpan Min = TimeSpan.FromSeconds(1.5);

    /// <summary>The default, which tolerates the slow disk of a busy laptop.</summary>
    public static readonly RaftTimeouts Default = new(TimeSpan.FromSeconds(6));

    /// <summary>The time between two heartbeats, and between two rounds of pre-votes.</summary>
    internal TimeSpan Heartbeat { get; } = TimeSpans.Min(Election / 6, TimeSpan.FromSeconds(1));

    /// <summary>How long a peer may be silent before it counts as inactive.</summary>
    internal TimeSpan Inactivity { get; } =
        TimeSpans.Min(Election, TimeSpans.Max(Election * 2 / 3, RaftState.ResponseTimeout));
}
