using System.Net;
using System.Net.Http.Headers;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>What the people who run a cluster may do to it, and what keeps everybody else from it.</summary>
public sealed class AdminTests(SecuredCluster guarded) : IClassFixture<SecuredCluster>
{
    private readonly TestCluster _cluster = guarded.Cluster;

    [Theory]
    [InlineData("/admin/replication/follower1/pause")]
    [InlineData("/admin/replication/follower1/resume")]
    [InlineData("/admin/handover/follower1")]
    [InlineData("/admin/cut/1")]
    [InlineData("/config/lag")]
    [InlineData("/replicate")]
    public async Task Without_the_secret_it_is_401_on_every_node(string path)
    {
        foreach (var node in _cluster.Nodes)
        {
            AuthenticationHeaderValue?[] wrong =
                [null, new("Bearer", "wrong"), new("Bearer", ""), new("Basic", SecuredCluster.Secret)];
            foreach (var authorization in wrong)
            {
                using var request =
                    new HttpRequestMessage(HttpMethod.Post, path) { Headers = { Authorization = authorization } };
                using var response = await node.Client.SendAsync(request);
                var answer = new ApiResponse(
                    response.StatusCode,
                    response.Headers,
                    response.Content.Headers,
                    await response.Content.ReadAsByteArrayAsync());

                answer.AssertProblem(HttpStatusCode.Unauthorized);
                Assert.Equal("Bearer", Assert.Single(answer.Headers.WwwAuthenticate).Scheme);
                Assert.DoesNotContain(SecuredCluster.Secret, answer.Text, StringComparison.OrdinalIgnoreCase);
            }
        }
    }

    [Fact]
    public async Task With_it_the_nodes_own_path_says_that_it_is_for_nodes() =>
        (await guarded.PostAdminAsync("/replicate")).AssertProblem(HttpStatusCode.UpgradeRequired);

    [Theory]
    [InlineData("0", "0", "follower1 runs an older version than the others")]
    [InlineData("9", "9", "leader runs an older version than the others")]
    public async Task Nodes_that_cannot_read_each_others_data_do_not_talk_and_hear_which_is_old(
        string reads, string writes, string words) =>
        await Eventually.WaitForAsync(
            async () =>
            {
                using var request = new HttpRequestMessage(HttpMethod.Get, "/replicate")
                {
                    Headers = { Connection = { "Upgrade" }, Upgrade = { new("kvstore-raft", "1") } },
                };
                request.Headers.Authorization = new("Bearer", SecuredCluster.Secret);
                request.Headers.Add("KvStore-From", "follower1");
                request.Headers.Add("KvStore-To", "leader");
                request.Headers.Add("KvStore-Nodes", "leader,follower1,follower2,follower3,follower4,follower5");
                request.Headers.Add("KvStore-Format", reads);
                request.Headers.Add("KvStore-Written-Format", writes);
                using var response = await _cluster.Client.SendAsync(request);
                return $"{response.StatusCode} {await response.Content.ReadAsStringAsync()}";
            },
            answer =>
                answer.StartsWith("Conflict", StringComparison.Ordinal)
                && answer.Contains(words, StringComparison.Ordinal),
            answer => answer, words);

