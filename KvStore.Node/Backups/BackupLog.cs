namespace KvStore.Node.Backups;

/// <summary>The log messages of continuous backups.</summary>
internal static partial class BackupLog
{
    [LoggerMessage(4400, LogLevel.Information, "Archiving the log to {Location}, starting at index {Index}")]
    public static partial void ArchivingStarted(this ILogger logger, string location, long index);

    [LoggerMessage(4401, LogLevel.Warning, "Archiving the log failed, and will be retried: {Reason}")]
    public static partial void ArchivingFailed(this ILogger logger, string reason);

    [LoggerMessage(4402, LogLevel.Error,
        "The backups have a gap: entries from index {FirstIndex} were compacted before they could be archived. "
        + "A new snapshot will close it.")]
    public static partial void BackupGap(this ILogger logger, long firstIndex);

    [LoggerMessage(4403, LogLevel.Warning,
        "The previous leader's archive had reached index {Index}, but the backups in {Location} end earlier. "
        + "Unless that leader failed before its first backup, check that all nodes share one BACKUP_URL. "
        + "A directory must be on a file system that all of them mount.")]
    public static partial void ArchiveNotShared(this ILogger logger, long index, string location);

    [LoggerMessage(4404, LogLevel.Information, "Backed up a snapshot at index {Index}: {SizeBytes} bytes")]
    public static partial void BackupSnapshotWritten(this ILogger logger, long index, long sizeBytes);

    [LoggerMessage(4405, LogLevel.Warning, "A snapshot or the retention failed, and will be retried: {Reason}")]
    public static partial void BackupMaintenanceFailed(this ILogger logger, string reason);

    [LoggerMessage(4406, LogLevel.Information, "Deleted {Count} backup objects that are no longer needed")]
    public static partial void BackupsPruned(this ILogger logger, int count);

    [LoggerMessage(4407, LogLevel.Error, "The backed-up snapshot at index {Index} is damaged: {Reason}")]
    public static partial void BackupSnapshotDamaged(this ILogger logger, long index, string reason);

    [LoggerMessage(4408, LogLevel.Warning, "Passing over the damaged log segment at index {FirstIndex}: {Reason}")]
    public static partial void BackupSegmentDamaged(this ILogger logger, long firstIndex, string reason);
}
