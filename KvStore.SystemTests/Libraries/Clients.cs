using CSRedis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Scenarios for .NET clients other than StackExchange.Redis.</summary>
internal static class Clients
{
    public static async Task<Func<Task>> CsRedisAsync(RedisTarget target)
    {
        var client = target.IsPrimaryEndpoint
            ? new CSRedisClient(target.Cluster.Primary.RedisAddress)
            : new CSRedisClient("mymaster", target.NodeAddresses);
        Assert.True(await client.SetAsync("by CSRedis", "Orhei"));

        return async () =>
        {
            using (client)
            {
                await Eventually.IsTrueAsync("a write on the new leader", async () =>
                {
                    try
                    {
                        return await client.SetAsync("by CSRedis", "Soroca");
                    }
                    catch (Exception)
                    {
                        return false; // CSRedisCore throws plain exceptions.
                    }
                });
                Assert.Equal("Soroca", await client.GetAsync("by CSRedis"));
            }
        };
    }
}
