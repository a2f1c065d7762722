namespace KvStore.Storage;

/// <summary>How a write can grow the store, which decides how far it may exceed the quota (Rule 19).</summary>
public enum GrowthKind
{
    /// <summary>It stores nothing new, like a delete, a pop or an acknowledgement, and is never refused.</summary>
    None,

    /// <summary>
    /// It takes a job without adding data, like <c>XREADGROUP</c>, or deletes more than it adds. Even the latter can
    /// need space, because what it deletes may have been compressed.
    /// </summary>
    Draining,

    /// <summary>It adds data as a queue's worker does: it also removes an element, or is a script's lock.</summary>
    Working,

    /// <summary>Redis would accept it when full: it adds only key names or TTLs, or has <c>allow-oom</c>.</summary>
    Tolerated,

    /// <summary>It adds data, like <c>SET</c>, and must fit into the quota.</summary>
    Ordinary,
}
