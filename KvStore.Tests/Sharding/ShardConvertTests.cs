using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace KvStore.Tests.Sharding;

/// <summary>Which clients <c>kvstore shard convert</c> takes for those of Sentinel.</summary>
public sealed class ShardConvertTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_application_with_AddRedisClient_passes(bool usesPrimaryEndpoint)
    {
        await using var cluster = new TestShard("shard1");
        await cluster.StartAsync();
        var address = usesPrimaryEndpoint ? cluster.RedisAddress : $"127.0.0.1:{cluster.Nodes.Leader.RedisPort}";
        var builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.AddRedisClient(
            "kvstore", settings => settings.ConnectionString = $"{address},connectTimeout=60000,syncTimeout=60000");
        using var app = builder.Build();
        var database = app.Services.GetRequiredService<IConnectionMultiplexer>().GetDatabase();

        var checking = cluster.RunToolAsync("shard convert --watch 0.3", TestRun.Token);
        while (!checking.IsCompleted)
        {
            await database.StringIncrementAsync("visits");
            await app.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(TestRun.Token);
        }

        (await checking).AssertSuccess();
    }

    [Theory]
    [InlineData("redis-py", "MASTERS")]
    [InlineData("SE.Redis", "GET-MASTER-ADDR-BY-NAME mymaster")]
    public async Task A_client_that_looks_the_leader_up_is_reported(string library, string lookup)
    {
        await using var cluster = new TestShard("shard1");
        await cluster.StartAsync();
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        await client.ExecutePipelineAsync($"CLIENT SETINFO LIB-NAME {library}", $"SENTINEL {lookup}");

        var check = await cluster.RunToolAsync("shard convert --watch 0.1", TestRun.Token);

        Assert.Equal(3, check.ExitCode);
        Assert.Contains("finds the leader with SENTINEL", check.Output);
        Assert.Contains("Reads on followers are not checked", check.Error);
    }
}
