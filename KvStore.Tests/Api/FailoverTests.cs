using System.Net;

namespace KvStore.Tests.Api;

/// <summary>What clients see when nodes come and go.</summary>
public sealed class FailoverTests
{
    [Fact]
    public async Task Another_node_takes_over_from_a_leader_that_is_gone_and_gives_back_when_it_returns()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        (await cluster.Client.PostAsync("/config/quorum", new { quorum = 4 })).Is(HttpStatusCode.OK);
        (await cluster.Client.PostAsync("/config/lag", new { min_delay_ms = 1, max_delay_ms = 7 })).Is(HttpStatusCode.OK);
        var before = (await cluster.Client.PutAsync("before", "v")).Is(HttpStatusCode.OK);
        await cluster.StopAsync("leader");

        var acting = (await cluster.SomebodyLeadsAsync())!;

        var meanwhile = (await acting.Client.PutAsync("meanwhile", "v")).Is(HttpStatusCode.OK);
        Assert.True(meanwhile.Number("term") > before.Number("term"));
        Assert.True(meanwhile.Number("version") > before.Number("version"));
        Assert.Equal(4, meanwhile.Number("write_quorum"));
        Assert.Equal("""{"min_delay_ms":1,"max_delay_ms":7}""", (await acting.Client.FetchAsync("/config/lag")).Text);
        (await acting.Client.ReadAsync("before")).Is(HttpStatusCode.OK);
        var other = cluster.Nodes.First(node => node != acting);
        await Eventually.HoldsAsync("the others name the new leader", async () =>
            (await other.Client.PutAsync("k", "v")) is { Status: HttpStatusCode.MethodNotAllowed } answer
                && answer.Json.Text("leader") == acting.Url);

        await cluster.StartAsync("leader");
        await cluster.AllAreHealthyAsync();
        (await cluster.Client.PutAsync("after", "v")).Is(HttpStatusCode.OK);
        foreach (var key in (string[])["before", "meanwhile"])
        {
            (await cluster.Client.ReadAsync(key)).Is(HttpStatusCode.OK);
        }

