namespace KvStore.Backup;

/// <summary>What a restore or a verification is reading.</summary>
internal enum BackupPhase
{
    Snapshot,
    Log,
}

/// <summary>The progress of a restore or a verification.</summary>
/// <param name="DoneBytes">The stored size of the objects that have been processed, in all phases.</param>
/// <param name="TotalBytes">The stored size of all objects to process. It changes if one is damaged.</param>
internal readonly record struct BackupProgress(BackupPhase Phase, long DoneBytes, long TotalBytes);
