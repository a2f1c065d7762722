using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>A node's view of one peer. The indexes and the lag are 0 unless the node is the leader.</summary>
/// <param name="State">Its state as the HTTP API names it, such as <c>healthy</c> or <c>catching-up</c>.</param>
/// <param name="Cause">An explanation of the state for the operator; null if the peer is healthy.</param>
/// <param name="StoreId">The ID of the peer's store; null if it is not known yet.</param>
/// <param name="VisibleIndex">The index up to which every entry is visible on the peer.</param>
/// <param name="LagEntries">The number of the leader's entries after <paramref name="VisibleIndex"/>.</param>
/// <param name="SinceContact">The time since the peer's last message; null if there has been none.</param>
/// <param name="IsPaused">Whether the operator has paused replication to the peer.</param>
/// <param name="Snapshot">How far the snapshot for the peer has come; null if there is none.</param>
/// <param name="Cooldown">For how long the peer is still passed over as a leader; null if it is not.</param>
internal readonly record struct PeerStatus(
    string NodeId,
    MemberRole Role,
    bool IsConnected,
    string State,
    string? Cause,
    string? StoreId,
    long MatchIndex,
    long VisibleIndex,
    long LagEntries,
    TimeSpan? SinceContact,
    bool IsPaused,
    SnapshotProgressInfo? Snapshot = null,
    TimeSpan? Cooldown = null);
