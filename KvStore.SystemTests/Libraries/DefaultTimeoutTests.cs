using KvStore.SystemTests.Failover;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Client libraries at their defaults count through the primary endpoint while leaders fail. The timeouts of
/// valkey-glide, which waits for only 250 ms, are reported in the output.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class DefaultTimeoutTests(ITestOutputHelper output)
{
    private const int FailoverCount = 20;
    private const int IncrementsBetweenFailovers = 200;
    private const string DotNetClient = "StackExchange.Redis";

    private static readonly string[] ScriptedClients = ["ioredis", "node-redis", "glide", "redis-py"];

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task No_client_sees_an_error(bool freezes)
    {
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();
        await using var redis = await ConnectionMultiplexer.ConnectAsync(cluster.Proxy.RedisAddress);
        var database = redis.GetDatabase();
        Task<string>[] clients = [CountAsync(database), .. ScriptedClients.Select(RunScriptAsync)];

        await WaitForAsync(async () => await database.KeyExistsAsync([.. ScriptedClients]) == ScriptedClients.Length);
        for (var i = 0; i < FailoverCount; i++)
        {
            var target = (long)await database.StringGetAsync(DotNetClient) + IncrementsBetweenFailovers;
            await WaitForAsync(async () => (long)await database.StringGetAsync(DotNetClient) >= target);
            await cluster.FailLeaderAsync(freezes);
        }

        await database.StringSetAsync("stop", "1");
        output.WriteLine(string.Concat(await Task.WhenAll(clients)));

        Task<string> RunScriptAsync(string name) => ExternalScript.RunToEndAsync(
            name == "redis-py" ? "Failovers/counter.py" : "Failovers/counter.js",
            [name],
            $"redis://{cluster.Proxy.RedisAddress}",
            TimeSpan.FromMinutes(10));

        Task WaitForAsync(Func<Task<bool>> condition) => Eventually.IsTrueAsync(
            "the clients to count", async () => clients.Any(client => client.IsCompleted) || await condition());
    }

    private static async Task<string> CountAsync(IDatabase database)
    {
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(10));
        var count = 0;
        while (await pace.WaitForNextTickAsync() && !await database.KeyExistsAsync("stop"))
        {
            count++;
            Assert.Equal(count, await database.StringIncrementAsync(DotNetClient));
        }

        return $"{DotNetClient} counted to {count}.\n";
    }
}
