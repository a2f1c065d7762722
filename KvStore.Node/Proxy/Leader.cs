using System.Net;

namespace KvStore.Node.Proxy;

/// <summary>A node that has reported itself as the leader of a term, with the addresses at which to reach it.</summary>
/// <param name="Address">The node's HTTP address: the one in <c>NODES</c>, as resolved by service discovery.</param>
/// <param name="RedisEndPoint">Null if the node has no Redis listener, or its release predates the proxy.</param>
/// <param name="RedisUsesTls">Whether the Redis listener requires TLS.</param>
/// <param name="Retired">
/// Canceled when another leader is known, or when this one has not been confirmed for longer than
/// <see cref="ProxyOptions.LeaderTimeout"/>. A request that is in flight then may never get a response.
/// </param>
internal sealed record Leader(
    string NodeId, long Term, Uri Address, DnsEndPoint? RedisEndPoint, bool RedisUsesTls, CancellationToken Retired);
