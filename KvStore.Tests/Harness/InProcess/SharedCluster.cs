namespace KvStore.Tests.Harness;

/// <summary>
/// The tests that share one default <see cref="TestCluster"/>, because starting a cluster takes longer than most of
/// them run. They may write keys, but must not change settings or stop nodes.
/// </summary>
[CollectionDefinition(Name)]
public sealed class SharedCluster : ICollectionFixture<TestCluster>
{
    public const string Name = "Shared cluster";
}
