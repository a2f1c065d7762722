namespace KvStore.Raft;

/// <summary>What a node knows about another node, regardless of role and term.</summary>
public sealed class Peer
{
    internal Peer(string id) => Id = id;

    /// <summary>The peer's node ID.</summary>
    public string Id { get; }

    /// <summary>Whether the peer is one of <see cref="RaftStatus.Peers"/>, and not just a connected node.</summary>
    public bool IsMember { get; internal set; }

    /// <summary>The peer's role in the latest configuration; a learner if that does not list it.</summary>
    public MemberRole Role { get; internal set; } = MemberRole.Learner;

    /// <summary>The address that the peer announced for itself when it last connected; null for none.</summary>
    public string? Url { get; internal set; }

    /// <summary>The zone that the peer announced when it last connected; null for none.</summary>
    public string? Zone { get; internal set; }

    /// <summary>Whether a connection to the peer is open.</summary>
    public bool IsConnected { get; internal set; }

    /// <summary>The newest format version that the peer can read, as announced when it last connected.</summary>
    public int Format { get; internal set; } = FormatVersions.OldestPeer;

    /// <summary>
    /// The monotonic time of the peer's last message; null if it has sent none. A leader counts only responses.
    /// </summary>
    public TimeSpan? LastContactAt { get; internal set; }

    /// <summary>The monotonic time of its last response to a pre-vote of this node; null if there is none.</summary>
    internal TimeSpan? LastPreVoteResponseAt { get; set; }

    /// <summary>The store ID in the peer's last message.</summary>
    public string StoreId { get; internal set; } = "";

    /// <summary>Why the peer refuses to join this node's cluster; null if it has not refused.</summary>
    public string? RejectionReason { get; internal set; }

    /// <summary>The snapshot that the driver must keep open for the peer; null for none.</summary>
    public OutgoingSnapshot? Snapshot { get; internal set; }

    /// <summary>The index of the snapshot that is being sent to the peer; 0 for none, or if it is suspended.</summary>
    public long SnapshotIndex => Snapshot is { IsSuspended: false } snapshot ? snapshot.Index : 0;

    /// <summary>The highest chunk number of the latest snapshot that the driver was asked to send the peer.</summary>
    public int LastChunkNumber { get; internal set; }

    /// <summary>How often in a row the peer has failed as a leader, or in becoming one (Rule 13).</summary>
    internal int FailureCount { get; set; }

    /// <summary>The monotonic time until which the peer should not lead, because of those failures.</summary>
    internal TimeSpan CooldownEndsAt { get; set; } = TimeSpan.MinValue;

    /// <summary>The monotonic time of the last of those failures.</summary>
    internal TimeSpan FailedAt { get; set; }

    /// <summary>The commit index in the peer's last message.</summary>
    public long CommitIndex { get; internal set; }

    /// <summary>When a non-member is next sent <see cref="NotMember"/>.</summary>
    internal TimeSpan NextNoticeAt { get; set; }

    /// <summary>What the current connection can carry.</summary>
    internal LinkEstimate Link { get; set; } = new();
}