        await cluster.AllBecomeEqualAsync();
    }

    [Fact]
    public async Task While_nobody_can_lead_reads_go_on_writes_are_rejected_and_everybody_says_what_to_do()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        (await cluster.Client.PutAsync("k", "v")).Is(HttpStatusCode.OK);
        await cluster.AllShowEverythingAsync();
        foreach (var node in cluster.Nodes)
        {
            await cluster.StopAsync(node.Id); // A leader that stops would see to it that another one leads.
        }

        foreach (var id in (string[])["follower3", "follower4", "follower5"])
        {
            await cluster.StartAsync(id);
        }

        var left = cluster.Nodes[0];
        var answer = await Eventually.BecomesAsync(
            () => left.Client.PutAsync("k", "other"), answer => answer.Status == HttpStatusCode.ServiceUnavailable,
            answer => answer.Text, "a node that knows of no leader");

        Assert.Equal("rejected", answer.IsProblem(HttpStatusCode.ServiceUnavailable).Text("outcome"));
        answer.SaysWhenToRetry();
        Assert.Equal("v", (await left.Client.ReadAsync("k")).Is(HttpStatusCode.OK).Text("value"));
        await Eventually.HoldsAsync("it says how many nodes are missing", async () =>
            (await left.Client.FetchAsync("/health")).Is(HttpStatusCode.OK) is var health && health.Has("reasons")
                && health.Texts("reasons")[0].Contains("3 of 6 nodes answer; 4 are needed", StringComparison.Ordinal));

        // The preferred leader does not do its job then.
        await cluster.StopAsync("follower3");
        await cluster.StartAsync("leader");
        Assert.Equal("unhealthy", (await cluster.Client.FetchAsync("/health")).Is(HttpStatusCode.ServiceUnavailable).Text("status"));
    }

    [Fact]
    public async Task A_wiped_follower_becomes_equal_again_while_writes_go_on()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        for (var i = 0; i < 50; i++)
        {
            (await cluster.Client.PutAsync($"k{i}", "v")).Is(HttpStatusCode.OK);
        }

        var old = (await cluster.Followers[3].Client.FetchAsync("/")).Json.Text("store_id");
        await cluster.StopAsync("follower4");
        var wiped = await cluster.StartAsync("follower4", isWiped: true);
        Assert.NotEqual(old, (await wiped.Client.FetchAsync("/")).Json.Text("store_id"));
        for (var i = 0; i < 50; i++)
        {
            (await cluster.Client.PutAsync($"k{i}", "newer")).Is(HttpStatusCode.OK);
        }

        await cluster.AllAreHealthyAsync(); // A new disk that does not vote yet is not healthy.
        await cluster.AllBecomeEqualAsync();
    }

    [Fact]
    public async Task A_leader_that_stops_answers_what_is_open_and_then_another_one_leads()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Settings = new() { ["MIN_DELAY_MS"] = "300", ["MAX_DELAY_MS"] = "300" } });
        var open = Enumerable.Range(0, 10).Select(i => cluster.Client.PutAsync($"open{i}", "v")).ToList();
        await Eventually.HoldsAsync(
            "they are logged", async () => (await cluster.Client.FetchAsync("/keys")).Json.Texts("keys").Count == 10);

        cluster.Leader.BeginShutdown();

        Assert.All(await Task.WhenAll(open), answer => answer.Is(HttpStatusCode.OK));
        await cluster.StopAsync("leader");
        var next = (await cluster.SomebodyLeadsAsync())!;
        Assert.Equal(10, (await next.Client.FetchAsync("/keys")).Json.Texts("keys").Count);
    }

    // If it closed one on which the next write is under way, that writer would not know what has become of it.
    [Fact]
    public async Task A_leader_that_has_handed_over_goes_on_answering_writers_and_leaves_them_no_connection()
    {
        // It waits for half a second, which a busy machine may let pass.
        await Eventually.HoldsAsync("three answers that end their connections", async () =>
        {
            await using var cluster = await TestCluster.StartAsync(new TestCluster());
            using var writer = new HttpClient { BaseAddress = new(cluster.Leader.Url) };
            var (stopping, ended) = (cluster.StopAsync("leader"), 0);
            try
            {
                while (ended < 3)
                {
                    var answer = await writer.PutAsync("k", "v");
                    ended += answer is { Status: HttpStatusCode.MethodNotAllowed, Headers.ConnectionClose: true } ? 1 : 0;
                }
            }
            catch (Exception e) when (NoAnswer.Is(e))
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

        (await cluster.Client.AdministerAsync("/admin/handover/follower2")).Is(HttpStatusCode.OK);

        var next = cluster.Followers[1];
        await Eventually.HoldsAsync("follower2 leads", async () => (await next.Client.FetchAsync("/")).Json.Text("role") == "leader");
        (await next.Client.PutAsync("k", "v")).Is(HttpStatusCode.OK);
        Assert.Equal("follower2", (await next.Client.FetchAsync("/replication")).Json.Text("preferred_leader"));
    }

    [Fact]
    public async Task A_node_that_is_cut_off_comes_back_by_itself()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());

        (await cluster.Followers[0].Client.AdministerAsync("/admin/cut/1")).Is(HttpStatusCode.OK);

        await Eventually.HoldsAsync("it is gone", async () =>
            (await cluster.Client.FetchAsync("/replication")).Json.GetProperty("followers")[0].Text("state") == "unreachable");
        (await cluster.Client.PutAsync("k", "v")).Is(HttpStatusCode.OK);
        await cluster.AllAreHealthyAsync();
        await cluster.AllBecomeEqualAsync();
    }

    [Fact]
    public async Task A_node_with_another_list_of_nodes_or_another_secret_is_refused_in_words()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Secret = "right" });
        await cluster.StopAsync("follower5");
        await cluster.StartAsync(
            "follower5", new() { ["NODES"] = $"leader={cluster.Leader.Url},follower5={cluster.FollowerUrls[4]}" }, isWiped: true);
        await SaysAsync("NODES names");

        await cluster.StopAsync("follower5");
        await cluster.StartAsync("follower5", new() { ["CLUSTER_SECRET"] = "wrong" });
        await SaysAsync("CLUSTER_SECRET");

        // Both sides say so: the leader of its follower, and who cannot take part of itself.
        async Task SaysAsync(string words)
        {
            await Eventually.BecomesAsync(
                async () => (await cluster.Client.FetchAsync("/replication")).Json.GetProperty("followers")[4],
                follower => follower.Has("cause") && follower.Text("cause").Contains(words, StringComparison.Ordinal),
                follower => $"{follower}", $"a cause with '{words}'");
            await Eventually.BecomesAsync(
                () => cluster.Followers[4].Client.FetchAsync("/health"),
                health => health.Status == HttpStatusCode.ServiceUnavailable && health.Text.Contains(words, StringComparison.Ordinal),
                health => health.Text, $"an unhealthy node that says '{words}'");
        }
    }

    [Theory]
    [InlineData(2)]
    [InlineData(9)]
    public async Task From_two_to_nine_nodes_are_a_cluster(int count)
    {
        var folder = Directory.CreateTempSubdirectory("kvstore-size-tests-");
        var urls = Enumerable.Range(0, count).Select(_ => $"http://127.0.0.1:{FreePort.Take()}").ToList();
        var list = string.Join(',', urls.Select((url, i) => $"n{i}={url}"));
        var nodes = await Task.WhenAll(urls.Select((url, i) => TestNode.StartAsync(
            $"n{i}", url, [new("NODES", list), new("DATA_DIR", Path.Combine(folder.FullName, $"{i}")), new("WRITE_QUORUM", $"{count - 1}")])));

        await Eventually.BecomesAsync(
            () => nodes[0].Client.PutAsync("k", "v"), answer => answer.Status == HttpStatusCode.OK, answer => answer.Text, "a write");

        Assert.Equal("v", (await nodes[^1].Client.ReadAsync("k")).Is(HttpStatusCode.OK).Text("value"));
        await Task.WhenAll(nodes.Select(node => node.DisposeAsync().AsTask()));
        folder.Delete(recursive: true);
    }

    [Fact]
    public async Task A_second_node_with_the_same_name_is_refused_in_words()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        await using var second = await cluster.StartTwinAsync("leader");

        await Eventually.BecomesAsync(
            () => second.Client.FetchAsync("/health"),
            health => health.Status == HttpStatusCode.ServiceUnavailable && health.Text.Contains("two nodes named leader", StringComparison.Ordinal),
            health => health.Text, "a node that says that there is another one");
        (await cluster.Client.PutAsync("k", "v")).Is(HttpStatusCode.OK);
    }
}
