using KvStore.Client;

namespace KvStore.Node.Replication;

/// <summary>
/// An immutable summary of a node's Raft state and its view of its peers, which any thread can read. The HTTP API
/// exposes it as <see cref="ReplicationInfo"/>.
/// </summary>
/// <param name="Role"><c>follower</c>, <c>candidate</c> or <c>leader</c>.</param>
/// <param name="HasLostQuorum">
/// Whether this node is the leader but cannot reach a commit quorum, so another leader may have been elected.
/// </param>
/// <param name="LeaderId">The leader that this node is in contact with, or its own ID; null if there is none.</param>
/// <param name="LeaderSince">When this node learned of the current leader.</param>
/// <param name="ClusterId">Null until the node has joined a cluster.</param>
/// <param name="LastIndex">The index of the last entry that is on disk.</param>
/// <param name="FirstIndex">The index of the oldest entry that has not been compacted.</param>
/// <param name="Problem">Why the node cannot serve normally, as a message for the operator; null if it can.</param>
/// <param name="IsExcluded">Whether a problem of this node makes it unhealthy, whatever its peers do.</param>
/// <param name="Members">The members of the latest configuration, committed or not.</param>
/// <param name="FollowerCount">The number of members that can acknowledge a write.</param>
/// <param name="HasRejoined">Whether the node is a member that has caught up with a leader since it started.</param>
/// <param name="IsLeadershipInDoubt">See <see cref="RaftStatus.IsLeadershipInDoubt"/>.</param>
internal sealed record ReplicaStatus(
    string NodeId,
    string Role,
    bool HasLostQuorum,
    string? LeaderId,
    long Term,
    DateTimeOffset? LeaderSince,
    string? ClusterId,
    string StoreId,
    long LastIndex,
    long CommitIndex,
    long AppliedIndex,
    long FirstIndex,
    ClusterSettings? Settings,
    string? Problem,
    bool IsExcluded,
    IReadOnlyList<PeerStatus> Peers,
    IReadOnlyList<Member> Members,
    bool IsChangingMembers,
    int FollowerCount,
    bool HasRejoined,
    bool IsLeadershipInDoubt)
{
    /// <summary>Why the leader has been elected; null if there is none.</summary>
    public LeaderChange? LeaderChange { get; init; }

    /// <summary>The followers that should serve readers; null unless this node leads, and knows them.</summary>
    public IReadOnlyList<string>? ReadableFollowers { get; init; }

    /// <summary>The clusters that this one has been recovered from; null for none.</summary>
    public IReadOnlyList<string>? FormerClusterIds { get; init; }

    /// <inheritdoc cref="RaftStatus.QuorumRoundTrip"/>
    public TimeSpan QuorumRoundTrip { get; init; }

    /// <summary>Changes with the node's leadership, the members and the <see cref="ReadableFollowers"/>.</summary>
    public long Version { get; init; }

    /// <summary>The lag that delays writes; null if it is off or there is no follower.</summary>
    public LagInfo? SimulatedLag =>
        Settings is { MaxDelayMs: > 0 } && FollowerCount > 0 ? new(Settings.MinDelayMs, Settings.MaxDelayMs) : null;

    public bool IsLeader => Role == "leader";

    /// <summary>Whether this node is the leader and reaches enough followers to commit writes.</summary>
    public bool IsWritableLeader => IsLeader && !HasLostQuorum;

    /// <summary>Whether this node follows a leader, or is the leader and can commit.</summary>
    public bool HasLeader => LeaderId is not null && !HasLostQuorum;

    /// <summary>Returns the name that the HTTP API and the metrics use for a role.</summary>
    public static string GetRoleName(MemberRole role) => role switch
    {
        MemberRole.Voter => MemberInfo.Voter,
        MemberRole.Learner => MemberInfo.Learner,
        MemberRole.Incoming => MemberInfo.Joining,
        MemberRole.ReadReplica => MemberInfo.ReadReplica,
        MemberRole.Demoting => MemberInfo.Demoting,
        _ => MemberInfo.Leaving,
    };

    /// <summary>Returns the health of each voting follower; nothing unless this node is the leader.</summary>
    public IEnumerable<(string Follower, bool IsHealthy)> GetFollowerHealth() =>
        from peer in IsLeader ? Peers : []
        where peer.Role.IsVoting
        select (peer.NodeId, peer.State == "healthy");

    /// <summary>Returns the number of members in every role; nothing unless this node is the leader.</summary>
    public IEnumerable<(string Role, int Count)> CountMembers() =>
        from role in IsLeader ? Enum.GetValues<MemberRole>() : []
        select (GetRoleName(role), Members.Count(member => member.Role == role));

    /// <summary>
    /// Returns how many followers a committed, successful write needs, and how many votes a candidate needs besides
    /// its own; nothing unless this node is the leader.
    /// </summary>
    public IEnumerable<(string Purpose, int Followers)> GetQuorums()
    {
        if (!IsLeader || Settings is null)
        {
            return [];
        }

        var quorums = Quorums.ForClusterSize(FollowerCount + 1);
        return [("write", Math.Max(Settings.WriteQuorum, quorums.Commit)), ("election", quorums.Election - 1)];
    }
}
