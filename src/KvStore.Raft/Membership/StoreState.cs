namespace KvStore.Raft;

/// <summary>What a node's store stands for (Rule 20).</summary>
public enum StoreState
{
    /// <summary>The store holds the node's data, or is new.</summary>
    Normal,

    /// <summary>
    /// The store is an empty placeholder that persists nothing, because the real one cannot be opened. The node accepts
    /// no entries, and takes part in the cluster only to get permission to rebuild.
    /// </summary>
    Placeholder,

    /// <summary>The store replaces a damaged one, and has not been promoted to voter yet.</summary>
    Rebuilding,
}
