namespace KvStore.Tests.Harness;

/// <summary>Fills a store beyond <c>QUOTA_MB</c>, so that no compaction can bring the data below it.</summary>
internal static class QuotaFiller
{
    private const int ValueBytes = 256 << 10;
    private const string Script = "\"#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], ARGV[1])\"";

    /// <summary>Writes one value more than fits, and waits for the alarm.</summary>
    /// <param name="quotaMb">At least 8, for the overdraft to have room for that value.</param>
    public static async Task ExceedAsync(RedisClient redis, int quotaMb)
    {
        var random = new Random(1);
        for (var i = 0; i <= (quotaMb << 20) / ValueBytes; i++)
        {
            // A refusal is temporary while the store's estimate of its size is too high.
            var request = $"EVAL {Script} 1 filler{i} {RandomValue.Create(random, ValueBytes)}";
            await Eventually.IsTrueAsync("room for a value", async () => await redis.ExecuteAsync(request) == "+OK");
        }

        await Eventually.IsTrueAsync(
            "the quota to be exceeded",
            async () => (await redis.ExecuteAsync("INFO disk")).Contains("quota_exceeded:1", StringComparison.Ordinal));
    }
}
