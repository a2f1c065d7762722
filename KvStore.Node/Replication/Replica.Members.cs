namespace KvStore.Node.Replication;

/// <content>Passes membership changes on to the network and to clients (Rule 22 in docs/replication.md).</content>
internal sealed partial class Replica
{
    private IReadOnlyList<Member>? _peerMembers; // The list that the output was last given.
    private volatile MemberStatus _memberStatus;
    private volatile string? _joinProblem;
    private bool _hasRejoined;

    /// <summary>Whether this node is part of its cluster. Thread-safe.</summary>
    public MemberStatus MemberStatus => _memberStatus;

    /// <summary>What <c>JOIN</c> is waiting for, for the status of a node without a cluster. Thread-safe.</summary>
    public string? JoinProblem { set => _joinProblem = value; }

    private string? DescribeMemberStatus() => _memberStatus switch
    {
        MemberStatus.Removed =>
            $"{_options.NodeId} has been removed from the cluster, and its data is out of date. Use another node. "
            + "Stop this one, or add it back with 'kvstore member add'.",
        MemberStatus.Joining =>
            $"{_options.NodeId} is not a voting member of the cluster yet. It serves requests once it has been added, "
            + "by JOIN or 'kvstore member add', and has caught up. Until then, use another node.",
        _ => null,
    };

    // Must precede the messages of a step, because they can be for a new peer.
    private void PublishMembers()
    {
        _hasRejoined = _raft.MemberStatus == MemberStatus.Active && (_hasRejoined || _raft.IsCaughtUp);
        if (_raft.MemberStatus == _memberStatus && ReferenceEquals(_raft.PeerMembers, _peerMembers))
        {
            return;
        }

        var hasJustBeenRemoved = _raft.IsRemoved && _memberStatus != MemberStatus.Removed;
        _memberStatus = _raft.MemberStatus;
        _peerMembers = _raft.PeerMembers;
        Statistics.Followers = [.. _peerMembers.Where(peer => peer.Role != MemberRole.Learner).Select(GetId)];
        _output.SetPeers(_peerMembers);
        if (hasJustBeenRemoved)
        {
            _output.DisconnectPeers();
        }

        RefreshStatus();

        static string GetId(Member member) => member.NodeId;
    }
}
