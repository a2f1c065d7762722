using System.Net;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Peers;

/// <summary>
/// The part of the <see cref="Handshake"/> that both ends of a connection play: what this node tells the other, and
/// what it learns from it. Thread-safe.
/// </summary>
internal sealed class Handshaker(
    NodeOptions options, NodeStatus nodeStatus, NodeStore store, AdvertisedAddresses addresses, PeerIpCache ips)
{
    private readonly string _nodeIds = string.Join(',', options.Nodes);
    private readonly string _processId = Guid.NewGuid().ToString();
    private long _sequence;

    /// <summary>Creates the handshake that this node sends to a peer, in a request or a response.</summary>
    public Handshake Create(RemoteNode peer)
    {
        var status = nodeStatus.Current;
        return new Handshake
        {
            From = options.NodeId,
            To = peer.Id,
            Nodes = _nodeIds,
            ProcessId = _processId,
            Sequence = Interlocked.Increment(ref _sequence),
            ClusterId = status.ClusterId,
            Shard = options.Sharding?.Name,
            Zone = options.Zone,
            CommitIndex = status.CommitIndex,
            PublicUrl = addresses.GetPublicUrl(),
            RedisUrl = addresses.RedisUrl,
            PeerUrl = addresses.GetPeerUrl(),
            ConfiguredUrl = options.Url is { } url ? new Uri(url) : null,
            Format = options.Format,
            WrittenFormat = store.State.Visible.Format,
            KnownIps = ips.DescribeConnected(),
        };
    }

    /// <summary>Records what a peer has said in a successful handshake.</summary>
    public void Apply(RemoteNode peer, Handshake handshake, IPAddress? ip)
    {
        peer.ApplyHandshake(handshake);
        if (handshake.ClusterId == nodeStatus.Current.ClusterId)
        {
            ips.Learn(handshake.KnownIps);
        }

        nodeStatus.Replacement = null;
        peer.LastKnownIp = ip is { IsIPv4MappedToIPv6: true } ? ip.MapToIPv4() : ip;
    }

    /// <summary>Returns why the two nodes' formats are incompatible (Rule 16); null if they are not.</summary>
    /// <remarks>Both ends of a connection check, because the older one may not know that it is too old.</remarks>
    public string? ValidateFormat(Handshake peer, string peerId)
    {
        if (peer.Format < FormatVersions.OldestPeer)
        {
            return $"{peerId} runs a release that is too old to share a cluster with {options.NodeId}: stop all nodes "
                + "and proxies, and start them with the new release. See docs/how-to/upgrade.md.";
        }

        if (peer.Format < store.State.Visible.Format)
        {
            return DescribeOutdatedNode(peerId);
        }

        return peer.WrittenFormat > options.Format ? DescribeOutdatedNode(options.NodeId) : null;
    }

    /// <summary>Returns the error for a peer of another cluster; null if the two nodes can belong to one.</summary>
    /// <remarks>
    /// Raft ignores the messages of another cluster, but pub/sub does not. A node that has committed nothing can have
    /// the ID of an abandoned bootstrap, which Raft replaces.
    /// </remarks>
    public string? ValidateCluster(Handshake peer, string peerId)
    {
        // Such a member would route requests wrongly once it leads.
        if (peer.Shard != options.Sharding?.Name)
        {
            return $"SHARD is '{peer.Shard}' on {peerId}, but '{options.Sharding?.Name}' on {options.NodeId}: give all "
                + "nodes of a shard the same SHARD and SHARDS.";
        }

        var status = nodeStatus.Current;
        var isForeign = status is { ClusterId: not null, CommitIndex: > 0 }
            && peer is { ClusterId: not null, CommitIndex: > 0 }
            && peer.ClusterId != status.ClusterId;
        return isForeign
            ? $"{peerId} belongs to cluster {peer.ClusterId}, but {options.NodeId} belongs to cluster "
                + $"{status.ClusterId}: correct the address, or start the misplaced node with an empty DATA_DIR."
            : null;
    }

    /// <summary>Returns why the two nodes cannot bootstrap a cluster together; null if they can or need not.</summary>
    /// <remarks>Once a cluster exists, Raft decides what a non-member may do: either list can be outdated.</remarks>
    public string? ValidateNodeList(Handshake request)
    {
        var self = options.NodeId;
        var isBootstrap = request.ClusterId is null && nodeStatus.Current.ClusterId is null;
        if (request.Nodes == _nodeIds || !isBootstrap)
        {
            return null;
        }

        return _nodeIds.Length == 0
            ? $"{self} uses JOIN, but {request.From} expects it to have the same NODES: give it that list."
            : $"NODES names {_nodeIds} on {self} and {request.Nodes} on {request.From}: give every node the same list.";
    }

    private static string DescribeOutdatedNode(string nodeId) =>
        $"{nodeId} runs an older version than the others and cannot read their data format: upgrade it.";
}
