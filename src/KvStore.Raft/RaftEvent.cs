namespace KvStore.Raft;

/// <summary>A protocol event that is of interest to the operator. The driver emits it as a log message.</summary>
public closed record RaftEvent
{
    /// <summary>This node has become a candidate.</summary>
    public sealed record CampaignStarted(long Term) : RaftEvent;

    /// <summary>This node has won an election.</summary>
    public sealed record BecameLeader(long Term, LeaderChange Change) : RaftEvent
    {
        /// <summary>When the previous leader was lost, and when the election began.</summary>
        public ElectionTimes Times { get; init; }
    }

    /// <summary>This node is no longer the leader, because it has seen a higher term.</summary>
    public sealed record SteppedDown(long NewTerm) : RaftEvent;

    /// <summary>This node has received the first message from the leader of a term.</summary>
    public sealed record LeaderDiscovered(string LeaderId, long Term, LeaderChange Change) : RaftEvent;

    /// <summary>This node has created a cluster (Rule 11).</summary>
    /// <param name="Index">The index of the snapshot that the cluster starts from; 0 for an empty store.</param>
    public sealed record ClusterBootstrapped(long Index) : RaftEvent;

    /// <summary>This node has truncated uncommitted entries because a peer does not have them (Rule 8).</summary>
    public sealed record LogTruncated(string PeerId, long LastIndex) : RaftEvent;

    /// <summary>This node has asked a peer for the entries that it needs to win an election (Rule 5).</summary>
    public sealed record LogFetchStarted(string PeerId, long LastIndex) : RaftEvent;

    /// <summary>This node has started to send a snapshot to a peer that is too far behind (Rule 12).</summary>
    public sealed record SnapshotSendStarted(string PeerId, long Index) : RaftEvent;

    /// <summary>This node continues an interrupted snapshot after the chunks that the peer has (Rule 12).</summary>
    public sealed record SnapshotSendResumed(string PeerId, long Index, int ChunkCount) : RaftEvent;

    /// <summary>This node has replaced its log and state machine with a snapshot from a peer.</summary>
    public sealed record SnapshotInstalled(string PeerId, long Index) : RaftEvent;

    /// <summary>The leader has appended the entry that lists the store of a learner (Rule 11).</summary>
    public sealed record LearnerPromoted(string PeerId, long Index) : RaftEvent;

    /// <summary>The leader has appended the entry that adds a node as a learner (Rule 22).</summary>
    public sealed record LearnerAdded(string PeerId, string Url, long Index) : RaftEvent;

    /// <summary>The leader has appended the entry that makes a new node or a member a read replica (Rule 22).</summary>
    public sealed record ReadReplicaAdded(string PeerId, long Index) : RaftEvent;

    /// <summary>The leader has appended the joint configuration that adds or removes a voter (Rule 22).</summary>
    public sealed record JointConfigurationEntered(string PeerId, MemberRole Role, long Index) : RaftEvent;

    /// <summary>The leader has appended the entry that completes the addition of a voter (Rule 22).</summary>
    public sealed record MemberAdded(string PeerId, long Index) : RaftEvent;

    /// <summary>The leader has appended the entry that completes the removal of a member (Rule 22).</summary>
    public sealed record MemberRemoved(string PeerId, long Index) : RaftEvent;

    /// <summary>This node has learned that it is not a member as of a committed index (Rule 22).</summary>
    public sealed record RemovedFromCluster(long Index) : RaftEvent;

    /// <summary>The leader has raised the cluster's format (Rule 16).</summary>
    public sealed record FormatUpgraded(int Format) : RaftEvent;

    /// <summary>The preferred leader's startup settings differ from those that it last led with, if any.</summary>
    public sealed record StartupSettingsChanged(int WriteQuorum) : RaftEvent;

    /// <summary>No node knew the cluster time, so the new leader has set it from the wall clocks (Rule 15).</summary>
    public sealed record ClusterTimeInitialized(DateTimeOffset Time) : RaftEvent;

    /// <summary>The leader has started to transfer leadership (Rule 13).</summary>
    public sealed record LeadershipTransferStarted(string PeerId, long Term, LeaderChange Change) : RaftEvent;

    /// <summary>A leadership transfer has timed out, and this node remains the leader.</summary>
    public sealed record LeadershipTransferFailed(string PeerId, long Term, LeaderChange Change) : RaftEvent;

    /// <summary>This node's store has lost acknowledged entries, so the node rejoins as a learner (Rule 11).</summary>
    public sealed record StaleStoreDetected : RaftEvent;

    /// <summary>This node has a grant but no damage, so it rejoins as a learner with its data (Rule 20).</summary>
    public sealed record RebuildDeclined : RaftEvent;

    /// <summary>The leader has allowed a follower to replace its damaged store (Rule 20).</summary>
    public sealed record RebuildGranted(string PeerId, int HealthyVoters) : RaftEvent;

    /// <summary>This node's store, which replaces a damaged one, has caught up and is a voter (Rule 20).</summary>
    public sealed record RebuildCompleted(long Index) : RaftEvent;

    /// <summary>This node refuses a peer's log because that log lacks entries that are committed locally.</summary>
    public sealed record CommittedEntriesMissing(string PeerId, long CommitIndex) : RaftEvent;
}
