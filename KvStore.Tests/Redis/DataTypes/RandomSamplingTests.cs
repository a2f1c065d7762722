namespace KvStore.Tests.Redis;

/// <summary>Random samples have the requested size, and can contain every live element but no other.</summary>
public sealed class RandomSamplingTests
{
    private const int LiveCount = 20;

    // The counts on both sides of a quarter of the elements select lookups and a full scan.
    private static readonly int[] Counts = [1, 5, 6, LiveCount - 1, LiveCount + 1, -1, -5, -6, -50];

    [Theory]
    [InlineData("HRANDFIELD", "hash")]
    [InlineData("SRANDMEMBER", "set")]
    [InlineData("ZRANDMEMBER", "sorted-set")]
    public void Repeated_samples_cover_exactly_the_live_elements(string command, string key)
    {
        using var store = new CommandHarness();
        var live = Enumerable.Range(0, LiveCount).Select(i => $"{i}").ToHashSet();
        foreach (var element in live)
        {
            store.Run("SADD", "set", element);
            store.Run("ZADD", "sorted-set", element, element);
            store.Run("HSET", "hash", element, "v");
            store.Run("HSETEX", "hash", "PX", "1", "FIELDS", "1", $"{element}-expired", "v");
        }

        store.NowMs += 1;

        foreach (var count in Counts)
        {
            // The chance that 1,000 draws miss an element is below 1e-20.
            var seen = new HashSet<string>();
            for (var draws = 0; draws < 1_000; draws += Math.Abs(count))
            {
                var sample = store.Execute(command, key, $"{count}").AsStrings().ToList();
                var size = count > 0 ? sample.Distinct().Count() : sample.Count;
                Assert.Equal(count > 0 ? Math.Min(count, LiveCount) : -count, size);
                seen.UnionWith(sample);
            }

            Assert.Equal(live.Order(), seen.Order());
        }
    }
}
