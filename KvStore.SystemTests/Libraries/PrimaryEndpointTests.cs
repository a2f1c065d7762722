namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Runs programs that know only the primary endpoint's address, while the leader is killed and then leads again. They
/// get a cluster of their own, because the other library tests leave the same keys behind.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class PrimaryEndpointTests(AppHostFixture fixture, SharedFailover failover, ITestOutputHelper output)
    : AppHostTest(fixture, output), IClassFixture<AppHostFixture>, IClassFixture<SharedFailover>
{
    private static readonly string[] Files =
        [.. NonDotNetLibraryTests.Files, "django_pages.py", "ioredis_databases.js", "redigo.go", "seaweedfs.py"];

    private static readonly Dictionary<string, LibraryScenario> Scenarios =
        LibraryTests.Scenarios.Concat(ExternalScript.CreateScenarios(Files)).ToDictionary();

    public static TheoryData<string> Names => [.. Scenarios.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public Task A_program_keeps_working_when_the_leader_is_killed_and_returns(string name) =>
        failover.VerifyAsync(name, new RedisTarget(Cluster, IsPrimaryEndpoint: true), Scenarios);
}
