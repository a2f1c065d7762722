namespace KvStore.Client;

/// <summary>How recent a cluster's backups are.</summary>
/// <param name="SnapshotAgeSeconds">
/// The age of the latest snapshot or, if the backups have none yet, the time since the leader's election. It is
/// null while the leader cannot tell, because the backup target has not responded to it.
/// </param>
/// <param name="ArchiveAgeSeconds">The age of the oldest committed write that is not archived; 0 if all are.</param>
public sealed record BackupAgeInfo(double? SnapshotAgeSeconds, double ArchiveAgeSeconds);
