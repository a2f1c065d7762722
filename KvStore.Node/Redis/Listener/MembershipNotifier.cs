using KvStore.Node.Replication;

namespace KvStore.Node.Redis;

/// <summary>
/// Tells Redis clients about changes of membership. It publishes the events with which Sentinel announces a new or lost
/// replica and sentinel, and disconnects every client when this node learns that it is not a voting member.
/// </summary>
internal sealed class MembershipNotifier(RedisServer server)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    // The other members that clients know of. The address is null until this node has been connected to the member.
    private readonly Dictionary<string, (Uri? Url, string? RunId)> _announced = [];

    /// <summary>Runs until the node stops.</summary>
    public Task RunAsync(CancellationToken stopping) =>
        Task.WhenAll(AnnounceChangesAsync(stopping), DisconnectUnlessMemberAsync(stopping));

    // Subscribers and caching clients would otherwise wait for messages that never come, and the clients of an empty
    // node would keep finding every key missing. A client that reconnects gets an error that says why.
    private async Task DisconnectUnlessMemberAsync(CancellationToken stopping)
    {
        while (true)
        {
            await server.Loop.ReadWhenAsync(static raft => !IsActive(raft), static _ => true, stopping);
            foreach (var connection in server.Connections)
            {
                connection.RequestClose();
            }

            await server.Loop.ReadWhenAsync(IsActive, static _ => true, stopping);
        }

        static bool IsActive(RaftStatus raft) => raft.MemberStatus == MemberStatus.Active;
    }

    // A new member's Redis address is known only once it has connected, which the log does not show.
    private async Task AnnounceChangesAsync(CancellationToken stopping)
    {
        // These are read on the loop, because a member that is added before the first poll must be announced too.
        var initialPeers = await server.Loop.ReadWhenAsync(
            static raft => raft.IsCaughtUp, static replica => replica.Raft.PeerMembers, stopping);
        foreach (var peer in initialPeers.Where(peer => peer.Role != MemberRole.Learner))
        {
            _announced[peer.NodeId] = default;
        }

        while (true)
        {
            var status = server.Status;
            var leaderUrl = status.IsLeader ? server.Url : ReplicationView.FindLeaderUrl(server.Peers, status);
            if (leaderUrl is not null && status.HasRejoined)
            {
                AnnounceChanges(status, leaderUrl);
            }

            await Task.Delay(PollInterval, stopping);
        }
    }

    private void AnnounceChanges(ReplicaStatus status, Uri leaderUrl)
    {
        foreach (var (url, peer) in ReplicationView.GetConnectedVoters(server.Peers, status))
        {
            if (!_announced.ContainsKey(peer.NodeId))
            {
                Publish("+slave", "slave", url.Authority, url);
                Publish("+sentinel", "sentinel", peer.StoreId ?? url.Authority, url);
            }

            _announced[peer.NodeId] = (url, peer.StoreId);
        }

        foreach (var (id, (url, runId)) in _announced.Where(entry => !IsMember(entry.Key)).ToList())
        {
            _announced.Remove(id);
            if (url is not null)
            {
                Publish("+sdown", "slave", url.Authority, url);
                Publish("+sdown", "sentinel", runId ?? url.Authority, url);
            }
        }

        bool IsMember(string id) =>
            status.Members.Any(member => member.NodeId == id && member.Role != MemberRole.Learner);

        void Publish(string channel, string type, string name, Uri url)
        {
            var message = $"{type} {name} {url.IdnHost} {url.Port} "
                + $"@ {ReplicationView.MasterName} {leaderUrl.IdnHost} {leaderUrl.Port}";
            server.PubSub.Announce(channel, message);
        }
    }
}
