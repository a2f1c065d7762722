namespace KvStore.Node.Replication;

/// <summary>The most important fact about a peer, which determines its state and the explanation of it.</summary>
internal enum PeerCondition
{
    Healthy,
    Disconnected,
    Refusing,
    Unresponsive,
    Damaged,
    Paused,
    InstallingSnapshot,
    Unprobed,
    CatchingUp,
    Learner,
    NewMember,
}

/// <summary>A node's view of one peer. The indexes and the lag are 0 unless the node is the leader.</summary>
/// <remarks>The loop publishes this far more often than anyone reads it, so the texts are built on demand.</remarks>
/// <param name="RejectionReason">Why the peer refuses to join this node's cluster; null if it has not refused.</param>
/// <param name="SnapshotIndex">The index of the snapshot that is being sent to the peer; 0 for none.</param>
/// <param name="StoreId">The ID of the peer's store; null if it is not known yet.</param>
/// <param name="VisibleIndex">The index up to which every entry is visible on the peer.</param>
/// <param name="LagEntries">The number of the leader's entries after <paramref name="VisibleIndex"/>.</param>
/// <param name="SinceContact">The time since the peer's last message; null if there has been none.</param>
/// <param name="IsPaused">Whether the operator has paused replication to the peer.</param>
internal readonly record struct PeerStatus(
    string NodeId,
    MemberRole Role,
    PeerCondition Condition,
    string? RejectionReason,
    long SnapshotIndex,
    string? StoreId,
    long MatchIndex,
    long VisibleIndex,
    long LagEntries,
    TimeSpan? SinceContact,
    bool IsPaused)
{
    public bool IsConnected => Condition != PeerCondition.Disconnected;

    /// <summary>The peer's state as the HTTP API names it, such as <c>healthy</c> or <c>catching-up</c>.</summary>
    public string State => Description.State;

    /// <summary>An explanation of the state for the operator; null if the peer is healthy.</summary>
    public string? Cause => Description.Cause;

    private (string State, string? Cause) Description => Condition switch
    {
        PeerCondition.Disconnected => ("unreachable", $"There is no connection to {NodeId}."),
        PeerCondition.Refusing => ("refused", RejectionReason),
        PeerCondition.Unresponsive =>
            ("unreachable", $"{NodeId} is connected but not responding: its disk hangs or its machine is overloaded."),
        PeerCondition.Damaged => ("damaged", $"The data of {NodeId} is damaged, and the node asks to rebuild it."),
        PeerCondition.Paused => ("paused", $"The operator has paused replication to {NodeId}."),
        PeerCondition.InstallingSnapshot =>
            ("snapshot", $"{NodeId} is installing a snapshot at version {SnapshotIndex}."),
        PeerCondition.Unprobed => ("catching-up", $"{NodeId} has not reported its log position yet."),
        PeerCondition.CatchingUp => ("catching-up", $"{NodeId} is receiving the entries that it missed."),
        PeerCondition.Learner => ("new-disk", $"{NodeId} has a new store and is a learner until it is promoted."),
        PeerCondition.NewMember => ("catching-up", $"{NodeId} is a new member, and a learner until it is promoted."),
        _ => ("healthy", null),
    };
}
