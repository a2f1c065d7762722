using KvStore.Commands;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Resp;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>
/// The <c>SENTINEL</c> command. Every node acts as a Redis Sentinel, so a client that knows some of the nodes finds the
/// leader on its own.
/// </summary>
internal static class SentinelCommands
{
    // The subcommands are not declared, because only Sentinel has this command and Redis's ACL rules cannot name them.
    public static ConnectionCommand[] All { get; } =
    [
        new("sentinel", arity: -2, NoScript | Loading | Stale | Sentinel, AclCategories.Connection, Execute),
    ];

    private static Reply Execute(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(
            connection.Relay is not null,
            "ERR unknown command 'SENTINEL': the primary endpoint follows the leader, and needs no Sentinel");
        connection.Calls.IsSentinelClient ??= true;
        var server = connection.Server;

        // StackExchange.Redis sends SENTINEL MASTERS to every server, only to learn what kind it is.
        if (!(connection.IsStackExchangeRedis && request.Is(1, "MASTERS"u8)))
        {
            server.Statistics.Add(Counter.SentinelLookups);
        }

        var status = server.Status;
        var self = new Instance(server.Url, status.StoreId, status.LastIndex, SinceContact: TimeSpan.Zero);
        var peers = ReplicationView.GetAvailableVoters(server, status).ConvertAll(peer => new Instance(
            peer.Url, peer.Status.StoreId, peer.Status.MatchIndex, peer.Status.SinceContact ?? TimeSpan.Zero));
        var leaderUrl = ReplicationView.FindLeaderUrl(server.Peers, status);
        var leader = status.IsWritableLeader ? self : peers.Find(peer => peer.Url == leaderUrl);

        // The master that the request names, or null if the name is wrong or there is no leader.
        var master = request.Count == 3 && request.GetExcerpt(2) == ReplicationView.MasterName ? leader : null;
        return request.GetExcerpt(1).ToUpperInvariant() switch
        {
            "MYID" when request.Count == 2 => self.RunId ?? "",
            "MASTERS" when request.Count == 2 =>
                leader is null ? Array.Empty<Reply>() : new[] { DescribeMaster(leader, status, peers.Count) },
            "GET-MASTER-ADDR-BY-NAME" when request.Count == 3 =>
                master is null ? Reply.NullArray : new Reply[] { master.Url.IdnHost, $"{master.Url.Port}" },
            "MASTER" or "REPLICAS" or "SLAVES" or "SENTINELS" or "CKQUORUM" when master is null =>
                throw new CommandException("ERR No such master with that name"),
            "MASTER" => DescribeMaster(master, status, peers.Count),
            "REPLICAS" or "SLAVES" => peers.Append(self)
                .Where(node => node != master && (node != self || ReplicationView.IsOffered(status, status.NodeId)))
                .Select(node => DescribeReplica(node, master))
                .ToArray(),
            "SENTINELS" => peers.Select(DescribeSentinel).ToArray(),
            "CKQUORUM" => Reply.Status(
                $"OK {peers.Count + 1} usable Sentinels. Quorum and failover authorization can be reached"),
            _ => throw Subcommand.Unknown(request),
        };
    }

    private static Reply DescribeMaster(Instance master, ReplicaStatus status, int otherNodes) => Reply.Map(
    [
        .. GetCommonFields(master, ReplicationView.MasterName, "master"),
        .. GetRoleFields("master"),
        "config-epoch", $"{status.Term}",
        "num-slaves", $"{otherNodes}",
        "num-other-sentinels", $"{otherNodes}",
        "quorum", $"{Quorums.ForClusterSize(status.FollowerCount + 1).Election}",
        "failover-timeout", "10000",
        "parallel-syncs", "1",
    ]);

    private static Reply DescribeReplica(Instance replica, Instance master) => Reply.Map(
    [
        .. GetCommonFields(replica, replica.Url.Authority, "slave"),
        .. GetRoleFields("slave"),
        "master-link-down-time", "0",
        "master-link-status", "ok",
        "master-host", master.Url.IdnHost,
        "master-port", $"{master.Url.Port}",
        "slave-priority", "100",
        "slave-repl-offset", $"{replica.LogIndex}",
        "replica-announced", "1",
    ]);

    private static Reply DescribeSentinel(Instance sentinel) => Reply.Map(
    [
        .. GetCommonFields(sentinel, sentinel.RunId ?? sentinel.Url.Authority, "sentinel"),
        "last-hello-message", sentinel.SinceContactMs,
        "voted-leader", "?",
        "voted-leader-epoch", "0",
    ]);

    private static Reply[] GetCommonFields(Instance node, string name, string flags) =>
    [
        "name", name,
        "ip", node.Url.IdnHost,
        "port", $"{node.Url.Port}",
        "runid", node.RunId ?? "",
        "flags", flags,
        "link-pending-commands", "0",
        "link-refcount", "1",
        "last-ping-sent", "0",
        "last-ok-ping-reply", node.SinceContactMs,
        "last-ping-reply", node.SinceContactMs,
        "down-after-milliseconds", flags == "master" ? "1000" : $"{ConnectionSlot.SilenceTimeout.TotalMilliseconds:0}",
    ];

    private static Reply[] GetRoleFields(string role) =>
        ["info-refresh", "0", "role-reported", role, "role-reported-time", "0"];

    /// <summary>A node as Redis Sentinel reports it. The store ID serves as the run ID.</summary>
    private sealed record Instance(Uri Url, string? RunId, long LogIndex, TimeSpan SinceContact)
    {
        public string SinceContactMs => $"{SinceContact.TotalMilliseconds:0}";
    }
}
