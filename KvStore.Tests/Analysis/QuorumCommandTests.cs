using KvStore.Analysis.Quorum;
using KvStore.Tests.Api;

namespace KvStore.Tests.Analysis;

/// <summary>Tests that start six processes, and run beside nothing that computes.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class AnalysisTests
{
    public const string Name = "Analysis, end to end";
}

/// <summary>The experiment as a whole, small.</summary>
[Collection(AnalysisTests.Name)]
public sealed class QuorumCommandTests(TestCluster nodes) : IClassFixture<TestCluster>, IDisposable
{
    private const int Writes = 6;

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-analysis-tests-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public Task It_runs_on_a_cluster_of_its_own() => RunAsync(leader: null);

    [Fact]
    public async Task It_runs_on_a_running_cluster_and_puts_the_write_quorum_back()
    {
        await RunAsync(nodes.Leader.Url);

        Assert.Equal(3, (await nodes.Client.FetchAsync("/config/quorum")).Json.GetInt64("quorum"));
    }

    private async Task RunAsync(string? leader)
    {
        var (console, text) = RecordedConsole.Create();
        var settings =
            new QuorumSettings { Leader = leader, Writes = Writes, Explain = true, Output = _folder.FullName };

        // Its exit code says how fast this machine is as well.
        await new QuorumCommand(console).ExecuteAsync(null!, settings, CancellationToken.None);

        Assert.Contains("The leader sends each write to all 5 followers", text.ToString(), StringComparison.Ordinal);
        Assert.DoesNotContain("did not become identical", text.ToString(), StringComparison.Ordinal);
        var list = File.ReadLines(Path.Combine(_folder.FullName, "quorum_vs_latency.csv"));
        string[][] rows = [.. list.Skip(1).Select(row => row.Split(','))];
        Assert.Equal(["1", "2", "3", "4", "5"], rows.Select(row => row[0]).Distinct());
        Assert.Equal(5 * Writes, rows.Count(row => row[3] == "success"));
        Assert.Equal("PNG"u8, File.ReadAllBytes(Path.Combine(_folder.FullName, "quorum_vs_latency.png")).AsSpan(1, 3));
    }
}
