namespace KvStore.Client;

/// <summary>The response to <c>POST /admin/backup</c>: the snapshot that was written.</summary>
/// <param name="ClusterId">The ID of the cluster, under which its backups are stored.</param>
/// <param name="Version">The index of the last entry that the snapshot reflects.</param>
/// <param name="Time">The point in time that the snapshot reflects, in UTC.</param>
/// <param name="SizeBytes">The size in the target, after compression.</param>
public sealed record BackupInfo(string ClusterId, long Version, DateTime Time, long SizeBytes);
