using System.Net;
using Xunit.Abstractions;

namespace KvStore.Tests.Integration;

/// <summary>What a client sees of six processes: each promise once, as the AppHost runs it.</summary>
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
    public async Task Concurrent_writes_of_few_keys_with_lag_have_their_quorum_and_end_in_six_identical_states(
        int quorum)
    {
        const int Writes = 300;
        await Cluster.SetQuorumAsync(quorum);
        await Cluster.SetLagAsync(0, 200);

        var answers = new WriteResponse[Writes];
        await Parallel.ForAsync(
            0,
            Writes,
            new ParallelOptions { MaxDegreeOfParallelism = 50 },
            async (i, cancellationToken) =>
                answers[i] = await Cluster.WriteAsync(KeyOf(i), $"{i}", cancellationToken: cancellationToken));

        Assert.All(answers, answer => Assert.True(answer is { IsAcknowledged: true, Committed: true }, $"{answer}"));
        Assert.All(answers, answer => Assert.InRange(answer.ReplicatedTo!.Value, quorum, 5));
        var state = await Cluster.WaitForConvergenceAsync();
        foreach (var key in Enumerable.Range(0, Writes).GroupBy(KeyOf))
        {
            var newest = key.MaxBy(i => answers[i].Version);
            Assert.Equal(
                (answers[newest].Version!.Value, $"{newest}"), (state.Versions[key.Key], state.Store[key.Key]));
        }

        string KeyOf(int i) => $"race-{quorum}-{i * 7 % 5}";
    }

    [Fact]
    public async Task A_node_whose_disk_does_not_answer_says_so()
    {
        var stuck = Cluster.Followers[3];
        await Cluster.SlowDiskAsync(stuck, TimeSpan.FromSeconds(9));
        using var client = new HttpClient();

        await Eventually.WaitForAsync(
            async () =>
            {
                await Cluster.WriteAsync("stuck", "value");
                using var health = await client.GetAsync(new Uri(Cluster.GetHttpAddress(stuck), "/health"));
                return (health.StatusCode, Text: await health.Content.ReadAsStringAsync());
            },
            health =>
                health.StatusCode == HttpStatusCode.ServiceUnavailable
                && health.Text.Contains("disk", StringComparison.Ordinal),
            health => health.Text, "the node to name its disk");

        await Cluster.HealAsync();
        await Cluster.WaitForStableLeaderAsync();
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
