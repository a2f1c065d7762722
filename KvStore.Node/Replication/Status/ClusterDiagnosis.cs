using KvStore.Client;
using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// Explains to the operator what the Raft core knows about the cluster's health. Used only on the replication loop.
/// </summary>
/// <param name="getSnapshotProgress">Returns how far the snapshot for a peer has come; null if there is none.</param>
internal sealed class ClusterDiagnosis(
    RaftStatus raft, IPeerNetwork network, Func<string, SnapshotProgressInfo?> getSnapshotProgress)
{
    /// <summary>Formats the error of a leader that has too few followers to commit or to confirm a read.</summary>
    public static string DescribeLostQuorum(RaftStatus raft)
    {
        var followers = raft.Followers.Where(follower => IsVoting(follower.Peer)).ToList();
        var silent = followers.FindAll(
            follower => !raft.IsActive(follower.Peer) || follower is { IsProbed: false, IsDamaged: false });
        var withoutData = followers.Except(silent).Where(follower => !follower.IsVoter).ToList();

        var unreachable = $"Only {followers.Count - silent.Count} of {followers.Count} followers respond to this "
            + $"leader, so another node may have been elected: try {List(silent)}.";
        var unusable = $"This leader cannot count on {List(withoutData)}, whose data is damaged or lost. "
            + "See docs/how-to/recover.md#corrupt-data.";
        return withoutData is [] ? unreachable : silent is [] ? unusable : $"{unreachable} {unusable}";

        static string List(List<Progress> followers) => string.Join(", ", followers.Select(each => each.Peer.Id));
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

        var refusals = raft.Peers.Where(IsVoting).Select(peer => network.GetHandshakeError(peer.Id)).OfType<string>();
        return string.Join(' ', refusals) is { Length: > 0 } text ? text : null;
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
            var (state, cause) = DiagnosePeer(peer, progress);
            statuses[i] = new PeerStatus(
                NodeId: peer.Id,
                Role: peer.Role,
                IsConnected: peer.IsConnected,
                State: state,
                Cause: cause,
                StoreId: peer.StoreId.Length > 0 ? peer.StoreId : null,
                MatchIndex: progress?.MatchIndex ?? 0,
                VisibleIndex: progress?.Visible.UpTo ?? 0,
                LagEntries: progress is null ? 0 : raft.LastIndex - progress.Visible.UpTo,
                SinceContact: now - peer.LastContactAt,
                IsPaused: progress?.IsPaused ?? false,
                Snapshot: getSnapshotProgress(peer.Id),
                Cooldown: raft.GetCooldown(peer));
        }

        return statuses;
    }

    private static bool IsVoting(Peer peer) => peer.Role.IsVoting;

    private string? DescribeLeaderProblem()
    {
        if (raft.HasLostQuorum)
        {
            return DescribeLostQuorum(raft);
        }

        var withoutStore = raft.Followers
            .Where(follower => follower is { LacksStore: true, Peer.IsConnected: true } && IsVoting(follower.Peer))
            .Select(follower => follower.Peer.Id)
            .ToList();
        var usable = CountConnectedPeers() - withoutStore.Count;
        var writeQuorum = raft.Settings!.WriteQuorum;
        var condition = withoutStore is [] ? "are reachable" : "are reachable and can open their data";
        return usable >= writeQuorum
            ? null
            : $"{usable} of {raft.FollowerCount} followers {condition}; {writeQuorum} are needed to confirm a write. "
                + $"{DescribeRemedy(withoutStore)}, or lower the write quorum.";
    }

    private string DescribeMissingLeader()
    {
        var refusing = raft.Peers.FirstOrDefault(
            peer => IsVoting(peer) && peer is { RejectionReason: not null, IsConnected: true });
        if (refusing?.RejectionReason is { } reason)
        {
            return reason;
        }

        var nodes = raft.FollowerCount + 1;
        var isReadReplica = raft.OwnRole == MemberRole.ReadReplica;
        var reachable = CountConnectedPeers() + (isReadReplica ? 0 : 1);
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
        var noun = raft.Members.Any(member => member.Role == MemberRole.ReadReplica) ? "voters" : "nodes";
        if (reachable < electionQuorum)
        {
            return $"{reachable} of {nodes} {noun} are reachable; {electionQuorum} are needed to elect a leader. "
                + $"Start {ListDisconnectedPeers()}.";
        }

        var withoutData = raft.Peers.Where(HasLostVote).Select(peer => peer.Id).ToList();
        if (reachable - withoutData.Count < electionQuorum)
        {
            return $"{reachable - withoutData.Count} of {nodes} {noun} are reachable and have their data; "
                + $"{electionQuorum} are needed to elect a leader. {DescribeRemedy(withoutData)}.";
        }

        var hasCluster = raft.ClusterId.Length > 0 || raft.Peers.Any(peer => peer.CommitIndex > 0);
        return hasCluster && raft is { LastIndex: 0, IsStoreListed: false }
            ? "The cluster has no leader, and this node is empty, so it waits for the others to elect one. If they "
                + "have lost their data too, see docs/how-to/backup.md#restore-a-whole-cluster."
            : "The cluster has no leader, and is trying to elect one. If this persists, start the nodes that are down, "
                + "and see docs/how-to/recover.md#corrupt-data.";
    }

    private string ListDisconnectedPeers() =>
        string.Join(", ", raft.Peers.Where(peer => !peer.IsConnected && IsVoting(peer)).Select(peer => peer.Id));

    // Rule 11: a vote counts only if it comes from the store that the configuration lists. This node cannot tell
    // if it has no configuration yet, or if the peer may know a later one.
    private bool HasLostVote(Peer peer) => peer is { IsConnected: true, StoreId.Length: > 0, Role.IsVoting: true }
        && peer.CommitIndex <= raft.LastIndex
        && raft.Members.FirstOrDefault(member => member.NodeId == peer.Id) is { StoreId: [_, ..] listed }
        && listed != peer.StoreId;

    private string DescribeRemedy(List<string> withoutData)
    {
        var damaged = $"{string.Join(", ", withoutData)} (see docs/how-to/recover.md#corrupt-data)";
        return (ListDisconnectedPeers(), withoutData) switch
        {
            (var down, []) => $"Start {down}",
            ("", _) => $"Repair {damaged}",
            (var down, _) => $"Start {down}, or repair {damaged}",
        };
    }

    private int CountConnectedPeers() => raft.Peers.Count(peer => peer.IsConnected && IsVoting(peer));

    /// <summary>Returns the most important fact about a peer.</summary>
    /// <param name="progress">The peer's replication progress; null unless this node is the leader.</param>
    private (string State, string? Cause) DiagnosePeer(Peer peer, Progress? progress) => peer switch
    {
        { IsConnected: false } => ("unreachable", $"There is no connection to {peer.Id}."),
        { RejectionReason: { } reason } => ("refused", reason),
        _ when !raft.IsActive(peer) =>
            ("unreachable", $"{peer.Id} is connected but not responding: its disk hangs or its machine is overloaded."),
        _ when progress is null => ("healthy", null),
        _ when progress.IsDamaged =>
            ("damaged", $"The data of {peer.Id} is damaged, and the node asks to rebuild it."),
        _ when progress.IsPaused => ("paused", $"The operator has paused replication to {peer.Id}."),
        { Snapshot: { } snapshot } when getSnapshotProgress(peer.Id) is { } bytes =>
            ("snapshot", $"{peer.Id} is installing a snapshot at version {snapshot.Index}: {bytes}."),
        _ when !progress.IsProbed => ("catching-up", $"{peer.Id} has not reported its log position yet."),
        _ when progress.MatchIndex < Math.Min(progress.CatchUpIndex, raft.LastIndex) =>
            ("catching-up", $"{peer.Id} is receiving the entries that it missed."),
        { Role: MemberRole.Learner } =>
            ("catching-up", $"{peer.Id} is a new member, and a learner until it is promoted."),
        { Role: MemberRole.ReadReplica } when !progress.IsStoreListed =>
            ("catching-up", $"{peer.Id} has a new store, and serves reads in a moment."),
        _ when !progress.IsStoreListed =>
            ("new-disk", $"{peer.Id} has a new store and is a learner until it is promoted."),
        _ => ("healthy", null),
    };
}
