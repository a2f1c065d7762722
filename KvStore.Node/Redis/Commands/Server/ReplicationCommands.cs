using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>
/// The commands by which clients find out who leads. Every node answers what clients ask of Redis Sentinel, so one that
/// knows some of them finds the new leader by itself.
/// </summary>
internal static class ReplicationCommands
{
    public const string MasterName = "mymaster"; // As Redis names it where nobody has chosen.

    public static ConnectionCommand[] All { get; } =
    [
        new("role", 1, "noscript loading stale fast", Role),
        new("sentinel", -2, "noscript loading stale", Sentinel),
    ];

    /// <summary>The section of <c>INFO</c>.</summary>
    public static IEnumerable<string> Describe(RedisConnection connection)
    {
        var listener = connection.Listener;
        var status = StatusFor(connection);
        return
        [
            .. status.IsWritableLeader
                ? DescribeFollowers(FollowersOf(listener, status))
                : DescribeLeader(LeaderOf(listener, status), status),
            $"master_replid:{status.ClusterId}", $"master_repl_offset:{status.LastIndex}",
        ];
    }

    // For a client that is about to be told whether this node leads.
    private static ReplicaStatus StatusFor(RedisConnection connection)
    {
        var status = connection.Listener.Loop.Status;
        connection.Calls.HaveFoundLeader = status.IsWritableLeader;
        return status;
    }

    private static IEnumerable<string> DescribeFollowers(List<(Uri Url, PeerStatus Status)> followers) =>
    [
        "role:master", $"connected_slaves:{followers.Count}",
        .. followers.Select((follower, i) =>
            $"slave{i}:ip={follower.Url.IdnHost},port={follower.Url.Port},state=online,"
                + $"offset={follower.Status.MatchIndex},lag={follower.Status.SinceContact?.TotalSeconds:0}"),
    ];

    private static IEnumerable<string> DescribeLeader(Uri? leader, ReplicaStatus status) =>
    [
        "role:slave", $"master_host:{leader?.IdnHost}", $"master_port:{leader?.Port ?? 0}",
        $"master_link_status:{(leader is null ? "down" : "up")}",
        $"slave_repl_offset:{status.LastIndex}",
        "slave_read_only:1",
        "connected_slaves:0",
    ];

    private static Reply Role(RedisConnection connection, Arguments request)
    {
        var listener = connection.Listener;
        var status = StatusFor(connection);
        if (status.IsWritableLeader)
        {
            var followers = FollowersOf(listener, status).Select(follower =>
                (Reply)new Reply[] { follower.Url.IdnHost, $"{follower.Url.Port}", $"{follower.Status.MatchIndex}" });
            return new Reply[] { "master", status.LastIndex, followers.ToArray() };
        }

        var leader = LeaderOf(listener, status);
        var last = status.LastIndex;
        return new Reply[]
        {
            "slave",
            leader?.IdnHost ?? "",
            leader?.Port ?? 0,
            leader is null ? "connect" : "connected",
            last
        };
    }

