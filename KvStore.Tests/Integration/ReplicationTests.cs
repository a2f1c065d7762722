using Xunit.Abstractions;

namespace KvStore.Tests.Integration;

/// <summary>End-to-end replication tests against the six processes that the AppHost starts.</summary>
[Collection(IntegrationTests.Name)]
public sealed class ReplicationTests(ClusterFixture fixture, ITestOutputHelper output) : ClusterTest(fixture, output)
{
    [Fact]
    public async Task A_value_and_its_deletion_reach_every_node()
    {
        const string Key = "a/b %2F 🗝";
        var written = await Cluster.WriteAsync(Key, "value");
        await AssertEverywhereAsync(Key, new KeyResponse(Key, "value", written.Version!.Value));

        Assert.True((await Cluster.DeleteAsync(Key)).IsAcknowledged);
        await AssertEverywhereAsync(Key, null);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public async Task Concurrent_writes_to_few_keys_reach_their_quorum_and_converge(int quorum)
    {
        const int Writes = 300;
        await Cluster.SetQuorumAsync(quorum);
        await Cluster.SetLagAsync(0, 200);

        var responses = new WriteResponse[Writes];
        await Parallel.ForAsync(
            0,
            Writes,
            new ParallelOptions { MaxDegreeOfParallelism = 50 },
            async (i, cancellationToken) =>
                responses[i] = await Cluster.WriteAsync(GetKey(i), $"{i}", cancellationToken: cancellationToken));

        Assert.All(
            responses, response => Assert.True(response is { IsAcknowledged: true, Committed: true }, $"{response}"));
        Assert.All(responses, response => Assert.InRange(response.ReplicatedTo!.Value, quorum, 5));
        var state = await Cluster.WaitForConvergenceAsync();
        foreach (var key in Enumerable.Range(0, Writes).GroupBy(GetKey))
        {
            var latest = key.MaxBy(i => responses[i].Version);
            Assert.Equal(
                (responses[latest].Version!.Value, $"{latest}"), (state.Versions[key.Key], state.Store[key.Key]));
        }

        string GetKey(int i) => $"race-{quorum}-{i * 7 % 5}";
    }

    private async Task AssertEverywhereAsync(string key, KeyResponse? expected)
    {
        foreach (var node in Cluster.Nodes)
        {
            await Eventually.IsTrueAsync(
                $"{expected} on {node}", async () => await Cluster.ReadAsync(node, key) == expected);
        }
    }
}
