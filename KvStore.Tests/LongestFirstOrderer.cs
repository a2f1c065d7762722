using KvStore.Tests.Api;
using KvStore.Tests.Storage;
using KvStore.Tests.Web;
using Xunit.Abstractions;

[assembly: TestCollectionOrderer("KvStore.Tests.LongestFirstOrderer", "KvStore.Tests")]

namespace KvStore.Tests;

/// <summary>
/// Starts the test classes that spend the most time waiting first, so that CPU-bound tests overlap with them.
/// </summary>
public sealed class LongestFirstOrderer : ITestCollectionOrderer
{
    private static readonly Type[] Longest =
        [typeof(LargeDataTests), typeof(FailoverTests), typeof(MembershipTests), typeof(LiveClusterTests)];

    public IEnumerable<ITestCollection> OrderTestCollections(IEnumerable<ITestCollection> testCollections) =>
        testCollections.OrderByDescending(collection => Longest.Any(
            type => collection.DisplayName.EndsWith(type.FullName!, StringComparison.Ordinal)));
}
