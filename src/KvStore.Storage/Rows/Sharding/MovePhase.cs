namespace KvStore.Storage;

/// <summary>How far one shard has come in a <see cref="SlotMove"/>. The numbers are stored.</summary>
public enum MovePhase
{
    /// <summary>The source still serves the slots, and can cancel the move.</summary>
    Exporting = 0,

    /// <summary>The source has given the slots up for good, and keeps their rows until the target owns them.</summary>
    HandedOver = 1,

    /// <summary>The target copies the rows, which clients cannot see.</summary>
    Importing = 2,

    /// <summary>The target asks for the handover, and holds the requests that the source redirects to it.</summary>
    TakingOver = 3,

    /// <summary>The move is done or canceled, and the shard deletes the keys that it does not own.</summary>
    Deleting = 4,
}
