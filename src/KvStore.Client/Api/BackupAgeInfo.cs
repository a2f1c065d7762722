namespace KvStore.Client;

/// <summary>How recent a cluster's backups are.</summary>
/// <param name="SnapshotAgeSeconds">
/// The age of the latest snapshot or, until the leader knows of one, the time since its election.
/// </param>
/// <param name="ArchiveAgeSeconds">The age of the oldest committed write that is not archived; 0 if all are.</param>
public sealed record BackupAgeInfo(double SnapshotAgeSeconds, double ArchiveAgeSeconds);