    [Fact]
    public async Task A_paused_follower_stays_behind_says_why_and_becomes_equal_after_it()
    {
        await guarded.PauseAsync("follower3");
        for (var i = 0; i < 20; i++)
        {
            Assert.InRange(
                (await _cluster.Client.PutKeyAsync("paused", $"{i}"))
                    .AssertJson(HttpStatusCode.OK)
                    .GetInt64("replicated_to"),
                3,
                4);
        }

        var paused = await Eventually.WaitForAsync(
            () => FollowerAsync("follower3"), seen => seen.GetInt64("lag_entries") >= 20, seen => $"{seen}", "its lag");
        Assert.Equal("paused", paused.GetString("state"));
        Assert.True(paused.GetProperty("paused").GetBoolean());
        Assert.NotEmpty(paused.GetString("cause"));
        Assert.True(paused.GetProperty("lag_seconds").GetDouble() > 0);
        (await _cluster.Followers[2].Client.GetKeyAsync("paused"))
            .AssertProblem(HttpStatusCode.NotFound, "Key not found");

        await guarded.ResumeAsync("follower3");
        await _cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task A_follower_that_there_is_not_is_404_and_the_detail_names_those_that_there_are()
    {
        var detail = (await guarded.PostAdminAsync("/admin/replication/follower9/pause"))
            .AssertProblem(HttpStatusCode.NotFound).GetString("detail");

        Assert.Equal(
            "'follower9' is no follower; there are: follower1, follower2, follower3, follower4, follower5.", detail);
    }

    [Theory]
    [InlineData("/admin/handover/nobody", HttpStatusCode.NotFound)]
    [InlineData("/admin/cut/0", HttpStatusCode.UnprocessableEntity)]
    [InlineData("/admin/cut/601", HttpStatusCode.UnprocessableEntity)]
    [InlineData("/admin/cut/long", HttpStatusCode.UnprocessableEntity)]
    public async Task Nonsense_is_refused(string path, HttpStatusCode status) =>
        (await guarded.PostAdminAsync(path)).AssertProblem(status);

    [Fact]
    public async Task HONEST_without_its_quorum_a_write_is_unknown_with_every_field_and_stays()
    {
        await guarded.SetQuorumAsync(5);
        await guarded.PauseAsync("follower2");

        var answer = await _cluster.Client.PutKeyAsync("unknown", "v");

        var problem = answer.AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.StartsWith(
            "Write quorum not met. Got 4/5 confirmations. ", problem.GetString("detail"), StringComparison.Ordinal);
        Assert.Equal(
            ("unknown", 4, 5),
            (problem.GetString("outcome"), problem.GetInt64("replicated_to"), problem.GetInt64("write_quorum")));
        Assert.Null(answer.Headers.RetryAfter); // It is not safe to try again.
        var version = problem.GetInt64("version");
        var read = (await _cluster.Client.GetKeyAsync("unknown")).AssertJson(HttpStatusCode.OK);
        Assert.Equal(("v", version), (read.GetString("value"), read.GetInt64("version")));

        await guarded.ResumeAsync("follower2");
        await Eventually.IsTrueAsync("it goes on replicating", async () =>
            (await _cluster.Client.FetchAsync($"/writes/{version}?term={problem.GetInt64("term")}"))
                .AssertJson(HttpStatusCode.OK).GetInt64("replicated_to") == 5);
        await guarded.SetQuorumAsync(3);
    }

    [Fact]
    public async Task The_statistics_tell_of_every_write_whom_it_waited_for()
    {
        (await guarded.PostAdminAsync("/config/lag", new { min_delay_ms = 5, max_delay_ms = 60 }))
            .AssertJson(HttpStatusCode.OK);
        var before = (await StatisticsAsync()).GetInt64("writes");

        var write = (await _cluster.Client.PutKeyAsync("a slow key", "v")).AssertJson(HttpStatusCode.OK);

        var version = write.GetInt64("version");
        var story = await Eventually.WaitForAsync(
            async () => (await _cluster.Client.FetchAsync($"/writes/{version}")).AssertJson(HttpStatusCode.OK),
            story => story
                .GetProperty("followers")
                .EnumerateArray()
                .All(follower => follower.HasProperty("confirmed_after_seconds")),
            story => $"{story}", "a confirmation of each follower");
        var inOrder = story.GetProperty("followers").EnumerateArray()
            .OrderBy(follower => Real(follower, "confirmed_after_seconds")).ToList();
        Assert.All(inOrder, follower => Assert.InRange(Real(follower, "lag_seconds"), 0.005, 0.06));

        var seen = await StatisticsAsync();
        Assert.Equal(["writes", "min_delay_ms", "max_delay_ms", "write_quorum", "last", "latency", "slowest"],
            seen.EnumerateObject().Select(member => member.Name));
        Assert.Equal((before + 1, 5, 60, 3),
            (seen.GetInt64("writes"),
                seen.GetInt64("min_delay_ms"),
                seen.GetInt64("max_delay_ms"),
                seen.GetInt64("write_quorum")));
        var slow = seen.GetProperty("slowest").EnumerateArray().First(slow => slow.GetInt64("version") == version);
        Assert.InRange(Real(slow, "latency_seconds"), Real(inOrder[2], "lag_seconds"), Real(write, "latency_seconds"));
        Assert.Equal(version, seen.GetProperty("last").GetInt64("version"));
        Assert.Equal(
            inOrder[2].GetString("follower"),
            seen.GetProperty("last").GetProperty("confirmed_by")[2].GetString("follower"));
        (await guarded.PostAdminAsync("/config/lag", new { min_delay_ms = 0, max_delay_ms = 0 }))
            .AssertJson(HttpStatusCode.OK);
    }

    private async Task<JsonElement> StatisticsAsync() =>
        (await _cluster.Client.FetchAsync("/replication/writes")).AssertJson(HttpStatusCode.OK);

    private async Task<JsonElement> FollowerAsync(string id) =>
        (await _cluster.Client.FetchAsync("/replication"))
            .AssertJson(HttpStatusCode.OK)
            .GetProperty("followers")
            .EnumerateArray()
            .Single(follower => follower.GetString("id") == id);

    private static double Real(JsonElement json, string name) => json.GetProperty(name).GetDouble();
}
