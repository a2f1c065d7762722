using KvStore.Node.Peers;
using KvStore.Node.Replication;

namespace KvStore.Node.Redis;

/// <summary>
/// Tells Redis clients about changes among the members. It publishes the events with which Sentinel announces a replica
/// and a sentinel that is new, down or back, and disconnects every client when this node learns that it is no member.
/// </summary>
internal sealed class MembershipNotifier(RedisServer server)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    // The other members that clients know of. The address is null until a poll finds the member available.
    private readonly Dictionary<string, Announcement> _announced = [];

    private long _polledAt;

    /// <summary>Starts the tasks, which run until the node stops.</summary>
    public Task[] Start(CancellationToken stopping) =>
        [AnnounceChangesAsync(stopping), DisconnectUnlessMemberAsync(stopping)];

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
        // A client reacts to an event by asking for the replicas, so that list changes first.
        server.SilentPeers = FindSilentPeers();
        var available = ReplicationView.GetAvailableVoters(server, status);
        foreach (var (url, peer) in available)
        {
            var current = new Announcement(url, peer.StoreId, server.Peers.Find(peer.NodeId)?.Connection);
            if (!_announced.TryGetValue(peer.NodeId, out var previous))
            {
                Publish("+slave", "slave", url.Authority, url);
                Publish("+sentinel", "sentinel", peer.StoreId ?? url.Authority, url);
            }
            else if (previous.IsDown || (previous.Url is null && server.Statistics[Counter.SentinelLookups] > 0))
            {
                // A peer's first connection is news only if a client may have seen a list without it.
                PublishState("-sdown", current);
            }
            else if (previous.Url is not null && previous.Connection != current.Connection)
            {
                // It was gone between two polls, and a client may have seen a list without it.
                PublishState("+sdown", previous);
                PublishState("-sdown", current);
            }

            _announced[peer.NodeId] = current;
        }

        // A leader that is down is announced once it has a successor, and so counts as a replica.
        var missing = _announced.Keys.Except(available.Select(peer => peer.Status.NodeId));
        foreach (var id in missing.Where(id => id != status.LeaderId).ToList())
        {
            if (_announced.Remove(id, out var previous) && !previous.IsDown)
            {
                PublishState("+sdown", previous);
            }

            if (status.Members.Any(member => member.NodeId == id && member.Role != MemberRole.Learner))
            {
                _announced[id] = previous with { Connection = null, IsDown = previous.Url is not null };
            }
        }

        void PublishState(string channel, Announcement node)
        {
            if (node.Url is { } url)
            {
                Publish(channel, "slave", url.Authority, url);
                Publish(channel, "sentinel", node.RunId ?? url.Authority, url);
            }
        }

        void Publish(string channel, string type, string name, Uri url)
        {
            var message = $"{type} {name} {url.IdnHost} {url.Port} "
                + $"@ {ReplicationView.MasterName} {leaderUrl.IdnHost} {leaderUrl.Port}";
            server.PubSub.Announce(channel, message);
        }
    }

    // Silence counts up to the previous poll. A node that was itself held up has then read what was waiting.
    private List<string> FindSilentPeers()
    {
        var members = server.Peers.Members;
        var latest = _polledAt;
        _polledAt = server.Time.GetTimestamp();
        return
        [
            .. from peer in members
               let receivedAt = peer.Connection?.LastReceivedAt ?? latest
               where server.Time.GetElapsedTime(receivedAt, latest) > ConnectionSlot.SilenceTimeout
               select peer.Id,
        ];
    }

    private readonly record struct Announcement(
        Uri? Url, string? RunId, PeerConnection? Connection, bool IsDown = false);
}
