namespace KvStore.Tests.Harness;

/// <summary>
/// A cluster with a cluster secret, shared by the tests that change the write quorum or pause followers. Each of
/// them calls <see cref="ResetAsync"/> before it runs.
/// </summary>
[CollectionDefinition(Name)]
public sealed class SecuredCluster : ICollectionFixture<SecuredCluster>, IAsyncLifetime
{
    public const string Name = "Secured cluster";

    /// <summary>The <c>CLUSTER_SECRET</c> of every node.</summary>
    public const string Secret = "test cluster secret";

    public TestCluster Cluster { get; } = new() { Secret = Secret };

    public ValueTask InitializeAsync() => Cluster.InitializeAsync();

    public ValueTask DisposeAsync() => Cluster.DisposeAsync();

    /// <summary>Restores the initial write quorum of 3.</summary>
    public async Task ResetAsync() => (await Cluster.PostAdminAsync("/config/quorum", new { quorum = 3 })).AssertOk();
}
