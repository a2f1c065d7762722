using System.Net;

namespace KvStore.Proxy;

/// <summary>A node that has reported itself as the leader of a term, with the addresses at which to reach it.</summary>
internal sealed class Leader(LeaderClaim claim, CancellationToken retired)
{
    /// <summary>
    /// Whether the node had stopped answering, or was replaced without its knowledge, so that waiting for its
    /// responses is pointless. It is set before <see cref="Retired"/> is canceled.
    /// </summary>
    public volatile bool HasVanished;

    public LeaderClaim Claim => claim;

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
    /// </summary>
    public CancellationToken Retired => retired;
}

/// <summary>What a node that claims to lead has said about itself in one poll.</summary>
/// <param name="Address">The node's HTTP address, as resolved by service discovery.</param>
/// <param name="RedisEndPoint">Null if the node has no Redis listener.</param>
/// <param name="RedisUsesTls">Whether the Redis listener requires TLS.</param>
/// <param name="WriteTimeout">How long it lets a request wait for its quorum.</param>
internal sealed record LeaderClaim(
    string NodeId, long Term, Uri Address, DnsEndPoint? RedisEndPoint, bool RedisUsesTls, TimeSpan WriteTimeout);
