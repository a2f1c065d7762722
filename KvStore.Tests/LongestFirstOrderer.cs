using KvStore.Tests.Api;
using KvStore.Tests.Web;
using Xunit.Abstractions;

[assembly: TestCollectionOrderer("KvStore.Tests.LongestFirstOrderer", "KvStore.Tests")]

namespace KvStore.Tests;

/// <summary>The classes that wait longest begin first, so that others compute meanwhile.</summary>
public sealed class LongestFirstOrderer : ITestCollectionOrderer
{
    private static readonly Type[] Longest = [typeof(FailoverTests), typeof(LiveClusterTests)];

    public IEnumerable<ITestCollection> OrderTestCollections(IEnumerable<ITestCollection> testCollections) =>
        testCollections.OrderByDescending(collection => Longest.Any(
            type => collection.DisplayName.EndsWith(type.FullName!, StringComparison.Ordinal)));
}
