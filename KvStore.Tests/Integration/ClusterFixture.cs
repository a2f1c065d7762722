namespace KvStore.Tests.Integration;

/// <summary>The tests that share the AppHost's cluster. They run one at a time, after the in-process tests.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class IntegrationTests : ICollectionFixture<ClusterFixture>
{
    public const string Name = "Integration";
}

/// <summary>Starts a <see cref="Integration.Cluster"/> before the first test, and stops it after the last.</summary>
public class ClusterFixture : IAsyncLifetime
{
    private Cluster? _cluster;

    public Cluster Cluster => _cluster ?? throw new InvalidOperationException("The cluster has not been started.");

    public async Task InitializeAsync() => _cluster = await StartClusterAsync();

    public async Task DisposeAsync()
    {
        if (_cluster is not null)
        {
            await _cluster.DisposeAsync();
        }
    }

    /// <summary>Resets the cluster for the next test, or replaces it if the previous test left it unusable.</summary>
    public async Task ResetAsync()
    {
        if (Cluster.NeedsReplacement)
        {
            await Cluster.DisposeAsync();
            _cluster = null;
            _cluster = await StartClusterAsync();
        }

        // If the reset throws, only this test fails: the flag stays set, and the next test gets a new cluster.
        Cluster.NeedsReplacement = true;
        await Cluster.ResetAsync();
        Cluster.NeedsReplacement = false;
    }

    protected virtual Task<Cluster> StartClusterAsync() => Cluster.StartNewAsync();
}
