using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>A step of a move has failed, or its outcome is unknown. The message tells an operator why.</summary>
internal sealed class MoveException(string message) : Exception(message)
{
    /// <summary>Whether the step does not fit the shard's slot map, so that repeating it would not help.</summary>
    public bool IsConflict { get; private init; }

    /// <summary>Whether the shard has refused a write for its quota or a size limit.</summary>
    public bool IsOutOfSpace { get; init; }

    /// <summary>Whether that was for a size limit, which counts bytes before compression.</summary>
    public bool ExceedsSizeLimit { get; init; }

    public static MoveException Conflict(string message) => new(message) { IsConflict = true };

    /// <summary>Refuses a request of a move from a replaced shard, or one that is meant for a predecessor.</summary>
    public static void ThrowUnlessPeers(SlotMap? own, SlotMap sender)
    {
        if (own?.IsPeerOf(sender) != true)
        {
            throw new MoveException("One of the two shards is new, restored or replaced. See kvstore status.");
        }
    }
}
