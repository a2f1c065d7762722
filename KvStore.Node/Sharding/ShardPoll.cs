using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>What has come from the address of one shard.</summary>
/// <param name="Info">The last answer, even if later polls have failed; null if there has been none.</param>
/// <param name="Error">Why the last poll has failed; null if it has succeeded.</param>
/// <param name="IsUnsharded">Whether it has failed because the nodes there are no shard.</param>
internal sealed record ShardPoll(ShardAddress Address, ShardInfo? Info, string? Error, bool IsUnsharded = false)
{
    /// <summary>The committed slot map in the answer; null if it has none.</summary>
    public SlotMap? Map { get; } = Info?.MapBase64 is { } bytes ? SlotMap.Parse(bytes) : null;

    /// <summary>What that map meant for this shard when it came.</summary>
    public ShardRelation Relation { get; init; }

    /// <summary>The timestamp of the first of the consecutive polls that have not reached the shard; or null.</summary>
    /// <remarks>A shard that refuses a poll, as for a wrong secret, is reached, and may serve its clients.</remarks>
    public long? UnreachableSince { get; init; }
}
