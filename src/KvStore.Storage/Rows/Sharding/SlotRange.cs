namespace KvStore.Storage;

/// <summary>Consecutive hash slots, and the shard that owns them.</summary>
/// <param name="Last">The last slot, inclusive.</param>
/// <param name="Epoch">Orders the claims to a slot: that with the higher epoch is the later one.</param>
public sealed record SlotRange(int First, int Last, string Shard, long Epoch = 1)
{
    /// <summary>Formats the slots as <c>CLUSTER NODES</c> does: <c>0-5460</c>, or <c>7</c> for a single one.</summary>
    public override string ToString() => First == Last ? $"{First}" : $"{First}-{Last}";
}
