using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>The kinds of event in a failover, in the order in which they usually occur.</summary>
public enum FailoverEventKind
{
    /// <summary>The cluster page isolated a node.</summary>
    NodeIsolated,

    /// <summary>The followers lost contact with the leader.</summary>
    LeaderLost,

    /// <summary>A candidate started an election.</summary>
    ElectionStarted,

    /// <summary>A node became leader.</summary>
    LeaderElected,

    /// <summary>The previous leader has not yet learned that it was replaced.</summary>
    StaleLeader,

    /// <summary>A write succeeded on the new leader.</summary>
    WritesResumed,

    /// <summary>The previous leader became a follower.</summary>
    LeaderRejoined,

    /// <summary>The previous leader discarded its uncommitted entries.</summary>
    LogTruncated,

    /// <summary>The preferred leader is passed over, because it has failed repeatedly.</summary>
    Cooldown,
}

/// <summary>One event in a <see cref="FailoverTimeline"/>. In its texts, node names are between backticks.</summary>
/// <param name="Kind">What happened.</param>
/// <param name="Key">
/// Distinguishes events of one kind: the term, or for <see cref="FailoverEventKind.NodeIsolated"/> the time in ticks.
/// </param>
/// <param name="Elapsed">The time since the timeline's first event.</param>
/// <param name="Node">The node that the event concerns.</param>
/// <param name="Title">A short summary.</param>
/// <param name="Details">An explanation of the event.</param>
public sealed record FailoverEvent(
    FailoverEventKind Kind, long Key, TimeSpan Elapsed, PolledNode Node, string Title, string Details);
