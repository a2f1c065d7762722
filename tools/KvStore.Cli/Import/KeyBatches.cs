using KvStore.Cli.Infrastructure;
using KvStore.Rdb;

namespace KvStore.Cli.Import;

/// <summary>Processes keys in batches, over several parallel connections that stay open between the calls.</summary>
/// <param name="toTarget">Returns the target's database for that of a key. The connection selects it.</param>
internal sealed class KeyBatches(IWriteTarget target, Func<int, int> toTarget, CancellationToken cancellationToken)
    : IDisposable
{
    private const int ConnectionCount = 3; // The leader executes at most three large writes concurrently.
    private const int MaxBatchKeys = 1_500; // With larger batches, the leader spends half its time in the GC.
    private const int MaxBatchBytes = 1 << 20;

    private readonly ConcurrentStack<List<TargetConnection>> _idle = []; // Each has a connection to every shard.

    /// <param name="progress">Counts the keys of each finished batch.</param>
    /// <exception cref="AggregateException">The action or the enumeration has failed.</exception>
    public void ForEach(
        IEnumerable<RdbKey> keys, Action<TargetConnection, List<RdbKey>> action, ProgressReporter? progress = null)
    {
        Parallel.ForEach(
            Partitioner.Create(SplitIntoBatches(keys), EnumerablePartitionerOptions.NoBuffering),
            new ParallelOptions { MaxDegreeOfParallelism = ConnectionCount, CancellationToken = cancellationToken },
            localInit: () => _idle.TryPop(out var connections)
                ? connections
                : [.. target.Shards.Select(shard => new TargetConnection(shard, cancellationToken))],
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

                progress?.Add(batch.Count);
                return connections;
            },
            localFinally: _idle.Push);
    }

    public void Dispose()
    {
        foreach (var connection in _idle.SelectMany(connections => connections))
        {
            connection.Dispose();
        }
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
            bytes += key.Name.Length + (key.Payload?.Length ?? 0);
            bytes += key is { Payload: null, Value: not null } ? MaxBatchBytes : 0; // It is too large for a payload.
        }

        if (batch.Count > 0)
        {
            yield return batch;
        }
    }
}
