using KvStore.Cli.Infrastructure;
using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>Copies keys to the target and verifies them, in batches over several parallel connections.</summary>
/// <param name="databases">Must have a target database for every key that is passed in.</param>
/// <param name="progress">Counts the keys of each finished batch.</param>
internal sealed class KeyCopier(
    ImportTarget target, DatabaseMap databases, ProgressReporter progress, CancellationToken cancellationToken)
{
    private const int MaxRepairAttempts = 10;

    /// <summary>
    /// Reads keys of one database from the source again, after the target has received the source's writes up to now.
    /// The result has null for each key that no longer exists.
    /// </summary>
    public delegate IReadOnlyList<RdbKey?> Reread(IReadOnlyList<RdbKey> keys);

    /// <summary>Writes keys to the target. Rejected keys are ignored here; <see cref="Verify"/> reports them.</summary>
    public void Copy(IEnumerable<RdbKey> keys) =>
        ForEachBatch(keys, static (connection, batch) => KeyWriter.Write(connection, batch));

    /// <summary>Compares every key with the target and rewrites the keys that differ.</summary>
    /// <returns>The data that the target is still missing.</returns>
    public List<ReportItem> Verify(IEnumerable<RdbKey> keys, Reread reread)
    {
        var missing = new ConcurrentQueue<ReportItem>();
        ForEachBatch(keys, (connection, batch) => VerifyBatch(connection, batch, reread, missing));
        return ReportItem.Sort(missing);
    }

    /// <param name="missing">Receives the keys that the target rejects, or that differ after the last attempt.</param>
    private static void VerifyBatch(
        TargetConnection connection, IReadOnlyList<RdbKey> batch, Reread reread, ConcurrentQueue<ReportItem> missing)
    {
        var different = KeyComparison.FindDifferent(connection, batch);
        var changedNames = new HashSet<ByteString>(KeyComparer.Instance);
        for (var attempt = 0; different.Count > 0 && attempt < MaxRepairAttempts; attempt++)
        {
            different = [.. different.DistinctBy(GetName, KeyComparer.Instance)];
            var previous = different.ToDictionary(GetName, KeyComparer.Instance);
            different = KeyComparison.FindDifferent(connection, [.. reread(different).OfType<RdbKey>()]);

            // A key that changed between the two reads is left alone, because its latest write may still be in the
            // replication stream. A key that is rewritten stays in the list, so that the next attempt checks it.
            var byStability = different.ToLookup(key => KeyComparison.IsUnchanged(previous[GetName(key)], key));
            changedNames.UnionWith(byStability[false].Select(GetName));
            var stable = byStability[true].ToList();
            foreach (var (key, error) in stable.Zip(KeyWriter.Write(connection, stable)))
            {
                if (error is not null)
                {
                    missing.Enqueue(ReportItem.ForKey(key, error));
                    different.Remove(key);
                }
            }
        }

        foreach (var key in different)
        {
            var reason = changedNames.Contains(GetName(key))
                ? "it kept changing; stop writing to the source and run the import again"
                : "the target accepts it, but then returns another value or expiry time";
            missing.Enqueue(ReportItem.ForKey(key, reason));
        }
    }

    private static ByteString GetName(RdbKey key) => UnsafeByteOperations.UnsafeWrap(key.Name);

    private void ForEachBatch(IEnumerable<RdbKey> keys, Action<TargetConnection, IReadOnlyList<RdbKey>> action)
    {
        KeyBatches.ForEach(keys, target, Process, cancellationToken);

        void Process(TargetConnection connection, List<RdbKey> batch)
        {
            connection.Database = databases.ToTarget(batch[0].Database)!.Value;
            action(connection, batch);
            progress.Add(batch.Count);
        }
    }
}
