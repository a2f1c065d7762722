using System.Numerics;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// The lines of <c>INFO keysizes</c>: for each database and type, how many keys have a length from each power of two up
/// to the next. Redis keeps these counts as it writes, whereas this reads all keys, and so costs writes nothing.
/// </summary>
internal static class KeySizesSection
{
    private const int BucketCount = 65; // The first is for empty strings.

    // In the order of Redis, which leaves out streams.
    private static readonly (string Name, ValueKind Kind)[] Histograms =
    [
        ("strings_sizes", ValueKind.String),
        ("lists_items", ValueKind.List),
        ("sets_items", ValueKind.Set),
        ("zsets_items", ValueKind.SortedSet),
        ("hashes_items", ValueKind.Hash),
    ];

    public static List<string> GetLines(Transaction txn)
    {
        var lines = new List<string>();
        var selected = txn.Database;
        for (var database = 0; database < DatabaseCatalog.DatabaseCount; database++)
        {
            txn.Select(database);
            foreach (var ((name, _), counts) in Histograms.Zip(CountKeys(txn)))
            {
                var buckets = counts.Index()
                    .Where(bucket => bucket.Item > 0)
                    .Select(bucket => $"{FormatBucket(bucket.Index)}={bucket.Item}");
                if (counts.ContainsAnyExcept(0))
                {
                    lines.Add($"db{database}_distrib_{name}:{string.Join(',', buckets)}");
                }
            }
        }

        txn.Select(selected);
        return lines;
    }

    private static long[][] CountKeys(Transaction txn)
    {
        var counts = Array.ConvertAll(Histograms, _ => new long[BucketCount]);
        byte[]? start = null;
        do
        {
            (var keys, start) = KeySurvey.ReadPage(txn, start);
            foreach (var (histogram, (_, kind)) in counts.Zip(Histograms))
            {
                foreach (var key in keys.Where(key => key.Kind == kind))
                {
                    histogram[64 - BitOperations.LeadingZeroCount((ulong)key.Length)]++;
                }
            }
        }
        while (start is not null);
        return counts;
    }

    private static string FormatBucket(int bucket)
    {
        var (unit, exponent) = Math.DivRem(bucket - 1, 10);
        return bucket == 0 ? "0" : $"{1 << exponent}{(unit == 0 ? "" : "KMGTPE"[unit - 1])}";
    }
}
