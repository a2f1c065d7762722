using System.Net;

namespace KvStore.Tests.Api;

/// <summary>The three reads, in a cluster whose followers show a write up to 600 ms after the leader.</summary>
public sealed class SessionTests : IClassFixture<SessionTests.LaggingCluster>
{
    private readonly TestCluster _cluster;

    public SessionTests(LaggingCluster lagging) => _cluster = lagging.Cluster;

    [Fact]
    public async Task Whoever_sends_the_token_of_a_write_reads_it_on_every_node()
    {
        for (var i = 0; i < 3; i++)
        {
            var write = (await _cluster.Client.PutKeyAsync("own", $"{i}")).AssertJson(HttpStatusCode.OK);
            var token = write.GetString("token");
            Assert.Equal($"{write.GetInt64("term")}-{write.GetInt64("version")}", token);

            foreach (var node in _cluster.Nodes)
            {
                var answer = await node.Client.FetchAsync($"/keys/own?after={token}");

                Assert.Equal(
                    ($"{i}", token),
                    (answer.AssertJson(HttpStatusCode.OK).GetString("value"), answer.Json.GetString("token")));
                Assert.Equal(token, Assert.Single(answer.Headers.GetValues("KvStore-Token")));
                var state = (await node.Client.FetchAsync($"/state?after={token}")).AssertJson(HttpStatusCode.OK);
                Assert.Equal($"{i}", state.GetProperty("store").GetString("own"));
                Assert.Contains(
                    "own",
                    (await node.Client.FetchAsync($"/keys?after={token}"))
                        .AssertJson(HttpStatusCode.OK)
                        .GetStrings("keys"));
            }
        }
    }

    [Fact]
    public async Task A_404_has_a_token_as_well_so_that_a_deleted_value_does_not_come_back()
    {
        (await _cluster.Client.PutKeyAsync("gone", "v")).AssertJson(HttpStatusCode.OK);
        (await _cluster.Client.DeleteKeyAsync("gone")).AssertJson(HttpStatusCode.OK);
        var token = (await _cluster.Client.GetKeyAsync("gone"))
            .AssertProblem(HttpStatusCode.NotFound, "Key not found")
            .GetString("token");

        foreach (var node in _cluster.Followers)
        {
            (await node.Client.FetchAsync($"/keys/gone?after={token}"))
                .AssertProblem(HttpStatusCode.NotFound, "Key not found");
        }

        Assert.NotEmpty((await _cluster.Client.DeleteKeyAsync("gone"))
            .AssertProblem(HttpStatusCode.NotFound, "Key not found")
            .GetString("token"));
    }

    [Fact]
    public async Task The_latest_value_comes_from_the_leader_and_followers_lead_there()
    {
        (await _cluster.Client.PutKeyAsync("a/b c", "v")).AssertJson(HttpStatusCode.OK);
        const string Path = "/keys/a%2Fb%20c?latest=true";
        Assert.Equal("v", (await _cluster.Client.FetchAsync(Path)).AssertJson(HttpStatusCode.OK).GetString("value"));

        using var handler = new SocketsHttpHandler { AllowAutoRedirect = false };
        using var client = new HttpClient(handler) { BaseAddress = _cluster.Followers[0].Address };
        var redirect = await client.FetchAsync(Path);

        Assert.Equal(_cluster.Leader.Url, redirect.AssertProblem(HttpStatusCode.TemporaryRedirect).GetString("leader"));
        Assert.Equal($"{_cluster.Leader.Url}{Path}", redirect.Headers.Location!.OriginalString);
        Assert.Equal(
            "v",
            (await _cluster.Followers[0].Client.FetchAsync(Path)).AssertJson(HttpStatusCode.OK).GetString("value"));
    }

    [Fact]
    public async Task What_a_session_has_seen_and_is_lost_is_410_and_nothing_is_written_after_it()
    {
        (await _cluster.Client.PutKeyAsync("lost", "v")).AssertJson(HttpStatusCode.OK);

        foreach (var path in (string[])["/keys/lost?after=0-1", "/keys/lost?latest=true&after=0-1", "/state?after=0-1"])
        {
            (await _cluster.Client.FetchAsync(path)).AssertProblem(HttpStatusCode.Gone);
        }

        Assert.Equal("rejected", (await _cluster.Client.PostAsync("/keys?after=0-1", new { key = "lost", value = "w" }))
            .AssertProblem(HttpStatusCode.Gone).GetString("outcome"));
        Assert.Equal("v", (await _cluster.Client.GetKeyAsync("lost")).AssertJson(HttpStatusCode.OK).GetString("value"));
    }

    [Fact]
    public async Task What_is_not_shown_in_time_is_503_and_says_when_to_retry()
    {
        var answer = await _cluster.Followers[0].Client.FetchAsync("/keys/k?after=1-1000000");

        answer.AssertProblem(HttpStatusCode.ServiceUnavailable);
        answer.AssertRetryAfter();
    }

    [Theory]
    [InlineData("/keys/k?after=17")]
    [InlineData("/keys/k?after=")]
    [InlineData("/keys/k?after=1--17")]
    [InlineData("/keys/k?latest=yes")]
    [InlineData("/state?after=x-y")]
    [InlineData("/state?latest=true")]
    public async Task Nonsense_is_422(string path) =>
        (await _cluster.Client.FetchAsync(path)).AssertProblem(HttpStatusCode.UnprocessableEntity);

    /// <summary>W is 1, so that a write is answered long before all followers show it.</summary>
    public sealed class LaggingCluster : IAsyncLifetime
    {
        public TestCluster Cluster { get; } = new()
        {
            Settings = new()
            {
                ["WRITE_QUORUM"] = "1",
                ["MIN_DELAY_MS"] = "0",
                ["MAX_DELAY_MS"] = "600",
                ["WRITE_TIMEOUT_MS"] = "6000"
            },
        };

        public Task InitializeAsync() => Cluster.InitializeAsync();

        public Task DisposeAsync() => Cluster.DisposeAsync();
    }
}
