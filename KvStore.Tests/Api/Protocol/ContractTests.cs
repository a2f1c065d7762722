using System.Net;

namespace KvStore.Tests.Api;

/// <summary>
/// The fixed HTTP contract that existing clients depend on: status codes, and the names, types and order of the
/// fields in each body.
/// </summary>
[Collection(SharedCluster.Name)]
public sealed class ContractTests(TestCluster cluster)
{
    private static readonly string[] WriteFields =
        ["status", "key", "value", "replicated_to", "total_followers", "write_quorum", "latency_seconds"];

    [Fact]
    public async Task The_root_of_the_leader_lists_the_followers_and_the_write_quorum()
    {
        var info = await cluster.Client.GetJsonAsync("/");

        Assert.Equal("leader", info.GetString("role"));
        Assert.Equal(cluster.FollowerUrls, info.GetStrings("followers"));
        Assert.Equal(3, info.GetInt64("write_quorum"));
    }

    [Fact]
    public async Task The_root_of_a_follower_names_the_leader()
    {
        foreach (var follower in cluster.Followers)
        {
            var info = await follower.Client.GetJsonAsync("/");

            Assert.Equal(("follower", follower.Id), (info.GetString("role"), info.GetString("id")));
            Assert.False(info.HasProperty("followers") || info.HasProperty("write_quorum"));
            Assert.Equal(cluster.Leader.Url, info.GetString("leader"));
        }
    }

    [Fact]
    public async Task All_nodes_share_a_cluster_ID_and_have_distinct_store_IDs()
    {
        var infos = await Task.WhenAll(cluster.Nodes.Select(node => node.Client.GetJsonAsync("/")));

        Assert.Single(infos.Select(info => info.GetString("cluster_id")).Distinct());
        Assert.Distinct(infos.Select(info => info.GetString("store_id")));
    }

