namespace KvStore.Node.Replication;

/// <content>The operator's membership changes (Rule 22 in docs/replication.md).</content>
internal sealed partial class ReplicationLoop
{
    // Covers a leadership transfer, or the election after a failure of the leader in the middle of a change.
    private static readonly TimeSpan MemberChangeTimeout = TimeSpan.FromSeconds(15);

    private static readonly TimeSpan BusyTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan BusyRetryInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>Adds a node as a learner, and waits until that is committed.</summary>
    /// <returns>Null on success. <see cref="RefusalKind.Busy"/> also stands for an unknown outcome.</returns>
    public Task<MemberChangeRefusal?> AddMemberAsync(string nodeId, string url) => ChangeMembersAsync(
        raft => raft.AddMember(nodeId, url),
        raft => raft.CommittedMembers.Any(member => member.NodeId == nodeId && member.Url == url));

    /// <summary>Removes a member, and waits until that is committed.</summary>
    /// <inheritdoc cref="AddMemberAsync" path="/returns"/>
    public Task<MemberChangeRefusal?> RemoveMemberAsync(string nodeId) => ChangeMembersAsync(
        raft => raft.RemoveMember(nodeId),
        raft => raft.CommittedMembers.All(member => member.NodeId != nodeId)
            || (raft.IsRemoved && nodeId == _replica.Status.NodeId));

    private async Task<MemberChangeRefusal?> ChangeMembersAsync(
        Func<RaftNode, MemberChangeRefusal?> start, Func<RaftNode, bool> isComplete)
    {
        var startedAt = Timestamp;
        while (await QueryAsync(replica => start(replica.Raft)) is { } refusal)
        {
            if (refusal.Kind != RefusalKind.Busy || ElapsedSince(startedAt) > BusyTimeout)
            {
                return refusal;
            }

            await Task.Delay(BusyRetryInterval, _time);
        }

        return await ReadWhenAsync(isComplete, MemberChangeTimeout, replica => isComplete(replica.Raft))
            ? null
            : new MemberChangeRefusal(
                RefusalKind.Busy,
                "The change is not complete, and may or may not take effect. Check GET /admin/members; repeating the "
                    + "request is safe.");
    }
}
