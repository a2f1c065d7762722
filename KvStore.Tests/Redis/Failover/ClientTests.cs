using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>
/// Tests StackExchange.Redis against six node processes, with a connection string that lists them all, and with the one
/// that the AppHost provides.
/// </summary>
[Collection(AppHostFixture.Name)]
public sealed class ClientTests(AppHostFixture fixture, ITestOutputHelper output) : AppHostTest(fixture, output)
{
    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_client_resumes_writing_after_the_leader_is_killed()
    {
        var options = ConfigurationOptions.Parse(Cluster.NodesConnectionString);
        options.ConfigCheckSeconds = 3600; // Rules out discovery by the periodic topology check.
        using var client = await ConnectionMultiplexer.ConnectAsync(options);
        var database = client.GetDatabase();
        Assert.True(await database.StringSetAsync("city", "Iaşi"));
        var channel = RedisChannel.Literal("cities");
        var subscriber = client.GetSubscriber();
        var messages = await subscriber.SubscribeAsync(channel);
        var oldLeader = Cluster.Leader;

        await Cluster.KillAsync(oldLeader);
        await Eventually.WaitForAsync(
            () => TryAsync(() => database.StringSetAsync("city", "Soroca", when: When.Exists)),
            result => result is "True", result => result, "a write on the new leader");
        await Eventually.IsTrueAsync("messages to be delivered again", async () =>
        {
            await TryAsync(() => subscriber.PublishAsync(channel, "Soroca"));
            return messages.TryRead(out _);
        });

        await Cluster.StartAsync(oldLeader);
        Assert.Equal("Soroca", (await Cluster.WaitForIdenticalStatesAsync()).Store["city"]);
        await Cluster.RestorePreferredLeaderAsync();
        await Eventually.WaitForAsync(
            () => TryAsync(async () => ((RedisValue[])(await database.ExecuteAsync("PUBSUB", "NUMSUB", "cities"))!)[1]),
            count => count == "1", count => count, "one subscription, so that each message is delivered once");
    }

    [Fact]
    public async Task Reads_that_prefer_a_replica_go_to_followers()
    {
        using var client = await ConnectionMultiplexer.ConnectAsync(Cluster.NodesConnectionString);
        var database = client.GetDatabase();
        await Cluster.SetQuorumAsync(5);
        await database.StringSetAsync("river", "Prut");

        var replica = await database.IdentifyEndpointAsync("river", CommandFlags.PreferReplica);

        Assert.Equal("Prut", await database.StringGetAsync("river", CommandFlags.PreferReplica));
        Assert.True(client.GetServer(Assert.IsAssignableFrom<EndPoint>(replica)).IsReplica);
        Assert.False(client.GetServer((await database.IdentifyEndpointAsync("river"))!).IsReplica);
    }

    [Fact]
    public async Task With_the_connection_string_of_the_AppHost_a_replica_returns_the_latest_write()
    {
        using var client = await ConnectionMultiplexer.ConnectAsync(await Cluster.GetConnectionStringAsync());
        var database = client.GetDatabase();

        await database.StringSetAsync("river", "Nistru");

        Assert.Equal("Nistru", await database.StringGetAsync("river", CommandFlags.DemandReplica));
        var preferred = await database.IdentifyEndpointAsync("river", CommandFlags.PreferReplica);
        Assert.True(client.GetServer(preferred!).IsReplica);
    }

    [Fact]
    public async Task The_health_check_of_the_Aspire_Redis_client_passes()
    {
        var builder = Host.CreateApplicationBuilder();
        builder.Configuration["ConnectionStrings:kvstore"] = await Cluster.GetConnectionStringAsync();
        builder.AddRedisClient("kvstore");
        using var host = builder.Build();

        var health = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(TestRun.Token);

        Assert.True(health.Status == HealthStatus.Healthy,
            string.Join(", ", health.Entries.Select(entry => $"{entry.Key}: {entry.Value.Exception}")));
        Assert.Single(health.Entries);
    }

    private static async Task<string> TryAsync<T>(Func<Task<T>> action)
    {
        try
        {
            return $"{await action()}";
        }
        catch (Exception e) when (e is RedisException or RedisTimeoutException or RedisCommandException)
        {
            return e.Message; // Expected while there is no leader.
        }
    }
}
