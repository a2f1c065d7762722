namespace KvStore.Cli.Cluster;

/// <summary>The response of <c>POST /admin/backup</c>.</summary>
/// <param name="Version">The index of the last entry that the snapshot reflects.</param>
internal sealed record CreatedBackup(string ClusterId, long Version, DateTimeOffset Time, long SizeBytes);
