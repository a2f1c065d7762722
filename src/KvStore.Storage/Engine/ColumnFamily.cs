namespace KvStore.Storage;

/// <summary>The column families of a node's database.</summary>
internal enum ColumnFamily
{
    /// <summary>
    /// The Raft log, one row per appended batch. The key is the batch's last index (8 bytes) and its entry count
    /// (4 bytes), both big-endian. The value is the encoded <see cref="EntryBatch"/>, exactly as it was replicated.
    /// </summary>
    Log,

    /// <summary>
    /// One of the two slots for the state machine. The active slot holds, in key order: the expiry index (keys that
    /// start with 0x00), the top-level keys (<see cref="StateRow"/>), and the collection elements
    /// (<see cref="ElementRow"/>). The inactive slot is empty unless it is receiving a snapshot.
    /// </summary>
    StateA,

    /// <summary>The second slot for the state machine, laid out like <see cref="StateA"/>.</summary>
    StateB,

    /// <summary>The store's identity, Raft's hard state, the applied index and the idempotency keys.</summary>
    Meta,
}
