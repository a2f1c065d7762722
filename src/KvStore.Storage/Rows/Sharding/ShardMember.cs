namespace KvStore.Storage;

/// <summary>A shard that belongs to a cluster, with or without slots, or once did.</summary>
/// <param name="Address">Its entry in <c>SHARDS</c>, for the nodes whose settings lack it; or empty.</param>
/// <param name="Version">Orders the records of one incarnation: that with the higher version is the later one.</param>
public sealed record ShardMember(string Name, string Address, long Version = 1, bool IsRemoved = false)
{
    /// <summary>
    /// Rises when another replication group takes the name, or when the operator declares the shard lost. It is 0 for
    /// the shards with which the cluster was created, and for those that joined before format 7.
    /// </summary>
    public long Incarnation { get; init; }

    /// <summary>The ID of the incarnation's replication group; empty if it is lost, or precedes format 7.</summary>
    public string ClusterId { get; init; } = "";

    /// <summary>Whether the operator has removed the shard without moving its slots away.</summary>
    public bool IsLost => IsRemoved && Incarnation > 0 && ClusterId == "";

    /// <summary>Orders the records of one name, so that all shards come to keep the same: the greatest.</summary>
    internal static Comparer<ShardMember> Order { get; } = Comparer<ShardMember>.Create((x, y) =>
        x.CompareIncarnation(y) is not 0 and var order
            ? order
            : (x.Version, x.IsRemoved, x.ClusterId != "").CompareTo((y.Version, y.IsRemoved, y.ClusterId != "")));

    /// <summary>Returns a positive number if this incarnation replaces another, and 0 if they are the same.</summary>
    /// <remarks>Two successors that start at once can choose the same number. Their IDs then decide.</remarks>
    public int CompareIncarnation(ShardMember other) => Incarnation != other.Incarnation || Incarnation == 0
        ? Incarnation.CompareTo(other.Incarnation)
        : string.CompareOrdinal(ClusterId, other.ClusterId);

    /// <summary>Returns the record of the next incarnation.</summary>
    /// <param name="clusterId">The ID of its replication group; empty if the shard is lost.</param>
    public ShardMember CreateSuccessor(string clusterId, string address) =>
        new(Name, address, Version + 1, IsRemoved: clusterId == "")
        {
            Incarnation = Incarnation + 1,
            ClusterId = clusterId,
        };
}
