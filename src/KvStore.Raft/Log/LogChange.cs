namespace KvStore.Raft;

/// <summary>A change that the driver must make to the persisted log.</summary>
public abstract record LogChange
{
    /// <summary>Removes all entries after <paramref name="LastIndex"/>.</summary>
    public sealed record Truncate(long LastIndex) : LogChange;

    /// <summary>Appends the entries of a received message, starting at <paramref name="FirstIndex"/>.</summary>
    public sealed record Append(EntriesMessage Message, long FirstIndex) : LogChange;

    /// <summary>Appends a configuration entry that this leader has created.</summary>
    public sealed record AppendConfig(long Index, long Term) : LogChange;

    /// <summary>Stores a snapshot chunk. The last chunk atomically replaces the log and the state machine.</summary>
    public sealed record InstallChunk(InstallSnapshot Chunk) : LogChange;
}
