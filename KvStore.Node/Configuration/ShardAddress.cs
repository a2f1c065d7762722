namespace KvStore.Node.Configuration;

/// <summary>Where the primary endpoint of a shard is. One entry of <c>SHARDS</c>.</summary>
/// <param name="Host">The host for Redis clients. An IPv6 address has no brackets, as in Redis's replies.</param>
/// <param name="Url">The URL for HTTP clients, without a path.</param>
/// <param name="PeerUrl">The URL for the other shards.</param>
internal sealed record ShardAddress(string Name, string Host, int Port, string Url, Uri PeerUrl)
{
    /// <summary>The address for Redis clients, as in a <c>MOVED</c> error.</summary>
    public string RedisAddress => $"{Host}:{Port}";

    /// <summary>The entry in <c>SHARDS</c>.</summary>
    public string Entry => $"{Name}={(Host.Contains(':') ? $"[{Host}]" : Host)}:{Port} {Url} {PeerUrl}";

    /// <summary>Returns whether an address is the <see cref="RedisAddress"/>.</summary>
    public bool IsAt(Uri address) => address.Port == Port && address.IdnHost == Host;
}
