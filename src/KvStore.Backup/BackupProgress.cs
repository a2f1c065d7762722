namespace KvStore.Backup;

/// <summary>What a restore or a verification is reading.</summary>
public enum BackupPhase
{
    /// <summary>The parts of a snapshot.</summary>
    Snapshot,

    /// <summary>The segments of the archived log.</summary>
    Log,
}

/// <summary>The progress of a restore or a verification.</summary>
/// <param name="DoneBytes">The stored size of the objects that have been processed, in all phases.</param>
/// <param name="TotalBytes">The stored size of all objects to process. It changes if one is damaged.</param>
public readonly record struct BackupProgress(BackupPhase Phase, long DoneBytes, long TotalBytes);
