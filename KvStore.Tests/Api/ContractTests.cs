using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>
/// The HTTP contract, row by row: the members of each body with their types, in the order in which they stand there.
/// </summary>
[Collection(SharedCluster.Name)]
public sealed class ContractTests(TestCluster cluster)
{
    private static readonly string[] WriteMembers =
        ["status", "key", "value", "replicated_to", "total_followers", "write_quorum", "latency_seconds"];

    [Fact]
    public async Task The_leader_describes_itself()
    {
        var info = (await cluster.Client.FetchAsync("/")).AssertJson(HttpStatusCode.OK);

        Assert.Equal("leader", info.GetString("role"));
        Assert.Equal(cluster.FollowerUrls, info.GetStrings("followers"));
        Assert.Equal(3, info.GetInt64("write_quorum"));
    }

    [Fact]
    public async Task A_follower_describes_itself()
    {
        foreach (var follower in cluster.Followers)
        {
            var info = (await follower.Client.FetchAsync("/")).AssertJson(HttpStatusCode.OK);

            Assert.Equal(("follower", follower.Id), (info.GetString("role"), info.GetString("id")));
            Assert.False(info.HasProperty("followers") || info.HasProperty("write_quorum"));
            Assert.Equal(cluster.Leader.Url, info.GetString("leader"));
        }
    }

    [Fact]
    public async Task Health_is_literally_that()
    {
        Assert.Equal("""{"status":"healthy","role":"leader"}""", (await cluster.Client.FetchAsync("/health")).Text);
        Assert.Equal("""{"status":"healthy","role":"follower","id":"follower2"}""",
            (await cluster.Followers[1].Client.FetchAsync("/health")).Text);
    }

