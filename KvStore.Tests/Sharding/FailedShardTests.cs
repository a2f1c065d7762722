using KvStore.Client;
using KvStore.Node.Sharding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Sharding;

/// <summary>What the first of two shards reports when the second has died. The texts are those of Redis 8.8.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class FailedShardTests
{
    private const string AllOk = "cluster_slots_ok:16384\r\ncluster_slots_pfail:0\r\ncluster_slots_fail:0\r\n";

    private readonly ManualTimestamps _time = new();

    [Fact]
    public async Task A_dead_shard_is_flagged_and_its_slots_count_as_failed_until_it_returns()
    {
        await using TestShard first = new("shard1", configure: UseManualTime), second = new("shard2");
        second.Nodes.Settings["READER_ADDRESS"] = $"127.0.0.1:{second.ReaderPort}";
        await Task.WhenAll(first.StartAsync(first, second), second.StartAsync(first, second));
        await AdvanceUntilAsync(first, $"{AllOk}cluster_known_nodes:3");
        await second.WaitForAsync("CLUSTER INFO", "cluster_state:ok");
        var id = (await second.Primary.ExecuteAsync("CLUSTER MYID"))[4..];

        await second.Nodes.StopAllAsync();
        var info = await AdvanceUntilAsync(first, "cluster_slots_fail:8192");

        Assert.Contains("cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:8192\r\n", info);
        Assert.Matches(
            @" myself,master - 0 0 \d+ connected 0-8191\n.* master,fail - 0 0 \d+ disconnected 8192-16383\n"
            + $@".* slave,fail {id} 0 0 \d+ disconnected\n",
            await first.Primary.ExecuteAsync("CLUSTER NODES"));
        Assert.Matches(" slave,fail .* disconnected$", await first.Primary.ExecuteAsync($"CLUSTER REPLICAS {id}"));
        Assert.Matches(
            @"health \$6 online .* master .*health \$4 fail .* replica .*health \$4 fail$",
            await first.Primary.ExecuteAsync("CLUSTER SHARDS"));
        Assert.EndsWith(
            $"*3 :8192 :16383 *4 $9 127.0.0.1 :{second.Primary.RedisPort} $40 {id} *0",
            await first.Primary.ExecuteAsync("CLUSTER SLOTS"));
        Assert.Equal("+OK", await first.Primary.ExecuteAsync("SET b 1"));
        Assert.Equal($"-MOVED 15495 {second.RedisAddress}", await first.Primary.ExecuteAsync("GET a"));

        await second.Nodes.InitializeAsync();
        await AdvanceUntilAsync(first, AllOk);

        Assert.DoesNotMatch("fail|disconnected", await first.Primary.ExecuteAsync("CLUSTER NODES"));
    }

    // The clock also decides when the next poll is due.
    private Task<string> AdvanceUntilAsync(TestShard shard, string text) => Eventually.WaitForAsync(
        () =>
        {
            _time.Advance(TimeSpan.FromSeconds(20));
            return shard.Primary.ExecuteAsync("CLUSTER INFO");
        },
        reply => reply.Contains(text, StringComparison.Ordinal),
        reply => reply,
        $"'{text}' in CLUSTER INFO");

    private void UseManualTime(IServiceCollection services) => services.AddSingleton(
        provider => ActivatorUtilities.CreateInstance<ShardMonitor>(
            provider,
            provider.GetRequiredService<SlotMover>().Members,
            new Func<Uri, CancellationToken, Task<ShardInfo>>(provider.GetRequiredService<ShardClient>().GetShardAsync),
            _time,
            NullLogger.Instance));
}
