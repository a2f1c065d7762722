namespace KvStore.Node.Redis;

/// <summary>
/// Makes Redis clients discover a new leader promptly; left alone, they take many seconds to notice. Clients that
/// listen for failover announcements get one. Other connections are closed, so that their clients reconnect and look
/// for the leader. Connections used only for pub/sub stay open, because any node can serve them.
/// Connections from a proxy are handed back to it when this node stops leading.
/// </summary>
internal sealed class FailoverNotifier(RedisServer server)
{
    // If all connections of StackExchange.Redis were closed at once instead of sending a message to this channel, it
    // would subscribe to each of its channels several times.
    private const string StackExchangeChannel = PubSubBroker.StackExchangeChannel;

    private readonly string _nodeId = server.Options.NodeId;
    private string? _leaderId;
    private Uri? _announcedUrl; // It outlives the previous leader's membership.

    /// <summary>Reacts to every change of leader, until the node stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            var (leaderId, leaderKnownAt) = await server.Loop.ReadWhenAsync(
                HasLeaderChanged,
                replica => (GetLeaderId(replica.Raft), replica.Reporting.Publisher.LeaderKnownAt),
                stopping);
            var previousLeaderId = _leaderId;
            _leaderId = leaderId;

            // CLIENT UNPAUSE goes to the new leader, so a pause here would still be in force after a failback.
            server.Pause.ResumeIfOlderThan(leaderId is null ? long.MaxValue : leaderKnownAt);
            CloseStaleConnections(previousLeaderId, leaderKnownAt);
            if (leaderId is not null)
            {
                AnnounceLeader();
            }

            if (leaderId != _nodeId)
            {
                foreach (var relayed in server.Connections.Where(connection => connection.RequiresLeader))
                {
                    relayed.RequestClose();
                }
            }
        }
    }

    private static string? GetLeaderId(RaftStatus raft) => raft.HasLostQuorum ? null : raft.ActiveLeaderId;

    // A follower that has merely lost its leader keeps its clients, because they can still read.
    private bool HasLeaderChanged(RaftStatus raft)
    {
        var leaderId = GetLeaderId(raft);
        return leaderId != _leaderId && (leaderId is not null || _leaderId == _nodeId);
    }

    private void CloseStaleConnections(string? previousLeaderId, long leaderKnownAt)
    {
        var isLeader = _leaderId == _nodeId;
        var connections = server.Connections;

        // An application that subscribes to the announcement normally keeps its connections. It reacts by querying all
        // nodes, however, and waits for seconds on one that is down. So if the previous leader is down, the new leader
        // closes those connections too, because reconnecting is faster.
        var isPreviousLeaderUp =
            server.Status.Peers.Any(peer => peer.NodeId == previousLeaderId && peer.IsConnected);
        var subscribers = server.PubSub.GetSubscribers(Encoding.UTF8.GetBytes(StackExchangeChannel)).ToHashSet();
        var exemptApplications = connections
            .Where(_ => !isLeader || isPreviousLeaderUp)
            .Where(connection => connection.Subscriber is { } subscriber && subscribers.Contains(subscriber))
            .Select(connection => connection.Application)
            .ToHashSet();

        foreach (var connection in connections.Where(connection => connection.Relay is null))
        {
            var connectedAfterChange = _leaderId is not null && connection.ConnectedAt >= leaderKnownAt;
            if (connectedAfterChange || connection.IsPubSubOnly || exemptApplications.Contains(connection.Application))
            {
                continue;
            }

            if (isLeader)
            {
                // A client that already knows the new leader may have writes in flight, so it stays connected.
                connection.RequestCloseUnlessLeaderKnown();
            }
            else
            {
                connection.RequestClose();
            }
        }
    }

    private void AnnounceLeader()
    {
        server.PubSub.Announce(StackExchangeChannel, "*");

        var to = _leaderId == _nodeId ? server.Url : server.Peers.Find(_leaderId)?.RedisUrl;
        if (to is null)
        {
            return;
        }

        var from = _announcedUrl ?? server.Url;
        _announcedUrl = to;
        var message = $"{ReplicationView.MasterName} {from.IdnHost} {from.Port} {to.IdnHost} {to.Port}";
        server.PubSub.Announce("+switch-master", message);
    }
}
