using System.Globalization;
using KvStore.Tests.Integration;
using KvStore.Tests.Redis;
using Xunit.Abstractions;

namespace KvStore.Tests.Crash;

/// <summary>The last release and this build in one cluster.</summary>
[Collection(IntegrationTests.Name)]
public sealed class UpgradeTests(ClusterFixture fixture, ITestOutputHelper output) : ClusterTest(fixture, output)
{
    private const string ThisBuild = "";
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

    [OlderReleaseFact]
    public async Task Nodes_are_replaced_by_those_of_this_build_and_back_while_clients_write()
    {
        var lastRelease = OlderReleaseFactAttribute.Folder!;
        Cluster.IsDamaged = true;
        await Cluster.BeginAnewAsync(lastRelease);
        var history = new HistoryLoad(Cluster, "upgrade-", seed: 1);
        await using (history)
        {
            history.Start();
            await WriteKindsAsync("old-");
            foreach (var nodes in Cluster.Nodes.SkipLast(1).Reverse().Chunk(AwayMax))
            {
                await Cluster.ReplaceAsync(ThisBuild, nodes);
            }

            await WriteKindsAsync("mixed-");
            foreach (var command in (string[])["HEXPIRE mixed-hash 100 FIELDS 1 a", "ACL SETUSER ana"]) // Older nodes let everybody in.
            {
                Assert.StartsWith("-ERR Some nodes run an older version", await AskAsync(command), StringComparison.Ordinal);
            }

            foreach (var nodes in Cluster.Nodes.SkipLast(1).Chunk(AwayMax))
            {
                await Cluster.ReplaceAsync(lastRelease, nodes);
            }

            await RequireKindsAsync("old-", "mixed-");
            foreach (var node in Cluster.Nodes)
            {
                await Cluster.ReplaceAsync(ThisBuild, node);
            }

            await RequireKindsAsync("old-", "mixed-");
            await Eventually.BecomesAsync(
                () => AskAsync("HEXPIRE old-hash 100 FIELDS 1 a"), reply => reply == "*1 :1", reply => reply, "what is new to be there");
        }

        Output.WriteLine(history.Summary);
        Assert.Empty(history.Faults());
        await Cluster.WaitUntilIdenticalAsync();
        Cluster.IsDamaged = false;
    }

    private async Task WriteKindsAsync(string name)
    {
        foreach (var (write, _, _) in Kinds)
        {
            Assert.False((await AskAsync(string.Format(CultureInfo.InvariantCulture, write, name))).StartsWith('-'), write);
        }
    }

    private async Task RequireKindsAsync(params string[] names)
    {
        foreach (var name in names)
        {
            Assert.Equal(
                Kinds.Select(kind => kind.Reply),
                await Task.WhenAll(Kinds.Select(kind => AskAsync(string.Format(CultureInfo.InvariantCulture, kind.Read, name)))));
        }
    }

    // The leader may change at any moment.
    private Task<string> AskAsync(string command) => Eventually.BecomesAsync(
        async () =>
        {
            await Cluster.WaitUntilFollowedAsync(isAtRest: false);
            using var redis = await RedisClient.ConnectAsync(Cluster.RedisAddressOf(Cluster.Leader).Port);
            return await redis.AskAsync(command);
        },
        reply => reply != "the end" && reply.Split(' ')[0] is not ("-READONLY" or "-LOADING"),
        reply => reply, $"an answer to {command}");
}

/// <summary>A test that needs the last release: <c>KVSTORE_OLDER</c> names the folder of its node, which <c>.ci/run</c> makes.</summary>
internal sealed class OlderReleaseFactAttribute : FactAttribute
{
    public OlderReleaseFactAttribute() =>
        Skip = Folder is null ? "KVSTORE_OLDER must name a folder with the node of the last release." : null;

    public static string? Folder { get; } =
        Environment.GetEnvironmentVariable("KVSTORE_OLDER") is { Length: > 0 } folder ? folder : null;
}
