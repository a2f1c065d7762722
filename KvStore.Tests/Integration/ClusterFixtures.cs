namespace KvStore.Tests.Integration;

/// <summary>All tests of six real processes. They run one after another, and beside nothing else.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class IntegrationTests : ICollectionFixture<ClusterFixture>
{
    public const string Name = "Integration";
}

/// <summary>Owns the cluster that these tests share, started before the first and gone after the last.</summary>
public sealed class ClusterFixture : IAsyncLifetime
{
    private Cluster? _cluster;

    public Cluster Cluster => _cluster ?? throw new InvalidOperationException("The cluster has not been started.");

    public async Task InitializeAsync() => _cluster = await Cluster.StartAsync();

    public async Task DisposeAsync()
    {
        if (_cluster is not null)
        {
            await _cluster.DisposeAsync();
        }
    }

    /// <summary>
    /// Brings the cluster back to what each test begins with; a new one replaces it when a test left it damaged.
    /// </summary>
    public async Task ResetAsync()
    {
        if (Cluster.NeedsReplacement)
        {
            await Cluster.DisposeAsync();
            _cluster = null;
            _cluster = await Cluster.StartAsync();
        }

        // One that cannot be brought back fails this test only: the next one gets another.
        Cluster.NeedsReplacement = true;
        await Cluster.ResetAsync();
        Cluster.NeedsReplacement = false;
    }
}
