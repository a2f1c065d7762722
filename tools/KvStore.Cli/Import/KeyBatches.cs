using KvStore.Cli.Infrastructure;
using KvStore.Rdb;

namespace KvStore.Cli.Import;

/// <summary>Processes keys in batches, over several parallel connections.</summary>
internal static class KeyBatches
{
    private const int ConnectionCount = 3; // The leader executes at most three large writes concurrently.
    private const int MaxBatchKeys = 1_500; // With larger batches, the leader spends half its time in the GC.
    private const int MaxBatchBytes = 1 << 20;

    /// <param name="toTarget">Returns the target's database for that of a key. The connection selects it.</param>
    /// <param name="progress">Counts the keys of each finished batch.</param>
    /// <exception cref="AggregateException">The action or the enumeration has failed.</exception>
    public static void ForEach(
        IEnumerable<RdbKey> keys,
        IWriteTarget target,
        Func<int, int> toTarget,
        ProgressReporter progress,
        Action<TargetConnection, List<RdbKey>> action,
        CancellationToken cancellationToken)
    {
        Parallel.ForEach(
            Partitioner.Create(SplitIntoBatches(keys), EnumerablePartitionerOptions.NoBuffering),
            new ParallelOptions { MaxDegreeOfParallelism = ConnectionCount, CancellationToken = cancellationToken },
            localInit: () => target.Shards.Select(shard => new TargetConnection(shard, cancellationToken)).ToList(),
            body: (batch, _, connections) =>
            {
                foreach (var (shard, connection) in target.Shards.Zip(connections))
                {
                    connection.Database = toTarget(batch[0].Database);
                    if (batch.FindAll(key => shard.Owns(key.Name.Span)) is [_, ..] owned)
                    {
                        action(connection, owned);
                    }
                }

                progress.Add(batch.Count);
                return connections;
            },
            localFinally: connections => connections.ForEach(connection => connection.Dispose()));
    }

    // The keys of a batch are all in the same database.
    private static IEnumerable<List<RdbKey>> SplitIntoBatches(IEnumerable<RdbKey> keys)
    {
        var batch = new List<RdbKey>();
        var bytes = 0L;
        foreach (var key in keys)
        {
            var isFull = batch.Count == MaxBatchKeys || bytes >= MaxBatchBytes;
            if (isFull || (batch.Count > 0 && batch[0].Database != key.Database))
            {
                yield return batch;
                batch = [];
                bytes = 0;
            }

            batch.Add(key);
            bytes += key.Payload?.Length ?? MaxBatchBytes; // The payload is null if the key is very large.
        }

        if (batch.Count > 0)
        {
            yield return batch;
        }
    }
}
