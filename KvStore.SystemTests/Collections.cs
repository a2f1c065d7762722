using KvStore.Tests.Integration;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests;

// xunit looks for collection definitions only in the assembly of the tests that use them.

/// <summary>Tests that share the AppHost's cluster.</summary>
[CollectionDefinition(IntegrationTests.Name, DisableParallelization = true)]
public sealed class AppHostClusterTests : ICollectionFixture<ClusterFixture>;

/// <summary>Tests that share an in-process cluster.</summary>
[CollectionDefinition(FlushableCluster.Name)]
public sealed class FlushedClusterTests : ICollectionFixture<FlushableCluster>;

/// <summary>These tests run one after another, and beside nothing else.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class NamespaceTests
{
    public const string Name = "Machines";
}
