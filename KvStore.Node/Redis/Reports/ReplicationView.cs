using KvStore.Node.Peers;
using KvStore.Node.Replication;

namespace KvStore.Node.Redis;

/// <summary>
/// Presents the Raft cluster in Redis's terms, where the leader is a master and a follower is a replica.
/// </summary>
internal static class ReplicationView
{
    /// <summary>The name of the master in Sentinel replies. It is the name in Redis's sample configuration.</summary>
    public const string MasterName = "mymaster";

    /// <summary>
    /// Returns this node's status for a reply that reveals its role, and records on the connection whether the
    /// client has been told that this node is the leader.
    /// </summary>
    public static ReplicaStatus GetStatusForClient(RedisConnection connection)
    {
        var status = connection.Server.Status;
        if (connection.RequiresLeader)
        {
            // The primary endpoint looks like a master without replicas, so that its clients never try another address.
            return status with { Role = "leader", HasLostQuorum = false, Peers = [] };
        }

        if (connection.IsReader)
        {
            return status with { Role = "follower" };
        }

        connection.KnowsNodeIsLeader = status.IsWritableLeader;
        return status;
    }

    /// <summary>Returns the master that a replica names to a client. For a reader it is the primary endpoint.</summary>
    public static Uri? FindMasterUrl(RedisConnection connection, ReplicaStatus status)
    {
        if (connection.Relay?.Reader is not { } reader)
        {
            return FindLeaderUrl(connection.Server.Peers, status);
        }

        var shards = connection.Server.Options.Sharding;
        return shards?.Find(shards.Name) is { } shard
            ? new UriBuilder("redis", shard.Host, shard.Port).Uri
            : new Uri($"redis://{reader.Primary}");
    }

    /// <summary>Returns the Redis address of the leader, or null if the leader is unknown or is this node.</summary>
    public static Uri? FindLeaderUrl(PeerDirectory peers, ReplicaStatus status) =>
        peers.Find(status.LeaderId)?.RedisUrl;

    /// <summary>
    /// Returns the peers that can be offered to clients: the voters that are connected to this node and serve Redis
    /// clients. A learner refuses requests, and a member that is leaving is about to, unless it still leads.
    /// </summary>
    public static List<(Uri Url, PeerStatus Status)> GetConnectedVoters(PeerDirectory peers, ReplicaStatus status) =>
    [
        .. from peer in status.Peers
           let url = peers.Find(peer.NodeId)?.RedisUrl
           where peer.IsConnected && url is not null && IsOffered(status, peer.NodeId)
           select (url, peer),
    ];

    /// <summary>Returns the peers that a sentinel lists: the connected voters, except for silent followers.</summary>
    public static List<(Uri Url, PeerStatus Status)> GetAvailableVoters(RedisServer server, ReplicaStatus status) =>
        GetConnectedVoters(server.Peers, status)
            .FindAll(peer => peer.Status.NodeId == status.LeaderId || !server.SilentPeers.Contains(peer.Status.NodeId));

    /// <summary>Returns whether a node is the leader, or a voter that is neither joining nor leaving.</summary>
    public static bool IsOffered(ReplicaStatus status, string nodeId) =>
        nodeId == status.LeaderId
        || status.Members.Any(member => member.NodeId == nodeId && member.Role == MemberRole.Voter);

    /// <summary>Returns the lines of the Replication section of <c>INFO</c>.</summary>
    public static IEnumerable<string> GetInfoSection(RedisConnection connection)
    {
        var peers = connection.Server.Peers;
        var status = GetStatusForClient(connection);
        var roleLines = status.IsWritableLeader
            ? DescribeAsMaster(GetConnectedVoters(peers, status))
            : DescribeAsReplica(FindMasterUrl(connection, status), status);

        // The log takes the place of the backlog, and an offset is a log index.
        return
        [
            .. roleLines,
            $"master_replid:{status.ClusterId}",
            $"master_repl_offset:{status.LastIndex}",
            "repl_backlog_active:1",
            $"repl_backlog_first_byte_offset:{status.FirstIndex}",
            $"simulated_lag_min_ms:{status.SimulatedLag?.MinDelayMs ?? 0}",
            $"simulated_lag_max_ms:{status.SimulatedLag?.MaxDelayMs ?? 0}",
        ];
    }

    private static IEnumerable<string> DescribeAsMaster(List<(Uri Url, PeerStatus Status)> followers) =>
    [
        "role:master",
        $"connected_slaves:{followers.Count}",
        .. followers.Select((follower, i) =>
            $"slave{i}:ip={follower.Url.IdnHost},port={follower.Url.Port},state=online,"
            + $"offset={follower.Status.MatchIndex},lag={follower.Status.SinceContact?.TotalSeconds:0}"),
    ];

    private static IEnumerable<string> DescribeAsReplica(Uri? leaderUrl, ReplicaStatus status) =>
    [
        "role:slave",
        $"master_host:{leaderUrl?.IdnHost}",
        $"master_port:{leaderUrl?.Port ?? 0}",
        $"master_link_status:{(leaderUrl is null ? "down" : "up")}",
        status.Peers.FirstOrDefault(peer => peer.NodeId == status.LeaderId).SinceContact is { } silence
            ? $"master_last_io_seconds_ago:{silence.TotalSeconds:0}"
            : $"master_last_io_seconds_ago:{(leaderUrl is null ? -1 : 0)}",
        $"slave_repl_offset:{status.LastIndex}",
        "slave_read_only:1",
        "connected_slaves:0",
    ];
}
