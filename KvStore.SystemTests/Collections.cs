namespace KvStore.SystemTests;

// xunit looks for collection definitions only in the assembly of the tests that use them.

/// <summary>Tests that share the AppHost's cluster.</summary>
[CollectionDefinition(AppHostFixture.Name, DisableParallelization = true)]
public sealed class AppHostClusterTests : ICollectionFixture<AppHostFixture>;

/// <summary>Tests that share an in-process cluster.</summary>
[CollectionDefinition(FlushableCluster.Name)]
public sealed class FlushableClusterTests : ICollectionFixture<FlushableCluster>;

/// <summary>Tests that start their own cluster, and must not compete with other tests for the CPU.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class ExclusiveTests
{
    public const string Name = "Exclusive";
}
