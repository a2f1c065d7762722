namespace KvStore.Tests.Simulation;

/// <summary>What a <see cref="SimulatedCommand"/> does to one key.</summary>
internal enum KeyOperation
{
    Put,
    PutIfExists,
    PutIfAbsent,
    Increment,
    Delete,
    Push,
    Pop,
    SetField,

    /// <summary>Only reads the key, in a read-only command. It must be the only operation.</summary>
    Get,

    /// <summary>Gives the key a new TTL if it is alive, and otherwise creates it.</summary>
    RenewKey,

    /// <summary>Does the same to <see cref="SimulatedLockClient.Field"/>, in a hash that outlives it.</summary>
    RenewField,

    /// <summary>Moves the key to the next database, unless it exists there. It must be the only operation.</summary>
    Move,

    /// <summary>Swaps the key's database with the next one. It must be the only operation of its command.</summary>
    SwapDatabase,

    /// <summary>Deletes all keys of the key's database. It must be the only operation of its command.</summary>
    FlushDatabase,

    /// <summary>Adds a few members to a sorted set, or raises their scores.</summary>
    ChangeScores,

    /// <summary>Deletes all keys, not only the given one. It must be the only operation of its command.</summary>
    DeleteAll,
}
