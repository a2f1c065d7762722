namespace KvStore.Storage;

/// <summary>
/// The place that holds a node's store: a <see cref="DataDirectory"/>, or a disk in the simulation. Members throw
/// <see cref="DiskFullException"/> if they need space that is not there.
/// </summary>
public interface IDataDirectory
{
    /// <summary>True from <see cref="SetAside"/> to <see cref="EndRebuild"/>, across restarts.</summary>
    bool IsRebuilding { get; }

    /// <summary>Opens the store, or creates it if there is none. The previous one must have been disposed.</summary>
    /// <param name="isDamaged">Whether the store is known to be damaged, and must stay writable regardless.</param>
    /// <exception cref="CorruptionException">The store is too damaged to be opened.</exception>
    NodeStore Open(bool isDamaged);

    /// <summary>Moves the disposed store out of the way, so that <see cref="Open"/> creates a new one.</summary>
    void SetAside();

    /// <summary>Records that the new store is complete.</summary>
    void EndRebuild();

    /// <summary>Deletes the store that was set aside, if there is one and disk space is getting short.</summary>
    /// <returns>Whether a store was deleted.</returns>
    bool DeleteSetAsideIfShortOfSpace();

    /// <summary>Returns whether the disk has enough room for the store to be opened and written to.</summary>
    bool HasRoom();
}