    [Fact]
    public async Task Every_node_serves_the_liveness_probe()
    {
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(HttpStatusCode.OK, (await node.Client.FetchAsync("/alive")).Status);
        }
    }

    [Fact]
    public async Task Every_node_serves_Prometheus_metrics()
    {
        foreach (var node in cluster.Nodes)
        {
            var metrics = await node.Client.FetchAsync("/metrics");

            Assert.Equal(HttpStatusCode.OK, metrics.Status);
            Assert.Equal("text/plain", metrics.MediaType);
            Assert.All(
                ["term", "admission_dropped_connections_total", "client_memory_evictions_total"],
                name => Assert.Contains($"kvstore_{name}", metrics.Text, StringComparison.Ordinal));
        }
    }

    [Fact]
    public async Task Health_has_exactly_the_documented_body()
    {
        await cluster.Followers[1].WaitForHealthAsync(HttpStatusCode.OK);

        Assert.Equal("""{"status":"healthy","role":"leader"}""", (await cluster.Client.FetchAsync("/health")).Text);
        Assert.Equal(
            """{"status":"healthy","role":"follower","id":"follower2"}""",
            (await cluster.Followers[1].Client.FetchAsync("/health")).Text);
    }

    [Fact]
    public async Task A_write_and_the_reads_of_it_have_the_documented_fields()
    {
        var written = (await cluster.Client.PostRawAsync("/keys", """{"key":"k","value":"v"}""")).AssertOk();

        Assert.Equal([.. WriteFields, "version", "term", "committed", "token"], written.GetPropertyNames());
        Assert.Equal(
            ("success", "k", "v"), (written.GetString("status"), written.GetString("key"), written.GetString("value")));
        Assert.InRange(written.GetInt64("replicated_to"), 3, 5);
        Assert.Equal((5, 3), (written.GetInt64("total_followers"), written.GetInt64("write_quorum")));
        Assert.True(written.GetDouble("latency_seconds") > 0);
        Assert.True(written.GetProperty("committed").GetBoolean());

        var version = written.GetInt64("version");
        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            var read = (await node.Client.GetKeyAsync("k")).AssertOk();
            Assert.Equal(["key", "value", "version"], read.GetPropertyNames()[..3]);
            Assert.Equal(
                ("k", "v", version), (read.GetString("key"), read.GetString("value"), read.GetInt64("version")));
            Assert.Equal(["keys", "token"], (await node.Client.GetJsonAsync("/keys")).GetPropertyNames());

            var state = await node.Client.GetJsonAsync("/state");
            Assert.Equal("v", state.GetProperty("store").GetString("k"));
            Assert.Equal(version, state.GetProperty("versions").GetInt64("k"));
            Assert.Equal(state.GetProperty("store").EnumerateObject().Count(), state.GetInt64("keys_count"));
            Assert.Equal(
                node == cluster.Leader ? null : node.Id,
                state.HasProperty("follower_id") ? state.GetString("follower_id") : null);
        }
    }

    [Fact]
    public async Task A_delete_responds_like_a_write_without_the_value()
    {
        (await cluster.Client.PutKeyAsync("deleted", "v")).AssertOk();

        var deleted = (await cluster.Client.DeleteKeyAsync("deleted")).AssertOk();

        Assert.Equal(
            [.. WriteFields.Where(name => name != "value"), "version", "term", "committed", "token"],
            deleted.GetPropertyNames());
        (await cluster.Client.DeleteKeyAsync("deleted")).AssertKeyNotFound();
    }

    [Fact]
    public async Task The_status_of_a_write_includes_its_timeline()
    {
        var written = (await cluster.Client.PutKeyAsync("looked up", "v")).AssertOk();
        var version = written.GetInt64("version");
        var term = written.GetInt64("term");

        var status = await Eventually.WaitForAsync(
            () => cluster.Client.GetJsonAsync($"/writes/{version}?term={term}"),
            observed => observed.GetInt64("replicated_to") == 5,
            observed => $"{observed}",
            "five acknowledgements");

        Assert.Equal(version, status.GetInt64("version"));
        Assert.Equal(term, status.GetInt64("term"));
        Assert.Equal("looked up", status.GetString("key"));
        Assert.Equal(3, status.GetInt64("write_quorum"));
        Assert.True(status.GetProperty("committed").GetBoolean());
        Assert.True(status.GetDouble("stored_after_seconds") > 0);
        var followers = status.GetArray("followers");
        Assert.Equal(
            cluster.Followers.Select(node => node.Id), followers.Select(follower => follower.GetString("follower")));
        foreach (var follower in followers)
        {
            var confirmedAfter = follower.GetDouble("confirmed_after_seconds");
            Assert.InRange(follower.GetDouble("stored_after_seconds"), 0, confirmedAfter);
        }

        (await cluster.Client.FetchAsync($"/writes/{version}?term={term + 1}")).AssertProblem(HttpStatusCode.Gone);
        (await cluster.Client.FetchAsync($"/writes/{version}?term=x"))
            .AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Theory]
    [InlineData("0")]
    [InlineData("-1")]
    [InlineData("999999999")]
    [InlineData("9223372036854775808")]
    [InlineData("1.5")]
    [InlineData("abc")]
    public async Task An_unassigned_version_is_404(string version) =>
        (await cluster.Client.FetchAsync($"/writes/{version}")).AssertProblem(HttpStatusCode.NotFound);

    [Fact]
    public async Task The_settings_have_exactly_the_documented_bodies()
    {
        Assert.Equal("""{"quorum":3,"total_followers":5}""", (await cluster.Client.FetchAsync("/config/quorum")).Text);
        Assert.Equal("""{"min_delay_ms":0,"max_delay_ms":0}""", (await cluster.Client.FetchAsync("/config/lag")).Text);
    }

    [Theory]
    [InlineData("GET", "/keys/never written", HttpStatusCode.NotFound, "Key not found")]
    [InlineData("GET", "/nothing", HttpStatusCode.NotFound, "Not Found")]
    [InlineData("PATCH", "/keys", HttpStatusCode.MethodNotAllowed, "Method Not Allowed")]
    public async Task Errors_are_problem_details_on_every_node(
        string method, string path, HttpStatusCode status, string detail)
    {
        foreach (var node in cluster.Nodes)
        {
            var problem = (await node.Client.RequestAsync(new HttpMethod(method), path)).AssertProblem(status, detail);
            Assert.Equal(["status", "detail", "type", "title"], problem.GetPropertyNames().Except(["token"]));
        }
    }

    [Theory]
    [InlineData("POST", "/keys")]
    [InlineData("DELETE", "/keys/k")]
    public async Task A_write_on_a_follower_is_405_and_names_the_leader(string method, string path)
    {
        foreach (var follower in cluster.Followers)
        {
            // The response is the same for a malformed body.
            foreach (var body in (string[])["""{"key":"k","value":"v"}""", "{"])
            {
                using var content = new StringContent(body);
                var response = await follower.Client.RequestAsync(new HttpMethod(method), path, content);

                Assert.Equal(
                    cluster.Leader.Url,
                    response.AssertProblem(HttpStatusCode.MethodNotAllowed, "Method Not Allowed").GetString("leader"));
                Assert.Equal(["GET"], response.ContentHeaders.Allow);
            }
        }
    }

    [Theory]
    [InlineData("/config/quorum")]
    [InlineData("/config/lag")]
    [InlineData("/writes/1")]
    [InlineData("/replication/writes")]
    public async Task Leader_only_endpoints_are_404_on_a_follower(string path) =>
        (await cluster.Followers[0].Client.FetchAsync(path)).AssertProblem(HttpStatusCode.NotFound, "Not Found");

    [Fact]
    public async Task The_replication_status_describes_every_node()
    {
        (await cluster.Client.PutKeyAsync("replicated", "v")).AssertOk();
        await cluster.WaitUntilVisibleEverywhereAsync();

        var leaderView = await cluster.Client.GetJsonAsync("/replication");

        Assert.Equal("leader", leaderView.GetString("role"));
        Assert.Equal("leader", leaderView.GetString("id"));
        Assert.Equal("leader", leaderView.GetString("leader"));
        Assert.True(leaderView.GetInt64("term") > 0);
        Assert.True(leaderView.GetProperty("leader_since").GetDateTime() < DateTime.UtcNow);
        var followers = leaderView.GetArray("followers");
        Assert.Equal(
            cluster.Followers.Select(node => (node.Id, node.Url)),
            followers.Select(follower => (follower.GetString("id"), follower.GetString("address"))));
        foreach (var follower in followers)
        {
            Assert.Equal("healthy", follower.GetString("state"));
            Assert.Equal(leaderView.GetInt64("last_index"), follower.GetInt64("match_index"));
            Assert.Equal(leaderView.GetInt64("last_index"), follower.GetInt64("shown_index"));
            Assert.Equal(0, follower.GetInt64("lag_entries"));
            Assert.Equal(0, follower.GetDouble("lag_seconds"));
        }

        var followerView = await cluster.Followers[0].Client.GetJsonAsync("/replication");

        Assert.Equal("follower", followerView.GetString("role"));
        Assert.Equal("follower1", followerView.GetString("id"));
        Assert.Equal("leader", followerView.GetString("leader"));
        Assert.Equal(leaderView.GetInt64("term"), followerView.GetInt64("term"));
        Assert.All(followerView.GetArray("nodes"), node => Assert.True(node.GetProperty("connected").GetBoolean()));
    }

    [Fact]
    public async Task Converged_nodes_have_equal_digests_and_every_write_changes_the_digest()
    {
        var digests = new HashSet<string>();
        foreach (var value in (string[])["1", "1", "2"]) // Rewriting a value changes its version, which is hashed.
        {
            (await cluster.Client.PutKeyAsync("digested", value)).AssertOk();
            await cluster.WaitForConvergenceAsync();
            var digest = await cluster.Client.GetJsonAsync("/replication/digest");
            Assert.Equal(["index", "count", "digest"], digest.GetPropertyNames());
            Assert.True(digest.GetInt64("count") > 0);
            Assert.True(digests.Add(digest.GetString("digest")));
        }
    }
}
