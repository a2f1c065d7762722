using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Session reads (<c>after</c>) and linearizable reads (<c>latest</c>) while followers lag.</summary>
public sealed class SessionTests(SessionTests.LaggingCluster fixture) : IClassFixture<SessionTests.LaggingCluster>
{
    private readonly TestCluster _cluster = fixture.Cluster;

    [Fact]
    public async Task A_client_that_sends_the_token_of_its_write_reads_that_write_on_every_node()
    {
        for (var i = 0; i < 3; i++)
        {
            var value = $"{i}";
            var write = (await _cluster.Client.PutKeyAsync("own", value)).AssertOk();
            var token = write.GetString("token");
            Assert.Equal($"{write.GetInt64("term")}-{write.GetInt64("version")}", token);

            foreach (var node in _cluster.Nodes)
            {
                var response = await node.Client.FetchAsync($"/keys/own?after={token}");
                var read = response.AssertOk();
                Assert.Equal(value, read.GetString("value"));
                Assert.Equal(token, read.GetString("token"));
                Assert.Equal(token, Assert.Single(response.Headers.GetValues("KvStore-Token")));

                var state = await node.Client.GetJsonAsync($"/state?after={token}");
                Assert.Equal(value, state.GetProperty("store").GetString("own"));
                Assert.Contains("own", (await node.Client.GetJsonAsync($"/keys?after={token}")).GetStrings("keys"));
            }
        }
    }

    [Fact]
    public async Task A_404_carries_a_token_so_that_a_deleted_key_does_not_reappear()
    {
        (await _cluster.Client.PutKeyAsync("gone", "v")).AssertOk();
        (await _cluster.Client.DeleteKeyAsync("gone")).AssertOk();
        var token = (await _cluster.Client.GetKeyAsync("gone")).AssertKeyNotFound().GetString("token");

        foreach (var node in _cluster.Followers)
        {
            (await node.Client.FetchAsync($"/keys/gone?after={token}")).AssertKeyNotFound();
        }

        Assert.NotEmpty((await _cluster.Client.DeleteKeyAsync("gone")).AssertKeyNotFound().GetString("token"));
    }

    [Fact]
    public async Task Every_node_answers_a_linearizable_read_itself_with_the_latest_write()
    {
        using var handler = new SocketsHttpHandler { AllowAutoRedirect = false };
        foreach (var node in _cluster.Nodes)
        {
            using var client = new HttpClient(handler, disposeHandler: false) { BaseAddress = node.Address };
            (await _cluster.Client.PutKeyAsync("latest", node.Id)).AssertOk();

            Assert.Equal(node.Id, (await client.GetJsonAsync("/keys/latest?latest=true")).GetString("value"));
        }
    }

    [Fact]
    public async Task A_paused_follower_redirects_a_linearizable_read_to_the_leader()
    {
        const string Target = "/keys/a%2Fb%20c?latest=true";
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3, Secret = "a-secret-for-tests" });
        var follower = cluster.Followers[0];
        await cluster.PauseReplicationAsync(follower.Id);
        (await cluster.Client.PutKeyAsync("a/b c", "v")).AssertOk();

        using var handler = new SocketsHttpHandler { AllowAutoRedirect = false };
        using var client = new HttpClient(handler) { BaseAddress = follower.Address };
        var redirect = await client.FetchAsync(Target);

        Assert.Equal(cluster.Leader.Url, redirect.AssertProblem(HttpStatusCode.TemporaryRedirect).GetString("leader"));
        Assert.Equal($"{cluster.Leader.Url}{Target}", redirect.Headers.Location!.OriginalString);
        Assert.Equal("v", (await follower.Client.GetJsonAsync(Target)).GetString("value"));
    }

    // Index 1 belongs to a later term than 0, so the token 0-1 looks like a write that a failover has overwritten.
    [Fact]
    public async Task A_token_of_a_lost_write_is_410_for_reads_and_writes()
    {
        (await _cluster.Client.PutKeyAsync("lost", "v")).AssertOk();

        (await _cluster.Client.FetchAsync("/keys/lost?after=0-1")).AssertProblem(HttpStatusCode.Gone);
        (await _cluster.Client.FetchAsync("/state?after=0-1")).AssertProblem(HttpStatusCode.Gone);
        foreach (var node in _cluster.Nodes)
        {
            (await node.Client.FetchAsync("/keys/lost?latest=true&after=0-1")).AssertProblem(HttpStatusCode.Gone);
        }

        var write = await _cluster.Client.PostAsync("/keys?after=0-1", new { key = "lost", value = "w" });
        Assert.Equal("rejected", write.AssertProblem(HttpStatusCode.Gone).GetString("outcome"));
        Assert.Equal("v", await _cluster.Client.GetValueAsync("lost"));
    }

    [Fact]
    public async Task A_read_that_times_out_waiting_for_its_token_is_503_with_Retry_After()
    {
        // Reads wait as long as writes do. This cluster receives no writes, so its timeout can be short.
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Settings = new() { ["WRITE_TIMEOUT_MS"] = "100" } });

        var response = await cluster.Followers[0].Client.FetchAsync("/keys/k?after=1000-1000000");

        response.AssertProblem(HttpStatusCode.ServiceUnavailable);
        response.AssertRetryAfter();
    }

    [Theory]
    [InlineData("/keys/k?after=17")]
    [InlineData("/keys/k?after=")]
    [InlineData("/keys/k?after=1--17")]
    [InlineData("/keys/k?latest=maybe")]
    [InlineData("/state?after=x-y")]
    [InlineData("/state?latest=true")]
    [InlineData("/keys?limit=1&latest=true")]
    public async Task An_invalid_consistency_parameter_is_422(string path) =>
        (await _cluster.Client.FetchAsync(path)).AssertProblem(HttpStatusCode.UnprocessableEntity);

    /// <summary>
    /// A cluster with up to 600 ms of simulated lag and a write quorum of 1, so that a write succeeds well before it is
    /// visible on every follower.
    /// </summary>
    public sealed class LaggingCluster : IAsyncLifetime
    {
        public TestCluster Cluster { get; } = new()
        {
            Size = 4,
            Settings = new() { ["WRITE_QUORUM"] = "1", ["MAX_DELAY_MS"] = "600" },
        };

        public ValueTask InitializeAsync() => Cluster.InitializeAsync();

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
