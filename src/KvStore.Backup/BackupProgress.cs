namespace KvStore.Backup;

/// <summary>The progress of a restore or a verification.</summary>
/// <param name="DoneBytes">The stored size of the objects that have been processed.</param>
/// <param name="TotalBytes">The stored size of all objects to process. It changes if one is damaged.</param>
public readonly record struct BackupProgress(long DoneBytes, long TotalBytes);
