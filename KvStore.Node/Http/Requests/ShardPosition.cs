namespace KvStore.Node.Http;

/// <summary>
/// A log position as ETags and session tokens spell it: <c>3-17</c>, or <c>3-17@shard1</c> with shards. Each shard has
/// a log of its own, so the same position means something else on another.
/// </summary>
/// <param name="Shard">Null without shards.</param>
internal readonly record struct ShardPosition(LogPosition Position, string? Shard)
{
    /// <summary>Parses the result of <see cref="ToString"/>. Returns null if the text is malformed.</summary>
    /// <param name="ownShard">The node's shard, which a text without one refers to; null without shards.</param>
    public static ShardPosition? Parse(string text, string? ownShard)
    {
        var parts = ownShard is null ? [text] : text.Split('@', 2);
        return LogPosition.Parse(parts[0]) is { } position
            ? new ShardPosition(position, parts.Length > 1 ? parts[1] : ownShard)
            : null;
    }

    /// <summary>Formats the position in the quotes of an ETag.</summary>
    public string ToETag() => $"\"{this}\"";

    public override string ToString() => Shard is null ? Position.ToString() : $"{Position}@{Shard}";
}
