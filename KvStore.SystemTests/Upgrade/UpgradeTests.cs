using KvStore.SystemTests.Crash;
using KvStore.SystemTests.Namespaces;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Upgrade;

/// <summary>The last release and this build in one cluster, each node on a machine of its own.</summary>
[Collection(NamespaceTests.Name)]
public sealed class UpgradeTests(ITestOutputHelper output)
{
    private const int AwayMax = 2; // Writes go on without them.

    // Each writes a value of another kind, and the next word reads it.
    private static readonly (string Write, string Read, string Reply)[] Kinds =
    [
        ("SET {0}text v", "GET {0}text", "$1 v"),
        ("HSET {0}hash a 1", "HGET {0}hash a", "$1 1"),
        ("RPUSH {0}list a", "LLEN {0}list", ":1"),
        ($"SADD {{0}}set {string.Join(' ', Enumerable.Range(0, 3_000))}", "SCARD {0}set", ":3000"),
        ("ZADD {0}scores 1.5 a", "ZSCORE {0}scores a", "$3 1.5"),
        ("XADD {0}stream 1-1 a 1", "XLEN {0}stream", ":1"),
        ("PFADD {0}estimate a b c", "PFCOUNT {0}estimate", ":3"),
    ];

    [Fact]
    public async Task Nodes_are_replaced_by_those_of_this_build_and_back_while_clients_write()
    {
        var lastRelease = Prerequisites.LastRelease!;
        await using var machines = await NamespaceCluster.StartAsync(output, quorum: 3, lastRelease);
        var history = new LinearizabilityWorkload(machines, "upgrade-", seed: 1);
        await using (history)
        {
            history.Start();
            await WriteKindsAsync(machines, "old-");
            foreach (var nodes in Cluster.Nodes.SkipLast(1).Reverse().Chunk(AwayMax))
            {
                await machines.ReplaceAsync(NamespaceNode.ThisBuild, nodes);
            }

            await Eventually.IsTrueAsync( // It may have handed over to the one that is still old.
                "the first node to lead again",
                async () => await machines.WaitForStableLeaderAsync(requireCaughtUp: false) == Cluster.Nodes[0]);
            await WriteKindsAsync(machines, "mixed-");
            // Older nodes let everybody in.
            foreach (var command in (string[])["HEXPIRE mixed-hash 100 FIELDS 1 a", "ACL SETUSER ana"])
            {
                Assert.StartsWith(
                    "-ERR Some nodes run an older version",
                    await AskAsync(machines, command),
                    StringComparison.Ordinal);
            }

            foreach (var nodes in Cluster.Nodes.SkipLast(1).Chunk(AwayMax))
            {
                await machines.ReplaceAsync(lastRelease, nodes);
            }

            await RequireKindsAsync(machines, "old-", "mixed-");
            foreach (var node in Cluster.Nodes)
            {
                await machines.ReplaceAsync(NamespaceNode.ThisBuild, node);
            }

            await RequireKindsAsync(machines, "old-", "mixed-");
            await Eventually.WaitForAsync(
                () => AskAsync(machines, "HEXPIRE old-hash 100 FIELDS 1 a"), reply => reply == "*1 :1", reply => reply,
                "what is new to be there");
        }

        output.WriteLine(history.Summary);
        Assert.Empty(history.FindViolations());
        await machines.WaitForConvergenceAsync();
    }

    private static async Task WriteKindsAsync(NamespaceCluster machines, string name)
    {
        foreach (var (write, _, _) in Kinds)
        {
            Assert.False(
                (await AskAsync(machines, string.Format(CultureInfo.InvariantCulture, write, name))).StartsWith('-'),
                write);
        }
    }

    private static async Task RequireKindsAsync(NamespaceCluster machines, params string[] names)
    {
        foreach (var name in names)
        {
            Assert.Equal(
                Kinds.Select(kind => kind.Reply),
                await Task.WhenAll(Kinds.Select(
                    kind => AskAsync(machines, string.Format(CultureInfo.InvariantCulture, kind.Read, name)))));
        }
    }

    // The leader may change at any moment.
    private static Task<string> AskAsync(NamespaceCluster machines, string command) => Eventually.WaitForAsync(
        async () =>
        {
            using var redis =
                await machines.ConnectRedisAsync(await machines.WaitForStableLeaderAsync(requireCaughtUp: false));
            return await redis.ExecuteAsync(command);
        },
        reply => reply != "the end" && reply.Split(' ')[0] is not ("-READONLY" or "-LOADING"),
        reply => reply, $"an answer to {command}");
}
