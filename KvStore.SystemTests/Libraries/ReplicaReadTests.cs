using System.Text.RegularExpressions;
using KvStore.SystemTests.Failover;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Client libraries at their defaults increment counters, and read each new value from what they take for a replica,
/// while nodes are killed and frozen. Only valkey-glide has a longer timeout.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class ReplicaReadTests(ITestOutputHelper output)
{
    private const int FaultCount = 20;
    private const int ReadsPerStep = 20;

    private static readonly TimeSpan ScriptTimeout = TimeSpan.FromMinutes(20);
    private static readonly string[] ScriptedClients = ["ioredis", "node-redis", "glide", "redis-py"];

    // Each library reads with a command of its own, so a node's statistics show whom it has served.
    private static readonly string[] ReadCommands = ["hget", "hmget", "hvals", "hgetall", "getrange"];

    [Fact]
    public async Task No_client_sees_an_error_or_a_stale_value()
    {
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();

        await ReadDuringFaultsAsync(
            [cluster.Nodes], cluster.Proxy.RedisAddress, $"127.0.0.1:{cluster.Proxy.ReaderPort}");
    }

    [Fact]
    public async Task No_cluster_client_sees_an_error_or_a_stale_value()
    {
        await using var shards = new ShardedProcesses(output, count: 2) { ListsReaders = true };
        await shards.StartAsync(..);
        ProcessCluster[] clusters = [shards.GetNodes(0), shards.GetNodes(1)];
        await Task.WhenAll(clusters.SelectMany(cluster => cluster.Nodes).Select(node => Eventually.IsTrueAsync(
            $"{node} to list both reader endpoints",
            async () => (await node.ExecuteAsync("CLUSTER INFO")).Contains("cluster_known_nodes:4"))));

        await ReadDuringFaultsAsync(clusters, shards.Primaries[0].RedisAddress);
    }

    [Theory]
    [InlineData("leader")]
    [InlineData("follower1")]
    public async Task The_Sentinel_client_of_node_redis_leaves_a_failed_follower_and_returns_to_it(string sentinel)
    {
        await using var cluster = new ProcessCluster(output) { Size = 3 };
        await cluster.StartAsync();

        output.WriteLine(await ExternalScript.RunToEndAsync(
            "Failovers/sentinel_replicas.js",
            [$"{cluster["follower2"].ProcessId}"],
            $"redis://{cluster[sentinel].RedisAddress}",
            ScriptTimeout));
    }

    [Fact]
    public async Task Valkey_glide_reads_in_its_own_zone()
    {
        await using var cluster = new ProcessCluster(output) { Size = 3 };
        foreach (var node in cluster.Nodes)
        {
            node.Settings["ZONE"] = $"zone-of-{node.Id}";
        }

        await cluster.StartAsync();
        await using var first = await StartProxyAsync("zone-of-follower1");
        await using var second = await StartProxyAsync("zone-of-follower2");

        await ExternalScript.RunToEndAsync(
            "Failovers/zone_reads.js",
            ["zone-of-follower2", $"redis://127.0.0.1:{first.ReaderPort}", $"redis://127.0.0.1:{second.ReaderPort}"],
            $"redis://{first.RedisAddress}",
            ScriptTimeout);

        Assert.Equal(20, (await CountReadsAsync([cluster["follower2"]]))[0]);

        async Task<ProcessNode> StartProxyAsync(string zone)
        {
            var proxy = await cluster.StartProxyAsync(settings: new() { ["ZONE"] = zone });
            await Eventually.IsTrueAsync("every node to be readable", async () =>
                Regex.Count(await proxy.Client.GetStringAsync("/metrics"), @"\nkvstore_proxy_reader_clients\{") == 3);
            return proxy;
        }
    }

    private static async Task<string> CountAsync(IDatabase database)
    {
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(10));
        var count = 0L;
        while (await pace.WaitForNextTickAsync() && !await database.KeyExistsAsync("stop"))
        {
            count++;
            foreach (var key in "ab".Select(tag => $"{{{tag}}}dotnet"))
            {
                Assert.Equal(count, await database.HashIncrementAsync(key, "n"));
                Assert.Equal(count, (long)await database.HashGetAsync(key, "n", CommandFlags.PreferReplica));
            }
        }

        return $"StackExchange.Redis counted to {count}.\n";
    }

    private static async Task<long[]> CountReadsAsync(IEnumerable<ProcessNode> nodes)
    {
        var info = string.Concat(await Task.WhenAll(nodes.Select(node => node.ExecuteAsync("INFO commandstats"))));
        return Array.ConvertAll(ReadCommands, command => Regex.Matches(info, $@"cmdstat_{command}:calls=(\d+)")
            .Sum(match => long.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture)));
    }

    // Waits until the followers that are running have served every library.
    private static async Task WaitForReadsAsync(ProcessCluster cluster, Task<string>[] clients)
    {
        var leader = await cluster.WaitForLeaderAsync();
        var followers = cluster.RunningNodes.Where(node => node != leader).ToList();
        var before = await CountReadsAsync(followers);
        await Eventually.WaitForAsync(
            CountNewReadsAsync,
            counts => counts.Min() >= ReadsPerStep,
            counts => string.Join(", ", ReadCommands.Zip(counts)),
            $"reads on {string.Join(", ", followers)}");

        async Task<long[]> CountNewReadsAsync()
        {
            Assert.Empty(await Task.WhenAll(clients.Where(client => client.IsCompleted)));
            var counts = await CountReadsAsync(followers);
            return [.. counts.Zip(before, (now, then) => now - then)];
        }
    }

    // The addresses are those of a primary endpoint and, without shards, of the reader endpoint.
    private async Task ReadDuringFaultsAsync(ProcessCluster[] clusters, params string[] addresses)
    {
        await using var redis = await ConnectionMultiplexer.ConnectAsync(string.Join(',', addresses));
        Task<string>[] clients = [CountAsync(redis.GetDatabase()), .. ScriptedClients.Select(RunScriptAsync)];
        var random = new Random(1);
        await WaitForReadsAsync(clusters[0], clients);
        for (var i = 0; i < FaultCount; i++)
        {
            // Each cluster in turn has a follower killed and one frozen, and then its leader killed and frozen.
            var cluster = clusters[i / 4 % clusters.Length];
            var freezes = i % 2 == 1;
            var leader = await cluster.WaitForLeaderAsync();
            var followers = cluster.Nodes.Where(node => node != leader).ToList();
            var target = i % 4 < 2 ? followers[random.Next(followers.Count)] : leader;

            await (freezes ? target.PauseAsync() : target.KillAsync());
            await WaitForReadsAsync(cluster, clients);
            await (freezes ? target.ResumeAsync() : cluster.StartAndWaitAsync(target));
            await WaitForReadsAsync(cluster, clients);
        }

        await redis.GetDatabase().StringSetAsync("stop", "1");
        output.WriteLine(string.Concat(await Task.WhenAll(clients)));

        Task<string> RunScriptAsync(string name) => ExternalScript.RunToEndAsync(
            name == "redis-py" ? "Failovers/replica_reads.py" : "Failovers/replica_reads.js",
            [name, .. addresses.Skip(1).Select(address => $"redis://{address}")],
            $"redis://{addresses[0]}",
            ScriptTimeout);
    }
}