    private static Reply Sentinel(RedisConnection connection, Arguments request)
    {
        connection.Calls.AreForSentinel ??= true;
        var listener = connection.Listener;
        var status = connection.Listener.Loop.Status;
        var own = new SentinelInstance(listener.Url, status.StoreId, status.LastIndex, TimeSpan.Zero);
        var others = FollowersOf(listener, status).ConvertAll(other => new SentinelInstance(
            other.Url, other.Status.StoreId, other.Status.MatchIndex, other.Status.SinceContact ?? TimeSpan.Zero));
        var leader = status.IsWritableLeader ? own : others.Find(other => other.Url == LeaderOf(listener, status));
        var isNamed = request.Count == 3 && request.GetString(2) == MasterName;
        return request.GetString(1).ToUpperInvariant() switch
        {
            "MYID" when request.Count == 2 => own.RunId ?? "",
            "MASTERS" when request.Count == 2 =>
                leader is null ? Array.Empty<Reply>() : new[] { DescribeMaster(leader, status) },
            "GET-MASTER-ADDR-BY-NAME" when request.Count == 3 =>
                isNamed && leader is not null
                    ? new Reply[] { leader.Url.IdnHost, $"{leader.Url.Port}" }
                    : Reply.NullArray,
            "MASTER" or "REPLICAS" or "SLAVES" or "SENTINELS" or "CKQUORUM" when !isNamed || leader is null =>
                throw new CommandException("ERR No such master with that name"),
            "MASTER" => DescribeMaster(leader, status),
            "REPLICAS" or "SLAVES" =>
                others
                    .Append(own)
                    .Where(node => node != leader)
                    .Select(node => DescribeReplica(node, leader))
                    .ToArray(),
            "SENTINELS" => others.Select(DescribeSentinel).ToArray(),
            "CKQUORUM" => Reply.Status(
                $"OK {others.Count + 1} usable Sentinels. Quorum and failover authorization can be reached"),
            _ => throw ServerCommands.UnknownSubcommand(request),
        };
    }

    private static Reply DescribeMaster(SentinelInstance node, ReplicaStatus status)
    {
        var others = $"{status.Peers.Count(peer => peer.IsConnected)}";
        return Describe(
            node, MasterName, "master",
            [
                .. RoleOf("master"),
                "config-epoch",
                $"{status.Term}",
                "num-slaves",
                others,
                "num-other-sentinels",
                others,
                "quorum",
                $"{Quorums.ForClusterSize(status.Peers.Count + 1).Election}",
                "failover-timeout",
                "10000",
                "parallel-syncs",
                "1",
            ]);
    }

    private static Reply DescribeReplica(SentinelInstance node, SentinelInstance leader) => Describe(
        node, node.Url.Authority, "slave",
        [
            .. RoleOf("slave"), "master-link-down-time", "0", "master-link-status", "ok", "master-host",
            leader.Url.IdnHost,
            "master-port", $"{leader.Url.Port}", "slave-priority", "100", "slave-repl-offset", $"{node.LogIndex}",
            "replica-announced", "1",
        ]);

    private static Reply DescribeSentinel(SentinelInstance node) => Describe(
        node, node.RunId ?? node.Url.Authority, "sentinel",
        ["last-hello-message", node.SinceContactMs, "voted-leader", "?", "voted-leader-epoch", "0"]);

    private static Reply Describe(SentinelInstance node, string name, string kind, Reply[] more) => Reply.Map(
    [
        "name", name, "ip", node.Url.IdnHost, "port", $"{node.Url.Port}", "runid", node.RunId ?? "", "flags", kind,
        "link-pending-commands", "0", "link-refcount", "1", "last-ping-sent", "0", "last-ok-ping-reply",
        node.SinceContactMs,
        "last-ping-reply", node.SinceContactMs, "down-after-milliseconds", "1000", .. more,
    ]);

    private static Reply[] RoleOf(string role) =>
        ["info-refresh", "0", "role-reported", role, "role-reported-time", "0"];

    // Where clients reach the leader that a follower hears.
    private static Uri? LeaderOf(RedisListener listener, ReplicaStatus status) =>
        listener.Loop.FindPeer(status.LeaderId)?.RedisUrl;

    // The other nodes that answer this one, and that clients can reach.
    private static List<(Uri Url, PeerStatus Status)> FollowersOf(RedisListener listener, ReplicaStatus status) =>
    [
        .. from peer in status.Peers
           let url = listener.Loop.FindPeer(peer.NodeId)!.RedisUrl
           where peer.IsConnected && url is not null
           select (url, peer),
    ];

    /// <summary>A node, as Redis Sentinel sees one.</summary>
    private sealed record SentinelInstance(Uri Url, string? RunId, long LogIndex, TimeSpan SinceContact)
    {
        public string SinceContactMs => $"{SinceContact.TotalMilliseconds:0}";
    }
}