    [Fact]
    public async Task A_write_and_what_can_be_read_of_it()
    {
        var written =
            (await cluster.Client.PostRawAsync("/keys", """{"key":"k","value":"v"}""")).AssertJson(HttpStatusCode.OK);

        Assert.Equal([.. WriteMembers, "version", "term", "committed", "token"], Members(written));
        Assert.Equal(
            ("success", "k", "v"), (written.GetString("status"), written.GetString("key"), written.GetString("value")));
        Assert.InRange(written.GetInt64("replicated_to"), 3, 5);
        Assert.Equal((5, 3), (written.GetInt64("total_followers"), written.GetInt64("write_quorum")));
        Assert.True(written.GetProperty("latency_seconds").GetDouble() > 0);
        Assert.True(written.GetProperty("committed").GetBoolean());

        var version = written.GetInt64("version");
        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            var read = (await node.Client.GetKeyAsync("k")).AssertJson(HttpStatusCode.OK);
            Assert.Equal(["key", "value", "version"], Members(read)[..3]);
            Assert.Equal(
                ("k", "v", version), (read.GetString("key"), read.GetString("value"), read.GetInt64("version")));
            Assert.Equal(
                ["keys", "token"], Members((await node.Client.FetchAsync("/keys")).AssertJson(HttpStatusCode.OK)));

            var state = (await node.Client.FetchAsync("/state")).AssertJson(HttpStatusCode.OK);
            Assert.Equal("v", state.GetProperty("store").GetString("k"));
            Assert.Equal(version, state.GetProperty("versions").GetInt64("k"));
            Assert.Equal(state.GetProperty("store").EnumerateObject().Count(), state.GetInt64("keys_count"));
            Assert.Equal(
                node == cluster.Leader ? null : node.Id,
                state.HasProperty("follower_id") ? state.GetString("follower_id") : null);
        }
    }

    [Fact]
    public async Task A_delete_answers_as_a_write_does_without_a_value()
    {
        (await cluster.Client.PutKeyAsync("deleted", "v")).AssertJson(HttpStatusCode.OK);

        var deleted = (await cluster.Client.DeleteKeyAsync("deleted")).AssertJson(HttpStatusCode.OK);

        Assert.Equal(
            [.. WriteMembers.Where(name => name != "value"), "version", "term", "committed", "token"],
            Members(deleted));
        (await cluster.Client.DeleteKeyAsync("deleted")).AssertProblem(HttpStatusCode.NotFound, "Key not found");
    }

    [Fact]
    public async Task What_became_of_a_write_with_its_story()
    {
        var written = (await cluster.Client.PutKeyAsync("looked up", "v")).AssertJson(HttpStatusCode.OK);
        var version = written.GetInt64("version");
        var term = written.GetInt64("term");

        var write = await Eventually.WaitForAsync(
            async () =>
                (await cluster.Client.FetchAsync($"/writes/{version}?term={term}")).AssertJson(HttpStatusCode.OK),
            write => write.GetInt64("replicated_to") == 5, write => $"{write}", "five confirmations");

        Assert.Equal((version, term, "looked up", 3),
            (write.GetInt64("version"),
                write.GetInt64("term"),
                write.GetString("key"),
                write.GetInt64("write_quorum")));
        Assert.True(write.GetProperty("committed").GetBoolean());
        Assert.True(write.GetProperty("stored_after_seconds").GetDouble() > 0);
        Assert.Equal(cluster.Followers.Select(node => node.Id),
            write.GetProperty("followers").EnumerateArray().Select(follower => follower.GetString("follower")));
        Assert.All(write.GetProperty("followers").EnumerateArray(), follower =>
            Assert.InRange(follower.GetProperty("stored_after_seconds").GetDouble(), 0,
                follower.GetProperty("confirmed_after_seconds").GetDouble()));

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
    public async Task A_version_that_was_never_given_is_404(string version) =>
        (await cluster.Client.FetchAsync($"/writes/{version}")).AssertProblem(HttpStatusCode.NotFound);

    [Fact]
    public async Task The_settings_are_literally_that()
    {
        Assert.Equal("""{"quorum":3,"total_followers":5}""", (await cluster.Client.FetchAsync("/config/quorum")).Text);
        Assert.Equal("""{"min_delay_ms":0,"max_delay_ms":0}""", (await cluster.Client.FetchAsync("/config/lag")).Text);
    }

    [Theory]
    [InlineData("GET", "/keys/never written", HttpStatusCode.NotFound, "Key not found")]
    [InlineData("GET", "/nothing", HttpStatusCode.NotFound, "Not Found")]
    [InlineData("PATCH", "/keys", HttpStatusCode.MethodNotAllowed, "Method Not Allowed")]
    public async Task Errors_are_problem_details_with_one_plain_sentence_on_every_node(
        string method, string path, HttpStatusCode status, string detail)
    {
        foreach (var node in cluster.Nodes)
        {
            var problem = (await node.Client.RequestAsync(new HttpMethod(method), path)).AssertProblem(status, detail);
            Assert.Equal(["status", "detail", "type", "title"], Members(problem).Except(["token"]));
        }
    }

    [Theory]
    [InlineData("POST", "/keys")]
    [InlineData("DELETE", "/keys/k")]
    public async Task A_write_on_a_follower_is_405_and_names_the_leader(string method, string path)
    {
        foreach (var follower in cluster.Followers)
        {
            // Whatever the body is.
            foreach (var body in (string[])["""{"key":"k","value":"v"}""", "{"])
            {
                var answer = await follower.Client.RequestAsync(new HttpMethod(method), path, new StringContent(body));

                Assert.Equal(
                    cluster.Leader.Url,
                    answer.AssertProblem(HttpStatusCode.MethodNotAllowed, "Method Not Allowed").GetString("leader"));
                Assert.Equal(["GET"], answer.ContentHeaders.Allow);
            }
        }
    }

    [Theory]
    [InlineData("/config/quorum")]
    [InlineData("/config/lag")]
    [InlineData("/writes/1")]
    [InlineData("/replication/writes")]
    public async Task What_only_the_leader_has_is_404_on_a_follower(string path) =>
        (await cluster.Followers[0].Client.FetchAsync(path)).AssertProblem(HttpStatusCode.NotFound, "Not Found");

    [Fact]
    public async Task The_leader_tells_of_every_node()
    {
        (await cluster.Client.PutKeyAsync("shown", "v")).AssertJson(HttpStatusCode.OK);
        await cluster.WaitUntilVisibleEverywhereAsync();

        var seen = (await cluster.Client.FetchAsync("/replication")).AssertJson(HttpStatusCode.OK);

        Assert.Equal(
            ("leader", "leader", "leader"), (seen.GetString("role"), seen.GetString("id"), seen.GetString("leader")));
        Assert.True(seen.GetInt64("term") > 0);
        Assert.True(seen.GetProperty("leader_since").GetDateTime() < DateTime.UtcNow);
        var followers = seen.GetProperty("followers").EnumerateArray().ToList();
        Assert.Equal(cluster.Followers.Select(node => (node.Id, node.Url)),
            followers.Select(follower => (follower.GetString("id"), follower.GetString("address"))));
        Assert.All(followers, follower =>
        {
            Assert.Equal("healthy", follower.GetString("state"));
            Assert.Equal((seen.GetInt64("last_index"), seen.GetInt64("last_index")),
                (follower.GetInt64("match_index"), follower.GetInt64("shown_index")));
            Assert.Equal((0, 0d), (follower.GetInt64("lag_entries"), follower.GetProperty("lag_seconds").GetDouble()));
        });

        var follower1 = (await cluster.Followers[0].Client.FetchAsync("/replication")).AssertJson(HttpStatusCode.OK);
        Assert.Equal(("follower", "follower1", "leader", seen.GetInt64("term")),
            (follower1.GetString("role"),
                follower1.GetString("id"),
                follower1.GetString("leader"),
                follower1.GetInt64("term")));
        Assert.All(follower1.GetProperty("nodes").EnumerateArray(), node =>
            Assert.True(node.GetProperty("connected").GetBoolean()));
    }

    [Fact]
    public async Task Equal_stores_have_equal_digests_and_a_write_changes_them()
    {
        var seen = new HashSet<string>();
        foreach (var value in (string[])["1", "1", "2"]) // The same value is a newer version.
        {
            (await cluster.Client.PutKeyAsync("digested", value)).AssertJson(HttpStatusCode.OK);
            await cluster.WaitForConvergenceAsync();
            var digest = (await cluster.Client.FetchAsync("/replication/digest")).AssertJson(HttpStatusCode.OK);
            Assert.Equal(["index", "count", "digest"], Members(digest));
            Assert.True(digest.GetInt64("count") > 0);
            Assert.True(seen.Add(digest.GetString("digest")));
        }
    }

    private static string[] Members(JsonElement json) => [.. json.EnumerateObject().Select(member => member.Name)];
}
