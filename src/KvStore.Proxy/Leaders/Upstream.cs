using System.Net;

namespace KvStore.Proxy;

/// <summary>A node to which the proxy relays clients: the leader of one term, or a node that serves readers.</summary>
internal sealed class Upstream(NodeClaim claim, CancellationToken retired)
{
    /// <summary>
    /// Whether the node had stopped answering, or was replaced without its knowledge, so that waiting for its
    /// responses is pointless. It is set before <see cref="Retired"/> is canceled.
    /// </summary>
    public volatile bool HasVanished;

    public NodeClaim Claim => claim;

    public string NodeId => claim.NodeId;

    public long Term => claim.Term;

    /// <summary>The commit index at the latest poll. What is sent from now on is logged after it.</summary>
    public long CommitIndex
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>
    /// Canceled when another leader is known, or when this one has not been confirmed for longer than
    /// <see cref="ProxyOptions.LeaderTimeout"/>. A request that is in flight then may never get a response.
    /// For a node that serves readers, it is canceled when the node is no longer fit for that.
    /// </summary>
    public CancellationToken Retired => retired;
}

/// <summary>What a node has said about itself in one poll.</summary>
/// <param name="Address">The node's HTTP address, as resolved by service discovery.</param>
/// <param name="RedisEndPoint">Null if the node has no Redis listener.</param>
/// <param name="RedisUsesTls">Whether the Redis listener requires TLS.</param>
/// <param name="WriteTimeout">How long it lets a request wait for its quorum.</param>
internal sealed record NodeClaim(
    string NodeId, long Term, Uri Address, DnsEndPoint? RedisEndPoint, bool RedisUsesTls, TimeSpan WriteTimeout)
{
    /// <summary>How near the node is to the proxy. It is set only for a node that serves readers.</summary>
    public Proximity Proximity { get; init; }
}

/// <summary>How near a node is to the proxy, from the nearest to the most distant.</summary>
internal enum Proximity
{
    /// <summary>The node is in the proxy's zone, or the proxy has no zone.</summary>
    Local,

    /// <summary>The node is a voter elsewhere. Voters are usually in one region, as writes wait for them.</summary>
    RemoteVoter,

    /// <summary>The node is a read replica elsewhere, perhaps in another region.</summary>
    RemoteReadReplica,
}
