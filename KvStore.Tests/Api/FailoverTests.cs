using System.Net;

namespace KvStore.Tests.Api;

/// <summary>What clients see when nodes come and go.</summary>
public sealed class FailoverTests
{
    [Fact]
    public async Task Another_node_takes_over_from_a_leader_that_is_gone_and_gives_back_when_it_returns()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        (await cluster.Client.PostAsync("/config/quorum", new { quorum = 4 })).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.PostAsync("/config/lag", new { min_delay_ms = 1, max_delay_ms = 7 }))
            .AssertJson(HttpStatusCode.OK);
        var before = (await cluster.Client.PutKeyAsync("before", "v")).AssertJson(HttpStatusCode.OK);
        await cluster.StopNodeAsync("leader");

        var acting = (await cluster.WaitForLeaderAsync())!;

        var meanwhile = (await acting.Client.PutKeyAsync("meanwhile", "v")).AssertJson(HttpStatusCode.OK);
        Assert.True(meanwhile.GetInt64("term") > before.GetInt64("term"));
        Assert.True(meanwhile.GetInt64("version") > before.GetInt64("version"));
        Assert.Equal(4, meanwhile.GetInt64("write_quorum"));
        Assert.Equal("""{"min_delay_ms":1,"max_delay_ms":7}""", (await acting.Client.FetchAsync("/config/lag")).Text);
        (await acting.Client.GetKeyAsync("before")).AssertJson(HttpStatusCode.OK);
        var other = cluster.Nodes.First(node => node != acting);
        await Eventually.IsTrueAsync("the others name the new leader", async () =>
            (await other.Client.PutKeyAsync("k", "v")) is { Status: HttpStatusCode.MethodNotAllowed } answer
                && answer.Json.GetString("leader") == acting.Url);

        await cluster.StartNodeAsync("leader");
        await cluster.WaitUntilHealthyAsync();
        (await cluster.Client.PutKeyAsync("after", "v")).AssertJson(HttpStatusCode.OK);
        foreach (var key in (string[])["before", "meanwhile"])
        {
            (await cluster.Client.GetKeyAsync(key)).AssertJson(HttpStatusCode.OK);
        }

        await cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task While_nobody_can_lead_reads_go_on_writes_are_rejected_and_everybody_says_what_to_do()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        (await cluster.Client.PutKeyAsync("k", "v")).AssertJson(HttpStatusCode.OK);
        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            await cluster.StopNodeAsync(node.Id); // A leader that stops would see to it that another one leads.
        }

        foreach (var id in (string[])["follower3", "follower4", "follower5"])
        {
            await cluster.StartNodeAsync(id);
        }

        var left = cluster.Nodes[0];
        var answer = await Eventually.WaitForAsync(
            () => left.Client.PutKeyAsync("k", "other"), answer => answer.Status == HttpStatusCode.ServiceUnavailable,
            answer => answer.Text, "a node that knows of no leader");

        Assert.Equal("rejected", answer.AssertProblem(HttpStatusCode.ServiceUnavailable).GetString("outcome"));
        answer.AssertRetryAfter();
        Assert.Equal("v", (await left.Client.GetKeyAsync("k")).AssertJson(HttpStatusCode.OK).GetString("value"));
        await Eventually.IsTrueAsync("it says how many nodes are missing", async () =>
            (await left.Client.FetchAsync("/health")).AssertJson(HttpStatusCode.OK) is var health
                && health.HasProperty("reasons")
                && health.GetStrings("reasons")[0]
                    .Contains("3 of 6 nodes answer; 4 are needed", StringComparison.Ordinal));

        // The preferred leader does not do its job then.
        await cluster.StopNodeAsync("follower3");
        await cluster.StartNodeAsync("leader");
        Assert.Equal(
            "unhealthy",
            (await cluster.Client.FetchAsync("/health"))
                .AssertJson(HttpStatusCode.ServiceUnavailable)
                .GetString("status"));
    }

    [Fact]
    public async Task A_wiped_follower_becomes_equal_again_while_writes_go_on()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        for (var i = 0; i < 50; i++)
        {
            (await cluster.Client.PutKeyAsync($"k{i}", "v")).AssertJson(HttpStatusCode.OK);
        }

        var old = (await cluster.Followers[3].Client.FetchAsync("/")).Json.GetString("store_id");
        await cluster.StopNodeAsync("follower4");
        var wiped = await cluster.StartNodeAsync("follower4", wipeData: true);
        Assert.NotEqual(old, (await wiped.Client.FetchAsync("/")).Json.GetString("store_id"));
        for (var i = 0; i < 50; i++)
        {
            (await cluster.Client.PutKeyAsync($"k{i}", "newer")).AssertJson(HttpStatusCode.OK);
        }

        await cluster.WaitUntilHealthyAsync(); // A new disk that does not vote yet is not healthy.
        await cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task A_leader_that_stops_answers_what_is_open_and_then_another_one_leads()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Settings = new() { ["MIN_DELAY_MS"] = "300", ["MAX_DELAY_MS"] = "300" } });
        var open = Enumerable.Range(0, 10).Select(i => cluster.Client.PutKeyAsync($"open{i}", "v")).ToList();
        await Eventually.IsTrueAsync(
            "they are logged",
            async () => (await cluster.Client.FetchAsync("/keys")).Json.GetStrings("keys").Count == 10);

        cluster.Leader.BeginShutdown();

        Assert.All(await Task.WhenAll(open), answer => answer.AssertJson(HttpStatusCode.OK));
        await cluster.StopNodeAsync("leader");
        var next = (await cluster.WaitForLeaderAsync())!;
        Assert.Equal(10, (await next.Client.FetchAsync("/keys")).Json.GetStrings("keys").Count);
    }

    // If it closed one on which the next write is under way, that writer would not know what has become of it.
    [Fact]
    public async Task A_leader_that_has_handed_over_goes_on_answering_writers_and_leaves_them_no_connection()
    {
        // It waits for half a second, which a busy machine may let pass.
        await Eventually.IsTrueAsync("three answers that end their connections", async () =>
        {
            await using var cluster = await TestCluster.StartAsync(new TestCluster());
            using var writer = new HttpClient { BaseAddress = new(cluster.Leader.Url) };
            var stopping = cluster.StopNodeAsync("leader");
            var ended = 0;
            try
            {
                while (ended < 3)
                {
                    var answer = await writer.PutKeyAsync("k", "v");
                    ended += answer is { Status: HttpStatusCode.MethodNotAllowed, Headers.ConnectionClose: true }
                        ? 1
                        : 0;
                }
            }
            catch (Exception e) when (NetworkFailure.Matches(e))
            {
                // It is gone.
            }

            await stopping;
            return ended == 3;
        });
    }

    [Fact]
    public async Task By_hand_another_node_leads_and_stays_the_preferred_one()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());

        (await cluster.Client.PostAdminAsync("/admin/handover/follower2")).AssertJson(HttpStatusCode.OK);

        var next = cluster.Followers[1];
        await Eventually.IsTrueAsync(
            "follower2 leads", async () => (await next.Client.FetchAsync("/")).Json.GetString("role") == "leader");
        (await next.Client.PutKeyAsync("k", "v")).AssertJson(HttpStatusCode.OK);
        Assert.Equal("follower2", (await next.Client.FetchAsync("/replication")).Json.GetString("preferred_leader"));
    }

    [Fact]
    public async Task A_node_that_is_cut_off_comes_back_by_itself()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());

        (await cluster.Followers[0].Client.PostAdminAsync("/admin/cut/1")).AssertJson(HttpStatusCode.OK);

        await Eventually.IsTrueAsync("it is gone", async () =>
            (await cluster.Client.FetchAsync("/replication"))
                .Json.GetProperty("followers")[0]
                .GetString("state") == "unreachable");
        (await cluster.Client.PutKeyAsync("k", "v")).AssertJson(HttpStatusCode.OK);
        await cluster.WaitUntilHealthyAsync();
        await cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task A_node_with_another_list_of_nodes_or_another_secret_is_refused_in_words()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Secret = "right" });
        await cluster.StopNodeAsync("follower5");
        await cluster.StartNodeAsync(
            "follower5",
            new() { ["NODES"] = $"leader={cluster.Leader.Url},follower5={cluster.FollowerUrls[4]}" },
            wipeData: true);
        await SaysAsync("NODES names");

        await cluster.StopNodeAsync("follower5");
        await cluster.StartNodeAsync("follower5", new() { ["CLUSTER_SECRET"] = "wrong" });
        await SaysAsync("CLUSTER_SECRET");

        // Both sides say so: the leader of its follower, and who cannot take part of itself.
        async Task SaysAsync(string words)
        {
            await Eventually.WaitForAsync(
                async () => (await cluster.Client.FetchAsync("/replication")).Json.GetProperty("followers")[4],
                follower =>
                    follower.HasProperty("cause")
                    && follower.GetString("cause").Contains(words, StringComparison.Ordinal),
                follower => $"{follower}", $"a cause with '{words}'");
            await Eventually.WaitForAsync(
                () => cluster.Followers[4].Client.FetchAsync("/health"),
                health =>
                    health.Status == HttpStatusCode.ServiceUnavailable
                    && health.Text.Contains(words, StringComparison.Ordinal),
                health => health.Text, $"an unhealthy node that says '{words}'");
        }
    }

    [Theory]
    [InlineData(2)]
    [InlineData(9)]
    public async Task From_two_to_nine_nodes_are_a_cluster(int count)
    {
        var folder = Directory.CreateTempSubdirectory("kvstore-size-tests-");
        var urls = Enumerable.Range(0, count).Select(_ => $"http://127.0.0.1:{FreePort.Next()}").ToList();
        var list = string.Join(',', urls.Select((url, i) => $"n{i}={url}"));
        var nodes = await Task.WhenAll(urls.Select((url, i) => TestNode.StartAsync(
            $"n{i}",
            url,
            [
                new("NODES", list),
                new("DATA_DIR", Path.Combine(folder.FullName, $"{i}")),
                new("WRITE_QUORUM", $"{count - 1}")
            ])));

        await Eventually.WaitForAsync(
            () => nodes[0].Client.PutKeyAsync("k", "v"),
            answer => answer.Status == HttpStatusCode.OK,
            answer => answer.Text,
            "a write");

        Assert.Equal("v", (await nodes[^1].Client.GetKeyAsync("k")).AssertJson(HttpStatusCode.OK).GetString("value"));
        await Task.WhenAll(nodes.Select(node => node.DisposeAsync().AsTask()));
        folder.Delete(recursive: true);
    }

    [Fact]
    public async Task A_second_node_with_the_same_name_is_refused_in_words()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        await using var second = await cluster.StartDuplicateNodeAsync("leader");

        await Eventually.WaitForAsync(
            () => second.Client.FetchAsync("/health"),
            health =>
                health.Status == HttpStatusCode.ServiceUnavailable
                && health.Text.Contains("two nodes named leader", StringComparison.Ordinal),
            health => health.Text, "a node that says that there is another one");
        (await cluster.Client.PutKeyAsync("k", "v")).AssertJson(HttpStatusCode.OK);
    }
}
