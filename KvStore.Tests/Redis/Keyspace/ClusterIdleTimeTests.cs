using System.Net;
using KvStore.Node.Replication;
using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests <c>OBJECT IDLETIME</c> on a cluster whose first leader has a manual clock for idle times.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ClusterIdleTimeTests : IAsyncLifetime
{
    private readonly ManualTimestamps _time = new();
    private readonly TestCluster _cluster;

    public ClusterIdleTimeTests() => _cluster = new()
    {
        Size = 3,
        ConfigureLeaderServices = services => services.AddSingleton(_ => new IdleTimes(_time)),
    };

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        await _cluster.Leader.ExecuteAsync("SET k v");
        await _cluster.WaitUntilVisibleEverywhereAsync();
        await MakeIdleAsync();
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task Reads_on_followers_count()
    {
        var readerPort = FreePort.Next();
        await using var proxy = await _cluster.StartProxyAsync(new() { ["READER_PORT"] = $"{readerPort}" });
        using var reader = await RedisClient.ConnectAsync(readerPort);

        await Eventually.IsTrueAsync("the reader to serve", async () => await reader.ExecuteAsync("GET k") == "$1 v");
        await WaitUntilUsedAsync();

        await MakeIdleAsync();
        Assert.Equal(":0", await _cluster["follower1"].ExecuteAsync("OBJECT IDLETIME k"));
        Assert.Equal("$1 v", await _cluster["follower1"].ExecuteAsync("GET k"));
        await WaitUntilUsedAsync();
    }

    [Fact]
    public async Task A_follower_keeps_its_report_until_the_leader_accepts_it()
    {
        var follower = _cluster["follower1"];
        var readIndexes = follower.Services.GetRequiredService<ReadIndexClient>();
        var uses = new IdleTimes(_time);
        var updater = new IdleTimeUpdater(uses, follower.Services.GetRequiredService<NodeStore>().State, readIndexes);
        var status = follower.Services.GetRequiredService<Replica>().Status;
        await _cluster.PauseReplicationAsync(follower.Id);
        uses.Record(KeyComparer.HashLong(ns: 0, "k"u8));

        updater.Update(status);

        await Eventually.IsTrueAsync("the refused report to return", () => Task.FromResult(uses.TakeReport() is [_]));
    }

    [Fact]
    public async Task No_key_is_idle_while_a_follower_cannot_report_its_reads()
    {
        await _cluster.PauseReplicationAsync("follower1");
        Assert.Equal("$1 v", await _cluster["follower1"].ExecuteAsync("GET k"));

        await WaitUntilUsedAsync();

        _time.Advance(TimeSpan.FromHours(1));
        Assert.Equal(":0", await _cluster.Leader.ExecuteAsync("OBJECT IDLETIME k"));
    }

    [Fact]
    public async Task A_conditional_HTTP_write_that_fails_counts()
    {
        (await _cluster.Leader.Client.PostAsync("/keys", new { key = "k", value = "w", if_none_match = "*" }))
            .AssertProblem(HttpStatusCode.PreconditionFailed);

        Assert.Equal(":0", await _cluster.Leader.ExecuteAsync("OBJECT IDLETIME k"));
    }

    [Fact]
    public async Task A_leader_that_returns_knows_nothing_of_the_time_between_its_terms()
    {
        await _cluster.TransferLeadershipAsync(_cluster["follower1"]);
        await _cluster.RestorePreferredLeaderAsync();

        await WaitUntilUsedAsync();
    }

    [Fact]
    public async Task A_client_with_NO_TOUCH_leaves_a_key_idle_unless_it_sends_TOUCH()
    {
        using var client = await _cluster.Leader.ConnectRedisAsync();
        var idleTime = await client.ExecuteAsync("OBJECT IDLETIME k");

        await client.ExecutePipelineAsync("CLIENT NO-TOUCH ON", "GET k", "SETNX k w");
        Assert.Equal(idleTime, await client.ExecuteAsync("OBJECT IDLETIME k"));

        await client.ExecuteAsync("TOUCH k");
        Assert.Equal(":0", await client.ExecuteAsync("OBJECT IDLETIME k"));
    }

    [Fact]
    public async Task NO_TOUCH_applies_to_a_pipelined_command_although_it_is_turned_off_before_that_runs()
    {
        using var client = await _cluster.Leader.ConnectRedisAsync();
        var idleTime = await client.ExecuteAsync("OBJECT IDLETIME k");

        // The script keeps the read from running.
        await client.ExecutePipelineAsync(
            "CLIENT NO-TOUCH ON", "EVAL \"for i = 1, 3e6 do end\" 0", "SETNX k w", "CLIENT NO-TOUCH OFF");

        Assert.Equal(idleTime, await client.ExecuteAsync("OBJECT IDLETIME k"));
    }

    // The error is the first sentence of Redis 8.8's.
    [Fact]
    public async Task There_is_no_idle_time_under_an_LFU_policy()
    {
        await _cluster.Leader.ExecuteAsync("CONFIG SET maxmemory-policy allkeys-lfu");

        Assert.Equal(
            "-ERR An LFU maxmemory policy is selected, idle time not tracked.",
            await _cluster.Leader.ExecuteAsync("OBJECT IDLETIME k"));
    }

    // A use gets its time with a delay, and the clock must advance after that.
    private Task MakeIdleAsync() => Eventually.IsTrueAsync("the key to be idle", async () =>
    {
        _time.Advance(TimeSpan.FromHours(1));
        return await _cluster.Leader.ExecuteAsync("OBJECT IDLETIME k") is [':', not '0', ..];
    });

    private Task WaitUntilUsedAsync() => Eventually.IsTrueAsync(
        "the key to be in use", async () => await _cluster.Leader.ExecuteAsync("OBJECT IDLETIME k") == ":0");
}
