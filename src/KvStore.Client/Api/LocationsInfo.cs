namespace KvStore.Client;

/// <summary>The response to <c>GET /config/locations</c>: what a tool needs besides a node's HTTP address.</summary>
/// <param name="BackupUrl">The node's <c>BACKUP_URL</c>, with a directory made absolute; null without backups.</param>
/// <param name="RedisUrl">Where the caller reaches the node's Redis listener; null if it has none.</param>
/// <param name="Shard">The node's shard, whose name ends <paramref name="BackupUrl"/>; null without shards.</param>
public sealed record LocationsInfo(string? BackupUrl, string? RedisUrl, string? Shard = null);
