using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// Passes membership changes on to the network and to clients (Rule 22 in docs/replication.md). Members must be used on
/// the replication loop unless they are documented as thread-safe.
/// </summary>
internal sealed class MembershipPublisher(string nodeId, RaftStatus raft, IPeerNetwork network)
{
    private IReadOnlyList<Member>? _peers; // The list that the network was last given.
    private volatile MemberStatus _status;
    private volatile bool _isReadReplica;

    /// <summary>Whether this node is part of its cluster. Thread-safe.</summary>
    public MemberStatus Status => _status;

    /// <inheritdoc cref="ReplicaStatus.HasRejoined"/>
    public bool HasRejoined { get; private set; }

    /// <summary>Why this node serves no clients, as a message for them; null if it does. Thread-safe.</summary>
    public string? Problem => _status switch
    {
        MemberStatus.Removed =>
            $"{nodeId} has been removed from the cluster, and its data is out of date. Use another node. "
            + "Stop this one, or add it back with 'kvstore member add'.",
        MemberStatus.Joining when _isReadReplica =>
            $"{nodeId} is a new read replica. It serves requests once it has caught up. Until then, use another node.",
        MemberStatus.Joining =>
            $"{nodeId} is not a voting member of the cluster yet. It serves requests once it has been added, "
            + "by JOIN or 'kvstore member add', and has caught up. Until then, use another node.",
        _ => null,
    };

    /// <summary>Publishes the members. It must precede a step's messages, which can be for a new peer.</summary>
    /// <returns>Whether the members or this node's status have changed.</returns>
    public bool Publish()
    {
        HasRejoined = raft.MemberStatus == MemberStatus.Active && (HasRejoined || raft.IsCaughtUp);
        if (raft.MemberStatus == MemberStatus.Joining)
        {
            _isReadReplica = raft.OwnRole == MemberRole.ReadReplica;
        }

        if (raft.MemberStatus == _status && ReferenceEquals(raft.PeerMembers, _peers))
        {
            return false;
        }

        var hasJustBeenRemoved = raft.IsRemoved && _status != MemberStatus.Removed;
        _status = raft.MemberStatus;
        _peers = raft.PeerMembers;
        network.SetPeers(_peers);
        if (hasJustBeenRemoved)
        {
            network.DisconnectPeers();
        }

        return true;
    }
}
