using KvStore.Tests.Telemetry;

namespace KvStore.Tests.Harness;

/// <summary>The AppHost's six nodes, shared by tests that run one at a time, after the in-process tests.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class AppHostFixture : ICollectionFixture<AppHostFixture>, IAsyncLifetime
{
    public const string Name = "AppHost";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-apphost-");
    private AppHostCluster? _cluster;
    private OtlpReceiver? _telemetry;

    public AppHostCluster Cluster => _cluster ?? throw new InvalidOperationException("The AppHost is not running.");

    /// <summary>Set while the nodes may be in a state that <see cref="ResetAsync"/> cannot repair.</summary>
    public bool NeedsReplacement { get; set; } = true;

    /// <summary>The console output of all programs.</summary>
    internal ClusterLog Log { get; } = new();

    /// <summary>Receives the telemetry that the programs export over OTLP.</summary>
    internal OtlpReceiver Telemetry => _telemetry ?? throw new InvalidOperationException("There is no receiver.");

    public async ValueTask InitializeAsync() => _telemetry = await OtlpReceiver.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        await Telemetry.DisposeAsync();
        _directory.Delete(recursive: true);
    }

    /// <summary>Provides a cluster in which all nodes run, the preferred one leads, W = 3 and nothing lags.</summary>
    public async Task ResetAsync()
    {
        // If the reset throws, only this test fails: the flag stays set, and the next test gets a new cluster.
        if (NeedsReplacement)
        {
            await StopAsync();
            var dataPath = _directory.CreateSubdirectory(Path.GetRandomFileName()).FullName;
            _cluster = await AppHostCluster.StartAsync(
                dataPath, Log, ["--Parameters:write-timeout-ms=2500"], Telemetry.GrpcEndpoint);
            var programs = Cluster.Nodes.Append(Cluster.Primary);
            await Task.WhenAll(programs.Select(program => Cluster.WaitUntilResourceIsHealthyAsync(program.Id)));
        }

        NeedsReplacement = true;
        await Task.WhenAll(Cluster.Nodes.Where(node => !node.IsRunning).Select(Cluster.StartAsync));
        await Cluster.RestorePreferredLeaderAsync(); // Prevents a failback in the middle of the test.
        await Cluster.SetLagAsync(0, 0);
        await Cluster.SetQuorumAsync(3);
        NeedsReplacement = false;
    }

    private async Task StopAsync()
    {
        await using var cluster = _cluster;
        _cluster = null;
    }
}
