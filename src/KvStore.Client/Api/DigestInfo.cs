namespace KvStore.ServiceDefaults.Cluster;

/// <summary>
/// The response to <c>GET /replication/digest</c>. Nodes with equal digests at the same log index hold identical data.
/// </summary>
/// <param name="Count">The number of keys in all databases, including expired keys that await deletion.</param>
public sealed record DigestInfo(long Index, long Count, string Digest);
