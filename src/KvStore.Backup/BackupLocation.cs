namespace KvStore.Backup;

/// <summary>Where one cluster writes its backups: below its ID in a target.</summary>
/// <param name="Random">Makes object names unique.</param>
public sealed record BackupLocation(IBackupTarget Target, string ClusterId, Random Random);
