using KvStore.Resp.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>Copies keys to the target and verifies them, in batches over several parallel connections.</summary>
/// <param name="reportProgress">Called from any thread with the size of each finished batch.</param>
internal sealed class KeyCopier(ImportTarget target, Action<int> reportProgress, CancellationToken cancellationToken)
{
    private const int ConnectionCount = 3; // The leader executes at most three large writes concurrently.
    private const int MaxBatchKeys = 1_500; // With larger batches, the leader spends half its time in the GC.
    private const int MaxBatchBytes = 1 << 20;
    private const int MaxRepairAttempts = 10;

    /// <summary>
    /// Reads keys from the source again, after the target has received the source's writes up to now. The result has
    /// null for each key that no longer exists.
    /// </summary>
    public delegate IReadOnlyList<RdbKey?> Reread(IReadOnlyList<RdbKey> keys);

    /// <summary>Writes keys to the target. Rejected keys are ignored here; <see cref="Verify"/> reports them.</summary>
    public void Copy(IEnumerable<RdbKey> keys) =>
        ForEachBatch(keys, static (connection, batch) => KeyWriter.Write(connection, batch));

    /// <summary>Compares every key with the target and rewrites the keys that differ.</summary>
    /// <returns>The data that the target is still missing.</returns>
    public List<MissingData> Verify(IEnumerable<RdbKey> keys, Reread reread)
    {
        var missing = new ConcurrentQueue<MissingData>();
        var unstableCount = 0;
        ForEachBatch(
            keys,
            (connection, batch) => Interlocked.Add(ref unstableCount, VerifyBatch(connection, batch, reread, missing)));

        if (unstableCount > 0)
        {
            var reason = $"{unstableCount} keys kept changing and could not be verified; "
                + "stop writing to the source and run the import again";
            missing.Enqueue(new MissingData(Key: null, reason));
        }

        return [.. missing];
    }

    /// <param name="rejected">Receives the keys that the target refuses to store.</param>
    /// <returns>The number of other keys that still differ after the last attempt.</returns>
    private static int VerifyBatch(
        TargetConnection connection, IReadOnlyList<RdbKey> batch, Reread reread, ConcurrentQueue<MissingData> rejected)
    {
        var different = KeyComparison.FindDifferent(connection, batch);
        for (var attempt = 0; different.Count > 0 && attempt < MaxRepairAttempts; attempt++)
        {
            different = [.. different.DistinctBy(GetName, KeyComparer.Instance)];
            var previous = different.ToDictionary(GetName, KeyComparer.Instance);
            different = KeyComparison.FindDifferent(connection, [.. reread(different).OfType<RdbKey>()]);

            // A key that changed between the two reads is left alone, because its latest write may still be in the
            // replication stream. A key that is rewritten stays in the list, so that the next attempt checks it.
            var stable = different.FindAll(key => KeyComparison.IsUnchanged(previous[GetName(key)], key));
            foreach (var (key, error) in stable.Zip(KeyWriter.Write(connection, stable)))
            {
                if (error is not null)
                {
                    rejected.Enqueue(new MissingData(Encoding.UTF8.GetString(key.Name.Span), error));
                    different.Remove(key);
                }
            }
        }

        return different.Count;
    }

    private static ByteString GetName(RdbKey key) => UnsafeByteOperations.UnsafeWrap(key.Name);

    private static IEnumerable<List<RdbKey>> SplitIntoBatches(IEnumerable<RdbKey> keys)
    {
        var batch = new List<RdbKey>();
        var bytes = 0L;
        foreach (var key in keys)
        {
            batch.Add(key);
            bytes += key.Payload?.Length ?? MaxBatchBytes; // The payload is null if the key is very large.
            if (batch.Count == MaxBatchKeys || bytes >= MaxBatchBytes)
            {
                yield return batch;
                batch = [];
                bytes = 0;
            }
        }

        yield return batch;
    }

    private void ForEachBatch(IEnumerable<RdbKey> keys, Action<TargetConnection, IReadOnlyList<RdbKey>> action)
    {
        Parallel.ForEach(
            Partitioner.Create(SplitIntoBatches(keys), EnumerablePartitionerOptions.NoBuffering),
            new ParallelOptions { MaxDegreeOfParallelism = ConnectionCount, CancellationToken = cancellationToken },
            localInit: () => new TargetConnection(target, cancellationToken),
            body: (batch, _, connection) =>
            {
                action(connection, batch);
                reportProgress(batch.Count);
                return connection;
            },
            localFinally: connection => connection.Dispose());
    }
}
