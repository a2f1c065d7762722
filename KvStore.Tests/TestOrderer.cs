using KvStore.Tests;
using KvStore.Tests.Api;
using KvStore.Tests.Storage;
using KvStore.Tests.Web;
using Xunit.Sdk;
using Xunit.v3;

[assembly: TestCollectionOrderer<TestOrderer>]
[assembly: TestClassOrderer<TestOrderer>]
[assembly: TestMethodOrderer<TestOrderer>]

namespace KvStore.Tests;

/// <summary>
/// Runs the tests in the order of their names, so that a run can be repeated in another clone. The classes that spend
/// the most time waiting start first, so that CPU-bound tests overlap with them.
/// </summary>
public sealed class TestOrderer : ITestCollectionOrderer, ITestClassOrderer, ITestMethodOrderer
{
    private static readonly Type[] Longest =
        [typeof(LargeDataTests), typeof(FailoverTests), typeof(MembershipTests), typeof(LiveClusterTests)];

    // By the class's own name, which mixes the folders, and with them the tests that wait and those that compute.
    public IReadOnlyCollection<T> OrderTestCollections<T>(IReadOnlyCollection<T> testCollections)
        where T : ITestCollection =>
    [
        .. testCollections
            .OrderByDescending(collection => IsLongest(collection.TestCollectionDisplayName))
            .ThenBy(collection => collection.TestCollectionDisplayName.Split('.')[^1], StringComparer.Ordinal),
    ];

    public IReadOnlyCollection<T?> OrderTestClasses<T>(IReadOnlyCollection<T?> testClasses)
        where T : notnull, ITestClass =>
        [.. testClasses.OrderBy(testClass => testClass?.TestClassName, StringComparer.Ordinal)];

    public IReadOnlyCollection<T?> OrderTestMethods<T>(IReadOnlyCollection<T?> testMethods)
        where T : notnull, ITestMethod =>
        [.. testMethods.OrderBy(method => method?.MethodName, StringComparer.Ordinal)];

    private static bool IsLongest(string collection) =>
        Longest.Any(type => collection.Contains(type.FullName!, StringComparison.Ordinal));
}
