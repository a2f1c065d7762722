namespace KvStore.Storage;

/// <summary>Why a run of a command's handler has no result, so that the handler has to run again.</summary>
public enum Interruption
{
    /// <summary>The handler needs data that is not in memory, and its thread must not wait for the disk.</summary>
    NeedsDisk,

    /// <summary>The handler does more work than a thread allows that other clients share.</summary>
    OverBudget,

    /// <summary>What the handler has read was changed by a write, or by an expiry.</summary>
    Conflict,
}
