namespace KvStore.Node.Replication;

/// <summary>Totals over the successful writes that had one particular write quorum.</summary>
/// <param name="Sum">The sum of their latencies.</param>
/// <param name="LagSum">The sum of the simulated lags that they waited for.</param>
internal readonly record struct QuorumLatency(long Count, TimeSpan Sum, TimeSpan LagSum);
