using System.Numerics;

namespace KvStore.Node.Redis;

/// <summary>
/// Counts durations in buckets: one for each microsecond up to 16, and from there eight for each power of two. A
/// bucket's upper bound therefore exceeds its durations by less than an eighth, or less than a microsecond.
/// </summary>
/// <param name="counts">The number of durations in each bucket.</param>
internal sealed class LatencyHistogram(long[] counts)
{
    /// <summary>The number of buckets. The last ends at 18 minutes, and also counts all longer durations.</summary>
    public const int BucketCount = (MaxBits - PrecisionBits + 1) << PrecisionBits;

    private const int MaxBits = 30;
    private const int PrecisionBits = 3;

    /// <summary>The number of durations in each bucket.</summary>
    public long[] Counts => counts;

    /// <summary>The number of durations.</summary>
    public long Count { get; } = counts.Sum();

    /// <summary>Returns the histogram of the durations in several others, given their <see cref="Counts"/>.</summary>
    public static LatencyHistogram Sum(IEnumerable<long[]> parts) =>
        new(parts.Aggregate((sums, part) => [.. sums.Zip(part, (sum, count) => sum + count)]));

    /// <summary>Returns the bucket of the durations from a whole number of microseconds up to the next.</summary>
    public static int GetBucket(long microseconds)
    {
        var value = (uint)Math.Clamp(microseconds, 0, (1 << MaxBits) - 1);
        var shift = Math.Max(BitOperations.Log2(value) - PrecisionBits, 0);
        return (shift << PrecisionBits) + (int)(value >> shift);
    }

    /// <summary>Returns the microseconds that a percentage of the durations do not exceed.</summary>
    public long GetPercentile(double percent) =>
        Accumulate().First(bucket => bucket.Count >= Count * percent / 100).Microseconds;

    /// <summary>
    /// Returns the number of durations up to each power of two of microseconds, where it exceeds the previous number.
    /// </summary>
    public IEnumerable<(long Microseconds, long Count)> GetCumulativeCounts() => Accumulate()
        .Where(bucket => bucket.Count > 0 && BitOperations.IsPow2(bucket.Microseconds))
        .DistinctBy(bucket => bucket.Count);

    private IEnumerable<(long Microseconds, long Count)> Accumulate()
    {
        var total = 0L;
        for (var bucket = 0; bucket < counts.Length; bucket++)
        {
            var shift = Math.Max((bucket >> PrecisionBits) - 1, 0);
            total += counts[bucket];
            yield return ((bucket - (shift << PrecisionBits) + 1L) << shift, total);
        }
    }
}
