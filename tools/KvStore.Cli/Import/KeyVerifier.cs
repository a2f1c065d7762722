using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>Compares batches of keys with the target, and rewrites the keys that differ. Thread-safe.</summary>
internal sealed class KeyVerifier(KeyVerifier.Reread reread)
{
    private const int MaxRepairAttempts = 10;

    private readonly ConcurrentQueue<ReportItem> _missing = [];

    /// <summary>
    /// Reads keys of one database from the source again, after the target has received the source's writes up to now.
    /// The result has null for each key that no longer exists.
    /// </summary>
    public delegate IReadOnlyList<RdbKey?> Reread(IReadOnlyList<RdbKey> keys);

    /// <summary>The keys that the target rejects, or that differ after the last attempt.</summary>
    public IReadOnlyList<ReportItem> Missing => ReportItem.Sort(_missing);

    public void Verify(TargetConnection connection, IReadOnlyList<RdbKey> batch)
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
                    _missing.Enqueue(ReportItem.ForKey(key, error));
                    different.Remove(key);
                }
            }
        }

        foreach (var key in different)
        {
            var reason = changedNames.Contains(GetName(key))
                ? "it kept changing; stop writing to the source and run the command again"
                : "the target accepts it, but then returns another value or expiry time";
            _missing.Enqueue(ReportItem.ForKey(key, reason));
        }
    }

    private static ByteString GetName(RdbKey key) => UnsafeByteOperations.UnsafeWrap(key.Name);
}
