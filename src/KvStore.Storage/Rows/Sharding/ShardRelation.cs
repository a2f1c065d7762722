namespace KvStore.Storage;

/// <summary>What a shard with a confirmed map concludes from the map of another shard of its cluster.</summary>
public enum ShardRelation
{
    /// <summary>Nothing follows, because a map is missing, unconfirmed, or that of another cluster.</summary>
    Unknown,

    /// <summary>Both shards are current.</summary>
    Current,

    /// <summary>The other shard has been replaced, so nothing that it says counts.</summary>
    OtherIsReplaced,

    /// <summary>The other shard knows that this one has been replaced.</summary>
    SelfIsReplaced,

    /// <summary>They come from different restores, and nothing tells which of those the operator wants.</summary>
    Diverged,
}
