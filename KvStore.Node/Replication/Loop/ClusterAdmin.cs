using KvStore.Node.Execution;

namespace KvStore.Node.Replication;

/// <summary>
/// The operations that change the cluster's settings, its leader or its members (Rule 22 in docs/replication.md, and
/// Rule 13). Each waits for its outcome. Thread-safe.
/// </summary>
internal sealed class ClusterAdmin(ReplicationLoop loop, NodeStatus status, CommandQueue commands, TimeProvider time)
{
    // Covers a leadership transfer, or the election after a failure of the leader in the middle of a change.
    private static readonly TimeSpan MemberChangeTimeout = TimeSpan.FromSeconds(15);

    private static readonly TimeSpan BusyTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan BusyRetryInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>Changes the cluster settings by appending a configuration entry.</summary>
    /// <param name="change">Computes the new settings from the latest ones in the log.</param>
    /// <returns>Null once the change is committed; otherwise an error message.</returns>
    public async Task<string?> UpdateSettingsAsync(Func<ClusterSettings, ClusterSettings> change)
    {
        var command = new PendingCommand(key: default, time.GetTimestamp())
        {
            UpdateSettings = change,
            RequiresCommit = true,
        };
        return await commands.RunAsync(command) switch
        {
            WriteResult.Success => null,
            WriteResult.NotLeader { LeaderId: { } leader } => $"The leader is {leader}: send the request there.",
            WriteResult.Unknown unknown =>
                $"The change is in the log but not committed, so it may or may not take effect. {unknown.Reason}",
            WriteResult.Rejected rejected => rejected.Reason,
            _ => "The cluster has no leader: try again in a few seconds.",
        };
    }

    /// <summary>Makes a node the preferred leader, and waits until it has become the leader.</summary>
    /// <returns>Null on success; otherwise an error message.</returns>
    public async Task<string?> TransferLeadershipAsync(string to, TimeSpan timeout)
    {
        if (await UpdateSettingsAsync(settings => settings with { PreferredLeader = to }) is { } error)
        {
            return error;
        }

        loop.Post(static replica => replica.RaftNode.ResetCooldowns());
        var leaderId = await loop.ReadWhenAsync(
            raft => raft.ActiveLeaderId == to, timeout, replica => replica.Raft.ActiveLeaderId);
        if (leaderId == to)
        {
            return null;
        }

        return $"{to} is now the preferred leader, but could not take over yet. "
            + "It will once it has caught up, and its disk, its free space and its links have been about as good as "
            + "the other nodes' for a while. See \"Who leads\" in docs/replication.md.";
    }

    /// <summary>Prepares a shutdown. A leader transfers leadership to a follower and waits for the transfer.</summary>
    /// <returns>Whether this node was the leader and no longer is.</returns>
    public async Task<bool> ResignLeadershipAsync(TimeSpan timeout)
    {
        if (status.HaltReason is not null)
        {
            return false; // A halted replica neither leads nor learns of a leader.
        }

        var wasLeader = await loop.QueryAsync(static replica =>
        {
            replica.Resign();
            return replica.Raft.Role == Role.Leader;
        });

        // A follower waits only for the end of the step, in which it tells its leader that it is stopping.
        return await loop.ReadWhenAsync(
            raft => !wasLeader
                || (!raft.IsTransferringLeadership && (raft.ActiveLeaderId is not null || raft.Peers.Count == 0)),
            timeout,
            replica => wasLeader && replica.Raft.Role != Role.Leader);
    }

    /// <summary>Adds a node as a learner or a read replica, and waits until that is committed.</summary>
    /// <returns>Null on success. <see cref="RefusalKind.Busy"/> also stands for an unknown outcome.</returns>
    public Task<MemberChangeRefusal?> AddMemberAsync(string nodeId, string url, bool isReadReplica = false) =>
        ChangeMembersAsync(
            raft => raft.AddMember(nodeId, url, isReadReplica),
            raft => raft.CommittedMembers.Any(member => member.NodeId == nodeId && member.Url == url));

    /// <summary>Makes a read replica a voter, and waits until that is committed. A learner needs nothing.</summary>
    /// <inheritdoc cref="AddMemberAsync" path="/returns"/>
    public Task<MemberChangeRefusal?> PromoteMemberAsync(string nodeId) => ChangeMembersAsync(
        raft => raft.PromoteMember(nodeId),
        raft => raft.CommittedMembers.Any(
            member => member.NodeId == nodeId && member.Role is MemberRole.Voter or MemberRole.Learner));

    /// <summary>Makes a member a read replica, and waits until that is committed.</summary>
    /// <inheritdoc cref="AddMemberAsync" path="/returns"/>
    public Task<MemberChangeRefusal?> DemoteMemberAsync(string nodeId) => ChangeMembersAsync(
        raft => raft.DemoteMember(nodeId),
        raft => raft.CommittedMembers.Any(member => member.NodeId == nodeId && member.Role == MemberRole.ReadReplica));

    /// <summary>Removes a member, and waits until that is committed.</summary>
    /// <inheritdoc cref="AddMemberAsync" path="/returns"/>
    public Task<MemberChangeRefusal?> RemoveMemberAsync(string nodeId) => ChangeMembersAsync(
        raft => raft.RemoveMember(nodeId),
        raft => raft.CommittedMembers.All(member => member.NodeId != nodeId)
            || (raft.IsRemoved && nodeId == status.Current.NodeId));

    private async Task<MemberChangeRefusal?> ChangeMembersAsync(
        Func<RaftNode, MemberChangeRefusal?> start, Func<RaftStatus, bool> isComplete)
    {
        var startedAt = time.GetTimestamp();
        while (await loop.QueryAsync(replica => start(replica.RaftNode)) is { } refusal)
        {
            if (refusal.Kind != RefusalKind.Busy || time.GetElapsedTime(startedAt) > BusyTimeout)
            {
                return refusal;
            }

            await Task.Delay(BusyRetryInterval, time);
        }

        return await loop.ReadWhenAsync(isComplete, MemberChangeTimeout, replica => isComplete(replica.Raft))
            ? null
            : new MemberChangeRefusal(
                RefusalKind.Busy,
                "The change is not complete, and may or may not take effect. Check GET /admin/members; repeating the "
                    + "request is safe.");
    }
}
