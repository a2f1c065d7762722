using System.Net;

namespace KvStore.Tests.Integration;

/// <summary>End-to-end replication tests against the six processes that the AppHost starts.</summary>
[Collection(AppHostFixture.Name)]
public sealed class ReplicationTests(AppHostFixture fixture, ITestOutputHelper output) : AppHostTest(fixture, output)
{
    [Fact]
    public async Task A_value_and_its_deletion_reach_every_node()
    {
        const string Key = "a/b %2F 🗝";
        var written = await Cluster.Leader.WriteAsync(Key, "value", cancellationToken: TestRun.Token);
        await WaitOnEveryNodeAsync(Key, read => read.Status == HttpStatusCode.OK
            && read.Json.GetString("key") == Key
            && read.Json.GetString("value") == "value"
            && read.Json.GetInt64("version") == written.Version);

        (await Cluster.Leader.Client.DeleteKeyAsync(Key)).AssertOk();
        await WaitOnEveryNodeAsync(Key, read => read.Status == HttpStatusCode.NotFound);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public async Task Concurrent_writes_to_few_keys_reach_their_quorum_and_converge(int quorum)
    {
        const int Writes = 300;
        await Cluster.SetQuorumAsync(quorum);
        await Cluster.SetLagAsync(0, 200);

        var responses = new WriteReply[Writes];
        await Parallel.ForAsync(
            0,
            Writes,
            new ParallelOptions { MaxDegreeOfParallelism = 50 },
            async (i, cancellationToken) =>
                responses[i] = await Cluster.Leader.WriteAsync(GetKey(i), $"{i}", ttlSeconds: null, cancellationToken));

        Assert.All(
            responses, response => Assert.True(response is { IsAcknowledged: true, Committed: true }, $"{response}"));
        Assert.All(responses, response => Assert.InRange(response.ReplicatedTo!.Value, quorum, 5));
        var state = await Cluster.WaitForIdenticalStatesAsync();
        foreach (var key in Enumerable.Range(0, Writes).GroupBy(GetKey))
        {
            var latest = key.MaxBy(i => responses[i].Version);
            Assert.Equal(
                (responses[latest].Version!.Value, $"{latest}"), (state.Versions[key.Key], state.Store[key.Key]));
        }

        string GetKey(int i) => $"race-{quorum}-{i * 7 % 5}";
    }

    private Task<ApiResponse[]> WaitOnEveryNodeAsync(string key, Func<ApiResponse, bool> isExpected) =>
        Task.WhenAll(Cluster.Nodes.Select(node => Eventually.WaitForAsync(
            () => node.Client.GetKeyAsync(key), isExpected, read => $"{read}", $"the key to change on {node}")));
}
