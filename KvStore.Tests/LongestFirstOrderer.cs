using KvStore.Tests.Api;
using Xunit.Abstractions;

[assembly: TestCollectionOrderer("KvStore.Tests.LongestFirstOrderer", "KvStore.Tests")]

namespace KvStore.Tests;

/// <summary>
/// Starts the long collections and the classes that mostly wait first, so that CPU-bound tests overlap with them.
/// </summary>
public sealed class LongestFirstOrderer : ITestCollectionOrderer
{
    private static readonly string[] Longest =
        [AppHostFixture.Name, FlushableCluster.Name, SharedCluster.Name, typeof(MembershipTests).FullName!];

    public IEnumerable<ITestCollection> OrderTestCollections(IEnumerable<ITestCollection> testCollections) =>
        testCollections.OrderByDescending(collection => Longest.Any(
            name => collection.DisplayName.EndsWith(name, StringComparison.Ordinal)));
}
