using System.Net;
using KvStore.Node;
using KvStore.Storage;
using KvStore.Tests.Storage;

namespace KvStore.Tests.Api;

/// <summary>What clients see of a node whose files are damaged. The simulation covers the protocol.</summary>
public sealed class DamagedStoreTests
{
    private const int KeyCount = 60;
    private const string Damaged = "-TRYAGAIN The data that the command needs is damaged on this node.";

    [Fact]
    public async Task Every_command_that_meets_damaged_data_gets_an_error_and_the_other_keys_stay_readable()
    {
        // Two nodes can never spare a voter, so the damaged one stays as it is.
        var cluster = await StartWithKeysAsync(size: 2, KeyCount);
        try
        {
            await cluster.StopNodeAsync("follower1");
            FlushAndFlipBit(cluster.GetDataDirectory("follower1"));
            var node = await cluster.StartNodeAsync("follower1");
            await cluster.WaitUntilHealthyAsync();
            using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));

            var key = await FindDamagedKeyAsync(redis);

            await cluster.WaitForFollowerAsync(
                "follower1", follower => follower.GetString("state") == "damaged", "the leader to learn of the damage");
            using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
            string[] commands =
            [
                $"GET {key}", $"MGET key00 {key}", $"TYPE {key}", $"WATCH {key}", "KEYS *", "SCAN 0 COUNT 1000",
                $"EVAL \"return redis.pcall('GET', KEYS[1])\" 1 {key}",
            ];
            foreach (var command in commands)
            {
                Assert.StartsWith($"{command} {Damaged}", $"{command} {await reader.ExecuteAsync(command)}");
            }

            Assert.StartsWith("$", await reader.ExecuteAsync("GET key00"));
            (await node.Client.GetKeyAsync(key)).AssertProblem(HttpStatusCode.ServiceUnavailable);
            (await node.Client.FetchAsync("/health")).AssertJson(HttpStatusCode.ServiceUnavailable);
            var alarm = Assert.Single((await node.Client.GetJsonAsync("/replication")).GetArray("alarms"));
            Assert.Equal("corruption", alarm.GetString("kind"));
            (await cluster.Client.PutKeyAsync("new", "value")).AssertOk();
        }
        finally
        {
            await cluster.DisposeAsync();
        }
    }

    [Fact]
    public async Task A_node_that_cannot_open_its_store_refuses_reads_until_it_has_rebuilt_it()
    {
        var cluster = await StartWithKeysAsync(size: 3, keyCount: 1);
        using var stopping = new CancellationTokenSource();
        var running = Task.CompletedTask;
        try
        {
            var url = cluster.Followers[0].Url;
            var directory = cluster.GetDataDirectory("follower1");
            await cluster.StopNodeAsync("follower2");
            await cluster.StopNodeAsync("follower1");
            BitRot.FlipInFile(directory, "MANIFEST-*");
            var settings = new Dictionary<string, string>(TestNode.DefaultSettings)
            {
                ["NODE_ID"] = "follower1",
                ["NODES"] = cluster.NodesSetting,
                ["DATA_DIR"] = directory,
                ["REDIS_PORT"] = $"{cluster.GetRedisPort("follower1")}",
                ["urls"] = url,
            };
            running = NodeHost.RunAsync(
                [.. settings.Select(pair => $"--{pair.Key}={pair.Value}")], TimeProvider.System, stopping.Token);
            using var http = new HttpClient { BaseAddress = new Uri(url) };

            await cluster.WaitForFollowerAsync(
                "follower1", follower => follower.GetString("state") == "damaged", "the leader to learn of the damage");
            using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
            Assert.StartsWith("-LOADING follower1 cannot open its data", await redis.ExecuteAsync("GET key00"));
            (await http.GetKeyAsync("key00")).AssertProblem(HttpStatusCode.ServiceUnavailable);
            (await http.PutKeyAsync("key00", "value")).AssertProblem(HttpStatusCode.MethodNotAllowed);
            Assert.Equal(HttpStatusCode.OK, (await http.FetchAsync("/alive")).Status);
            Assert.False(Directory.Exists(Path.Combine(directory, DataDirectory.SetAsideName)));

            await cluster.StartNodeAsync("follower2");
            var response = await Eventually.WaitForAsync(
                () => Eventually.SucceedsAsync(() => http.GetKeyAsync("key00")),
                read => read.Status != HttpStatusCode.ServiceUnavailable,
                read => read.Text,
                "the rebuild");
            response.AssertOk();
            Assert.Contains("kvstore_rebuilds_total 1", await GetMetricsWithoutLabelsAsync(http));
        }
        finally
        {
            await stopping.CancelAsync();
            await running;
            await cluster.DisposeAsync();
        }
    }

    [Fact]
    public async Task A_leader_is_unhealthy_while_a_follower_without_a_store_leaves_it_below_the_write_quorum()
    {
        // Unlike NodeHost, a TestNode does not replace its store, so the follower stays without one.
        await using var cluster =
            await TestCluster.StartAsync(new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "2" } });
        await cluster.StopNodeAsync("follower1");
        BitRot.FlipInFile(cluster.GetDataDirectory("follower1"), "CURRENT");

        await cluster.StartNodeAsync("follower1");

        await cluster.WaitForFollowerAsync(
            "follower1", follower => follower.GetString("state") == "damaged", "the leader to learn of the damage");
        var health = (await cluster.Client.FetchAsync("/health")).AssertJson(HttpStatusCode.ServiceUnavailable);
        Assert.Equal("unhealthy", health.GetString("status"));
        Assert.StartsWith("1 of 2 followers are reachable and can open their data", health.GetString("detail"));
    }

    private static async Task<TestCluster> StartWithKeysAsync(int size, int keyCount)
    {
        var cluster = await TestCluster.StartAsync(new TestCluster { Size = size });
        var random = new Random(1);
        for (var i = 0; i < keyCount; i++)
        {
            (await cluster.Client.PutKeyAsync($"key{i:00}", random.GetHexString(2_000))).AssertOk();
        }

        await cluster.WaitForConvergenceAsync();
        return cluster;
    }

    // Opening a store moves its write-ahead log into SST files.
    private static void FlushAndFlipBit(string directory)
    {
        NodeStore.Open(directory, nodeId: null).Dispose();
        BitRot.FlipInState(directory);
    }

    private static async Task<string> FindDamagedKeyAsync(RedisClient redis)
    {
        for (var i = 0; i < KeyCount; i++)
        {
            var reply = await redis.ExecuteAsync($"GET key{i:00}");
            if (!reply.StartsWith("$2000", StringComparison.Ordinal))
            {
                Assert.StartsWith(Damaged, reply);
                return $"key{i:00}";
            }
        }

        throw new InvalidOperationException("The flipped bit has damaged no key.");
    }

    private static async Task<IEnumerable<string>> GetMetricsWithoutLabelsAsync(HttpClient http) =>
        (await http.FetchAsync("/metrics")).Text.Split('\n')
            .Select(line => line.Split('{', '}') is [var name, _, var value] ? name + value : line)
            .Select(line => string.Join(' ', line.Split(' ').Take(2)));
}
