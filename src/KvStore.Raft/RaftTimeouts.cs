namespace KvStore.Raft;

/// <summary>The election timeout, and the intervals that follow from it.</summary>
/// <remarks>
/// The nodes of a cluster may have different timeouts, as during a rolling restart. Safety depends on none of these.
/// </remarks>
/// <param name="Election">
/// How long a connected leader may be silent, plus four of its round trips. A higher value prolongs the pause when the
/// leader freezes or its machine fails; a lower value replaces a leader whose process has paused only briefly.
/// </param>
public sealed record RaftTimeouts(TimeSpan Election)
{
    /// <summary>The longest time between two heartbeats, and between two reports of a wait for the disk.</summary>
    /// <remarks>It is the same on all nodes, so that any leader satisfies any follower's timeout.</remarks>
    public static readonly TimeSpan Heartbeat = TimeSpan.FromMilliseconds(250);

    /// <summary>The shortest election timeout. A busy leader can be silent for two heartbeat intervals.</summary>
    public static readonly TimeSpan Min = 3 * Heartbeat;

    /// <summary>How often a node reports its fitness, and the period over which it averages its fsyncs.</summary>
    /// <remarks>It is the same on all nodes, because each expects the others' reports.</remarks>
    public static readonly TimeSpan FitnessInterval = TimeSpan.FromSeconds(1);

    /// <summary>The default, with which a frozen leader is replaced in about a second.</summary>
    public static readonly RaftTimeouts Default = new(TimeSpan.FromMilliseconds(800));

    /// <summary>
    /// How long a leader may be clearly less fit than another node before it is replaced (Rule 13), and the unit of
    /// that rule's other times. It is at least 2 s, because a healthy disk stalls for a second now and then, and at
    /// most 5 s, because an operator who transfers leadership waits for it. After a split vote, a candidate waits
    /// for a slow voter that much longer than for the others (Rule 2).
    /// </summary>
    public TimeSpan Yield { get; } = Math.Clamp(Election / 3 / FitnessInterval, 2, 5) * FitnessInterval;

    /// <summary>
    /// How long a leader may be behind in applying entries without a break. It exceeds the time for a batch of a bulk
    /// load, which would slow down any other leader as much. No impaired leader waits longer for a cooldown.
    /// </summary>
    public TimeSpan Backlog => 5 * Yield;

    /// <summary>
    /// How long a node that has yielded for its poor quorum reports that it has none. Only a leader sends entries, so
    /// a follower cannot tell whether its links still lose them.
    /// </summary>
    public TimeSpan PoorQuorum => 15 * Yield;

    /// <summary>The longest cooldown, and the time after its end in which a further failure doubles it.</summary>
    internal TimeSpan MaxCooldown => 300 * Yield;

    /// <summary>
    /// How long a peer may send no message before it counts as inactive. That makes a leader refuse writes, so unlike
    /// the election timeout it is never short.
    /// </summary>
    public TimeSpan Inactivity { get; } = TimeSpans.Max(Election * 2 / 3, RaftState.ResponseTimeout);
}
