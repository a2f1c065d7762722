using KvStore.Analysis.Quorum;

namespace KvStore.Tests.Analysis;

/// <summary>Runs the <c>quorum</c> command end to end, with a small workload, against an in-process cluster.</summary>
public sealed class QuorumCommandTests(TestCluster cluster) : IClassFixture<TestCluster>
{
    private const int WritesPerQuorum = 6;

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task The_command_measures_a_running_cluster_and_restores_its_write_quorum()
    {
        await RunAndVerifyAsync(cluster.Leader.Url);

        Assert.Equal(3, (await cluster.Client.GetJsonAsync("/config/quorum")).GetInt64("quorum"));
        var status = await cluster.Client.GetJsonAsync("/replication");
        Assert.True(status.GetProperty("write_quorum_is_default").GetBoolean());
    }

    /// <summary>Runs the command and verifies its output and its files.</summary>
    /// <param name="leaderUrl">The leader of a six-node cluster, or null to have the command start one.</param>
    internal static async Task RunAndVerifyAsync(string? leaderUrl)
    {
        using var directory = new TemporaryFolder();
        using var output = new StringWriter();
        var settings = new QuorumSettings
        {
            Leader = leaderUrl,
            Writes = WritesPerQuorum,
            Explain = true,
            Output = directory.Path,
        };

        // The exit code is ignored because it also depends on the measured latencies, and so on the machine's speed.
        await new QuorumCommand(output).RunAsync(settings, CancellationToken.None);

        Assert.Contains("The leader sends each write to all 5 followers", output.ToString(), StringComparison.Ordinal);
        Assert.DoesNotContain("did not converge", output.ToString(), StringComparison.Ordinal);

        var csv = await File.ReadAllLinesAsync(Path.Combine(directory.Path, "quorum_vs_latency.csv"));
        var rows = csv.Skip(1).Select(line => line.Split(',')).ToList();
        Assert.Equal(["1", "2", "3", "4", "5"], rows.Select(row => row[0]).Distinct());
        Assert.Equal(5 * WritesPerQuorum, rows.Count(row => row[3] == "success"));

        var plot = await File.ReadAllBytesAsync(Path.Combine(directory.Path, "quorum_vs_latency.png"));
        Assert.Equal("PNG"u8, plot.AsSpan(1, 3));
    }
}
