using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// Explains to the operator what the Raft core knows about the cluster's health. Used only on the replication loop.
/// </summary>
internal sealed class ClusterDiagnosis(RaftStatus raft, IPeerNetwork network)
{
    /// <summary>Formats the error of a leader that reaches too few followers to confirm its leadership.</summary>
    public static string DescribeLostQuorum(RaftStatus raft)
    {
        var followers = raft.Peers.Where(peer => peer.Role != MemberRole.Learner).ToList();
        var inactive = followers.Where(peer => !raft.IsActive(peer)).Select(peer => peer.Id).ToList();
        return $"Only {followers.Count - inactive.Count} of {followers.Count} followers respond to this leader, "
            + $"so another node may have been elected: try {string.Join(", ", inactive)}.";
    }

    /// <summary>Returns the configuration errors that keep this node out of the cluster; null if none do.</summary>
    /// <remarks>
    /// While this node has a leader, a refused connection is the other node's problem. So is one to a learner, whose
    /// address can be a mistake, and which cannot help to elect a leader.
    /// </remarks>
    public string? DescribeRefusedConnections()
    {
        if (raft.ActiveLeaderId is not null)
        {
            return null;
        }

        string? refusals = null;
        foreach (var peer in raft.Peers)
        {
            if (IsVoting(peer) && network.GetHandshakeError(peer.Id) is { } refusal)
            {
                refusals = refusals is null ? refusal : $"{refusals} {refusal}";
            }
        }

        return refusals;
    }

    /// <summary>Returns why the cluster cannot accept writes, as this node sees it; null if it can.</summary>
    public string? DescribeProblem()
    {
        if (raft.Role == Role.Leader)
        {
            return DescribeLeaderProblem();
        }

        return raft.ActiveLeaderId is null ? DescribeMissingLeader() : null;
    }

    /// <summary>Returns the state of each peer at a value of <see cref="ClusterTime.Elapsed"/>.</summary>
    public PeerStatus[] CreatePeerStatuses(TimeSpan now)
    {
        var followers = raft.Followers;
        var statuses = new PeerStatus[raft.Peers.Count];
        for (var i = 0; i < statuses.Length; i++)
        {
            var peer = raft.Peers[i];
            var progress = followers.IsEmpty ? null : followers[i];
            statuses[i] = new PeerStatus(
                NodeId: peer.Id,
                Role: peer.Role,
                Condition: DiagnosePeer(peer, progress),
                RejectionReason: peer.RejectionReason,
                SnapshotIndex: peer.SnapshotIndex,
                StoreId: peer.StoreId.Length > 0 ? peer.StoreId : null,
                MatchIndex: progress?.MatchIndex ?? 0,
                VisibleIndex: progress?.Visible.UpTo ?? 0,
                LagEntries: progress is null ? 0 : raft.LastIndex - progress.Visible.UpTo,
                SinceContact: now - peer.LastContactAt,
                IsPaused: progress?.IsPaused ?? false);
        }

        return statuses;
    }

    private static bool IsVoting(Peer peer) => peer.Role != MemberRole.Learner;

    private string? DescribeLeaderProblem()
    {
        if (raft.HasLostQuorum)
        {
            return DescribeLostQuorum(raft);
        }

        var connected = CountConnectedPeers();
        var writeQuorum = raft.Settings!.WriteQuorum;
        if (connected >= writeQuorum)
        {
            var usable = connected - CountFollowersWithoutStore();
            return usable >= writeQuorum
                ? null
                : $"{usable} of {raft.FollowerCount} followers are reachable and can open their data; {writeQuorum} "
                    + "are needed to confirm a write. Start the nodes that are down, or lower the write quorum.";
        }

        return $"{connected} of {raft.FollowerCount} followers are reachable; {writeQuorum} are needed to confirm a "
            + $"write. Start {ListDisconnectedPeers()}, or lower the write quorum.";
    }

    private string DescribeMissingLeader()
    {
        foreach (var peer in raft.Peers)
        {
            if (IsVoting(peer) && peer is { RejectionReason: { } reason, IsConnected: true })
            {
                return reason;
            }
        }

        var nodes = raft.FollowerCount + 1;
        var reachable = CountConnectedPeers() + 1;
        if (raft.ClusterId.Length == 0 && reachable < nodes)
        {
            return $"{reachable} of {nodes} nodes are reachable; all are needed to bootstrap a new cluster. "
                + $"Start {ListDisconnectedPeers()}.";
        }

        var nonMembers = raft.KnownNodes.Where(peer => peer is { IsMember: false, IsConnected: true });
        if (raft.ClusterId.Length == 0 && nonMembers.Select(peer => peer.Id).ToList() is [_, ..] others)
        {
            var ids = string.Join(", ", others);
            return $"NODES lacks {ids}, which connected to this node, so a cluster exists already, and this node waits "
                + $"for its leader. To bootstrap a new cluster instead, stop {ids}.";
        }

        var electionQuorum = Quorums.ForClusterSize(nodes).Election;
        if (reachable < electionQuorum)
        {
            return $"{reachable} of {nodes} nodes are reachable; {electionQuorum} are needed to elect a leader. "
                + $"Start {ListDisconnectedPeers()}.";
        }

        return "The cluster has no leader; an election is in progress.";
    }

    private string ListDisconnectedPeers() =>
        string.Join(", ", raft.Peers.Where(peer => !peer.IsConnected && IsVoting(peer)).Select(peer => peer.Id));

    // A node that cannot open its store stays connected, but accepts no entries until it may rebuild.
    private int CountFollowersWithoutStore()
    {
        var count = 0;
        foreach (var follower in raft.Followers)
        {
            count += follower is { Peer.IsConnected: true, IsDamaged: true, IsVoter: false } && IsVoting(follower.Peer)
                ? 1
                : 0;
        }

        return count;
    }

    private int CountConnectedPeers()
    {
        var count = 0;
        foreach (var peer in raft.Peers)
        {
            count += peer.IsConnected && IsVoting(peer) ? 1 : 0;
        }

        return count;
    }

    /// <param name="progress">The peer's replication progress; null unless this node is the leader.</param>
    private PeerCondition DiagnosePeer(Peer peer, Progress? progress) => peer switch
    {
        { IsConnected: false } => PeerCondition.Disconnected,
        { RejectionReason: not null } => PeerCondition.Refusing,
        _ when !raft.IsActive(peer) => PeerCondition.Unresponsive,
        _ when progress is null => PeerCondition.Healthy,
        _ when progress.IsDamaged => PeerCondition.Damaged,
        _ when progress.IsPaused => PeerCondition.Paused,
        { SnapshotIndex: > 0 } => PeerCondition.InstallingSnapshot,
        _ when !progress.IsProbed => PeerCondition.Unprobed,
        _ when progress.MatchIndex < Math.Min(progress.CatchUpIndex, raft.LastIndex) => PeerCondition.CatchingUp,
        { Role: MemberRole.Learner } => PeerCondition.NewMember,
        _ when !progress.IsVoter => PeerCondition.Learner,
        _ => PeerCondition.Healthy,
    };
}
