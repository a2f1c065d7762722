using KvStore.SystemTests.Crash;
using KvStore.SystemTests.Namespaces;
using KvStore.Tests.Integration;
using KvStore.Tests.Redis;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Upgrade;

/// <summary>Runs the last release and this build in one cluster.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class UpgradeTests(ITestOutputHelper output)
{
    private const int MaxNodesDown = 2; // With W = 3, writes continue without two nodes.

    // A write for each kind of stored data, and a read that verifies it. "@" stands for a prefix.
    private static readonly (string Write, string Read, string Reply)[] Samples =
    [
        ("SET @text v", "GET @text", "$1 v"),
        ("HSET @hash a 1", "HGET @hash a", "$1 1"),
        ("HEXPIREAT @hash 33000000000 FIELDS 1 a", "HEXPIRETIME @hash FIELDS 1 a", "*1 :33000000000"),
        ("RPUSH @list a", "LLEN @list", ":1"),
        ($"SADD @set {string.Join(' ', Enumerable.Range(0, 3_000))}", "SCARD @set", ":3000"),
        ("ZADD @scores 1.5 a", "ZSCORE @scores a", "$3 1.5"),
        ("XADD @stream 1-1 a 1", "XLEN @stream", ":1"),
        ("PFADD @estimate a b c", "PFCOUNT @estimate", ":3"),
        ("ACL SETUSER @user ~k +get", "ACL DRYRUN @user GET k", "+OK"),
    ];

    [Fact]
    public async Task A_cluster_can_be_upgraded_and_rolled_back_while_clients_write()
    {
        var lastRelease = Prerequisites.LastRelease;
        await using var cluster = await NamespaceCluster.StartAsync(output, quorum: 3, lastRelease);
        var history = new LinearizabilityWorkload(cluster, "upgrade-", seed: 1);
        await using (history)
        {
            history.Start();
            await WriteSamplesAsync(cluster, "old-");

            // Upgrade all nodes but the last, and write through a leader of the new release.
            foreach (var nodes in Cluster.Nodes.SkipLast(1).Reverse().Chunk(MaxNodesDown))
            {
                await cluster.ReplaceAsync(NamespaceNode.ThisBuild, nodes);
            }

            await Eventually.IsTrueAsync(
                "the upgraded preferred leader to lead",
                async () => await cluster.WaitForStableLeaderAsync(requireCaughtUp: false) == Cluster.Nodes[0]);
            await WriteSamplesAsync(cluster, "mixed-");

            // Roll back. The last release must read what this build wrote.
            foreach (var nodes in Cluster.Nodes.SkipLast(1).Chunk(MaxNodesDown))
            {
                await cluster.ReplaceAsync(lastRelease, nodes);
            }

            await AssertSamplesAsync(cluster, "old-", "mixed-");

            // Upgrade every node.
            foreach (var node in Cluster.Nodes)
            {
                await cluster.ReplaceAsync(NamespaceNode.ThisBuild, node);
            }

            await WriteSamplesAsync(cluster, "new-");
            await AssertSamplesAsync(cluster, "old-", "mixed-", "new-");
        }

        output.WriteLine(history.Summary);
        Assert.Empty(history.FindViolations());
        await cluster.WaitForConvergenceAsync();
    }

    private static async Task WriteSamplesAsync(NamespaceCluster cluster, string prefix)
    {
        foreach (var sample in Samples)
        {
            var reply = await SendToLeaderAsync(cluster, sample.Write.Replace("@", prefix, StringComparison.Ordinal));
            Assert.False(reply.StartsWith('-'), $"{sample.Write}: {reply}");
        }
    }

    private static async Task AssertSamplesAsync(NamespaceCluster cluster, params string[] prefixes)
    {
        foreach (var prefix in prefixes)
        {
            foreach (var sample in Samples)
            {
                var read = sample.Read.Replace("@", prefix, StringComparison.Ordinal);
                Assert.Equal($"{read}: {sample.Reply}", $"{read}: {await SendToLeaderAsync(cluster, read)}");
            }
        }
    }

    // Retries when leadership changes, which can happen at any moment.
    private static Task<string> SendToLeaderAsync(NamespaceCluster cluster, string command) => Eventually.WaitForAsync(
        async () =>
        {
            var leader = await cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
            using var redis = await cluster.ConnectRedisAsync(leader);
            return await redis.ExecuteAsync(command);
        },
        reply => reply != RedisClient.Closed && reply.Split(' ')[0] is not ("-READONLY" or "-LOADING"),
        reply => reply,
        $"a reply to {command}");
}
