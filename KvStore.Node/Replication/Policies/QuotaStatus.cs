namespace KvStore.Node.Replication;

/// <summary>How close a node is to its quota, for metrics and <c>INFO</c>.</summary>
/// <param name="UsedBytes">The size of the state machine, and of the entries that are not applied yet.</param>
/// <param name="LimitBytes">The size at which either <c>QUOTA_MB</c> or the disk's reserve is reached.</param>
internal sealed record QuotaStatus(long UsedBytes, long LimitBytes);
