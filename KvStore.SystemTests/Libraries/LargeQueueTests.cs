using KvStore.SystemTests.Comparison;

namespace KvStore.SystemTests.Libraries;

/// <summary>
/// BullMQ maintains one very large queue on nodes of 1 GiB, and then on Redis. The output has a table of
/// the times.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class LargeQueueTests(BacklogCluster cluster, ITestOutputHelper output) : IClassFixture<BacklogCluster>
{
    private const int JobCount = 200_000;

    private static readonly TimeSpan ScriptTimeout = TimeSpan.FromMinutes(30);

    [Fact]
    public async Task A_queue_of_200000_jobs_is_maintained_without_an_election_or_an_error_for_another_client()
    {
        var terms = await GetTermsAsync();
        string[][] steps;
        try
        {
            steps = await RunAsync(cluster.Proxy.RedisAddress);
            await cluster.Nodes.WaitUntilHealthyAsync();
            Assert.Equal(terms, await GetTermsAsync());
            Assert.Empty(cluster.Nodes.Log.Find(nameof(Exception)));
        }
        finally
        {
            cluster.Nodes.Log.MoveTo(output);
        }

        // By default, Redis would answer the other client with BUSY once a script has taken 5 s.
        await using var redis = await RedisServer.StartAsync(
            Prerequisites.RedisServer,
            ["--appendonly", "yes", "--appendfsync", "always", "--busy-reply-threshold", "600000"]);
        output.WriteLine("| Step | Seconds | On Redis | Longest read, ms | On Redis | Longest write, ms | On Redis |");
        foreach (var (ours, theirs) in steps.Zip(await RunAsync($"127.0.0.1:{redis.Port}")))
        {
            var figures = ours.Zip(theirs).Skip(1).Select(pair => $"{pair.First} | {pair.Second}");
            output.WriteLine($"| {ours[0]} | {string.Join(" | ", figures)} |");
        }

        foreach (var server in cluster.Nodes.Nodes.Append(cluster.Proxy))
        {
            output.WriteLine($"{server}: peak memory {server.ReadPeakResidentBytes() >> 20} MiB");
            Assert.InRange(server.ReadPeakResidentBytes() ?? 0, 1, BacklogCluster.ContainerBytes);
        }
    }

    // Returns the name and the figures of each step.
    private static async Task<string[][]> RunAsync(string address)
    {
        var lines = await ExternalScript.RunToEndAsync(
            "Backlogs/large_queue.js", [$"{JobCount}"], $"redis://{address}", ScriptTimeout);
        return [.. lines.Split('\n').Select(line => line.Split('|')).Where(fields => fields.Length > 1)];
    }

    private Task<long[]> GetTermsAsync() =>
        Task.WhenAll(cluster.Nodes.Nodes.Select(async node => (await node.GetStatusAsync()).GetInt64("term")));
}
