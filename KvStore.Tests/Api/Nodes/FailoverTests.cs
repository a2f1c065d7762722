using System.Net;
using KvStore.Node.Listeners;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Api;

/// <summary>What clients observe when leadership changes or the cluster has no leader.</summary>
public sealed class FailoverTests
{
    [Fact]
    public async Task A_follower_takes_over_with_the_data_and_settings_until_the_preferred_leader_returns()
    {
        const string IdempotencyKey = "write-1";
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 4 });
        (await cluster.Client.PostAsync("/config/quorum", new { quorum = 1 })).AssertOk(); // The default is 2.
        (await cluster.Client.PostAsync("/config/lag", new { min_delay_ms = 1, max_delay_ms = 7 })).AssertOk();
        var before = (await cluster.Client.PutKeyAsync("before", "v", IdempotencyKey)).AssertOk();

        await cluster.StopNodeAsync("leader");
        var newLeader = await cluster.WaitForLeaderAsync();

        var during = (await newLeader.Client.PutKeyAsync("during", "v")).AssertOk();
        Assert.True(during.GetInt64("term") > before.GetInt64("term"));
        Assert.True(during.GetInt64("version") > before.GetInt64("version"));
        Assert.Equal(1, during.GetInt64("write_quorum"));
        var lag = await newLeader.Client.FetchAsync("/config/lag");
        Assert.Equal("""{"min_delay_ms":1,"max_delay_ms":7}""", lag.Text);
        (await newLeader.Client.GetKeyAsync("before")).AssertOk();

        var retry = (await newLeader.Client.PutKeyAsync("before", "v", IdempotencyKey)).AssertOk();
        var conflict = await newLeader.Client.PutKeyAsync("before", "other", IdempotencyKey);
        Assert.Equal(before.GetInt64("version"), retry.GetInt64("version"));
        Assert.Equal(before.GetInt64("term"), retry.GetInt64("term"));
        Assert.Equal("rejected", conflict.AssertProblem(HttpStatusCode.UnprocessableEntity).GetString("outcome"));

        var follower = cluster.Nodes.First(node => node != newLeader);
        await Eventually.WaitForAsync(
            () => follower.Client.PutKeyAsync("k", "v"),
            response => response.Status == HttpStatusCode.MethodNotAllowed
                && response.Json.GetString("leader") == newLeader.Url,
            response => response.Text,
            "a follower to name the new leader");

        await cluster.StartNodeAsync("leader");
        await cluster.WaitUntilHealthyAsync();
        (await cluster.Client.PutKeyAsync("after", "v")).AssertOk();
        (await cluster.Client.GetKeyAsync("before")).AssertOk();
        (await cluster.Client.GetKeyAsync("during")).AssertOk();
        await cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task Without_a_majority_reads_succeed_writes_are_rejected_and_health_explains_why()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 4 });
        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();
        await cluster.WaitUntilVisibleEverywhereAsync();

        // A leader that merely loses its followers keeps its role, so the minority is restarted to have no leader.
        await cluster.StopAllAsync();
        await cluster.StartNodeAsync("leader");
        var follower = await cluster.StartNodeAsync("follower1");

        var write = await follower.Client.PutKeyAsync("k", "other");
        Assert.Equal("rejected", write.AssertProblem(HttpStatusCode.ServiceUnavailable).GetString("outcome"));
        write.AssertRetryAfter();
        Assert.Equal("v", await follower.Client.GetValueAsync("k"));

        // Neither node is ready, because neither has caught up with a leader since it started.
        await follower.WaitForHealthAsync(
            HttpStatusCode.ServiceUnavailable, "2 of 4 nodes are reachable; 3 are needed");
        var leaderHealth = (await cluster.Client.FetchAsync("/health")).AssertJson(HttpStatusCode.ServiceUnavailable);
        Assert.Equal("unhealthy", leaderHealth.GetString("status"));
    }

    [Fact]
    public async Task A_stopping_leader_completes_the_writes_in_flight_and_the_next_leader_has_them()
    {
        const int WriteCount = 10;
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 3, Settings = new() { ["MIN_DELAY_MS"] = "300", ["MAX_DELAY_MS"] = "300" } });
        var writes = Enumerable.Range(0, WriteCount).Select(i => cluster.Client.PutKeyAsync($"k{i}", "v")).ToList();
        await Eventually.IsTrueAsync(
            "the writes to be in the log", async () => await CountKeysAsync(cluster.Leader) == WriteCount);

        cluster.Leader.BeginShutdown();

        Assert.All(await Task.WhenAll(writes), response => response.AssertOk());
        await cluster.StopNodeAsync("leader");
        Assert.Equal(WriteCount, await CountKeysAsync(await cluster.WaitForLeaderAsync()));

        static async Task<int> CountKeysAsync(TestNode node) =>
            (await node.Client.GetJsonAsync("/keys")).GetStrings("keys").Count;
    }

    // If the node closed an idle connection just as a write was being sent on it, the client could not tell whether
    // the write took effect. So the node keeps responding, and closes each connection with a response.
    [Fact]
    public async Task After_transferring_leadership_a_stopping_node_redirects_writers_and_closes_their_connections()
    {
        // The node exits after a quiet period without writes. The fake clock lets the test end that period.
        var time = new FakeTimeProvider();
        await using var cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 3,
            ConfigureLeaderServices = services =>
                services.AddSingleton(provider => ActivatorUtilities.CreateInstance<ClientConnections>(provider, time)),
        });
        using var writer = new HttpClient { BaseAddress = cluster.Leader.Address };

        var stopping = cluster.StopNodeAsync("leader");
        try
        {
            for (var i = 0; i < 3; i++)
            {
                await Eventually.WaitForAsync(
                    () => writer.PutKeyAsync("k", "v"),
                    response => response is { Status: HttpStatusCode.MethodNotAllowed, Headers.ConnectionClose: true },
                    response => response.Text,
                    "a 405 that closes the connection");
            }

            Assert.False(stopping.IsCompleted);
        }
        finally
        {
            await Eventually.IsTrueAsync("the node to stop", () =>
            {
                time.Advance(TimeSpan.FromSeconds(1));
                return Task.FromResult(stopping.IsCompleted);
            });
        }

        await stopping;
    }
}
