namespace KvStore.Storage;

/// <summary>A shard that belongs to a cluster, with or without slots, or once did.</summary>
/// <param name="Address">Its entry in <c>SHARDS</c>, for the nodes whose settings lack it; or empty.</param>
/// <param name="Version">Orders the records of one name: that with the higher version is the later one.</param>
public sealed record ShardMember(string Name, string Address, long Version = 1, bool IsRemoved = false);
