namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Runs the search libraries for Node.js while the leader is killed and then leads again. They use the primary
/// endpoint, because their version of node-redis cannot use sentinels, and have a cluster of their own, because
/// LangGraph's hundreds of tests would slow down the other libraries.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class SearchLibraryTests(AppHostFixture fixture, SharedFailover failover, ITestOutputHelper output)
    : AppHostTest(fixture, output), IClassFixture<AppHostFixture>, IClassFixture<SharedFailover>
{
    private static readonly Dictionary<string, LibraryScenario> Scenarios =
        ExternalScript.CreateScenarios(["redis_om.js", "langchain.js", "langgraph.js", "langgraph_validation.js"]);

    public static TheoryData<string> Programs => [.. Scenarios.Keys];

    [Theory]
    [MemberData(nameof(Programs))]
    public Task A_program_finds_its_documents_when_the_leader_is_killed_and_returns(string program) =>
        failover.VerifyAsync(program, new RedisTarget(Cluster, IsPrimaryEndpoint: true), Scenarios);
}
