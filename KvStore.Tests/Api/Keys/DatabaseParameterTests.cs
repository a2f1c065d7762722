using System.Net;
using System.Net.Http.Json;
using KvStore.Node.Http;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Api;

/// <summary>The <c>db</c> parameter, and what <c>SWAPDB</c> and <c>FLUSHDB</c> mean for HTTP clients.</summary>
[Collection(FlushableCluster.Name)]
public sealed class DatabaseParameterTests(FlushableCluster cluster) : IAsyncLifetime
{
    private RedisClient _redis = null!;

    private HttpClient Client => cluster.Nodes.Client;

    public async ValueTask InitializeAsync()
    {
        _redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await RunAsync("FLUSHALL");
    }

    public ValueTask DisposeAsync()
    {
        _redis.Dispose();
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task Every_endpoint_uses_the_named_database_also_after_a_swap()
    {
        await RunAsync("SWAPDB 0 7");
        await PutAsync(0, "k", "zero");
        var write = (await PutAsync(3, "k", "three")).Json;
        var batch = new { writes = new[] { new { key = "other", value = "v" } } };
        var token = (await Client.PostAsync("/batch?db=3", batch)).AssertOk().GetString("token");
        var follower = cluster.Nodes.Followers[0].Client;

        Assert.Equal("three", (await follower.GetJsonAsync($"/keys/k?db=3&after={token}")).GetString("value"));
        Assert.Equal("three", (await follower.GetJsonAsync("/keys/k?db=3")).GetString("value"));
        Assert.Equal("three", (await Client.GetJsonAsync("/keys/k?db=3&latest=true")).GetString("value"));
        Assert.Equal("zero", await follower.GetValueAsync("k"));
        Assert.Equal(["k", "other"], (await follower.GetJsonAsync("/keys?db=3")).GetStrings("keys"));
        Assert.Equal(["k", "other"], (await follower.GetJsonAsync("/keys?db=3&limit=9")).GetStrings("keys"));
        Assert.Equal("""{"k":"zero"}""", (await follower.GetJsonAsync("/state")).GetProperty("store").GetRawText());
        Assert.Equal(2, (await follower.GetJsonAsync("/state?db=3")).GetInt64("keys_count"));
        var report = await Client.GetJsonAsync($"/writes/{write.GetInt64("version")}");
        Assert.Equal(("k", 3), (report.GetString("key"), report.GetInt64("db")));

        (await Client.RequestAsync(HttpMethod.Delete, "/keys/k?db=3")).AssertOk();
        await RunAsync("SELECT 3");
        Assert.Equal(":1", await _redis.ExecuteAsync("DBSIZE"));
        Assert.Equal("zero", await Client.GetValueAsync("k"));
    }

    [Theory]
    [InlineData("16")]
    [InlineData("-1")]
    [InlineData("")]
    [InlineData("1&db=2")]
    public async Task A_database_that_does_not_exist_is_422(string database)
    {
        foreach (var path in (string[])["/keys/k?", "/keys?", "/keys?limit=1&", "/state?", "/watch?"])
        {
            (await Client.FetchAsync($"{path}db={database}")).AssertProblem(HttpStatusCode.UnprocessableEntity);
        }

        var write = await Client.PostAsync($"/keys?db={database}", new { key = "k", value = "v" });
        write.AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Fact]
    public async Task A_database_in_the_body_is_refused_instead_of_ignored() =>
        (await Client.PostAsync("/keys", new { key = "k", value = "v", db = 1 })).AssertValidationProblem("db");

    [Fact]
    public async Task An_idempotency_key_belongs_to_one_database()
    {
        var id = $"{Guid.NewGuid()}";
        (await Client.PutKeyAsync("k", "v", id)).AssertOk();

        (await PostAsync("/keys?db=0")).AssertOk();
        (await PostAsync("/keys?db=1")).AssertProblem(HttpStatusCode.UnprocessableEntity);

        Task<ApiResponse> PostAsync(string path) => Client.RequestAsync(
            HttpMethod.Post, path, JsonContent.Create(new { key = "k", value = "v" }), idempotencyKey: id);
    }

    [Fact]
    public async Task An_ETag_does_not_match_the_value_that_a_swap_brings_in()
    {
        await RunAsync("MULTI", "SET k zero", "SELECT 1", "SET k one", "EXEC");
        var before = (await Client.GetKeyAsync("k")).Headers.ETag!.Tag;

        await RunAsync("SWAPDB 0 1");

        (await Client.PutKeyIfAsync("k", "v", "If-Match", before)).AssertProblem(HttpStatusCode.PreconditionFailed);
        var read = await Client.RequestAsync(HttpMethod.Get, "/keys/k", header: ("If-None-Match", before));
        Assert.Equal("one", read.AssertOk().GetString("value"));
        var versions = (await Client.GetJsonAsync("/state")).GetProperty("versions");
        Assert.Equal(read.Json.GetInt64("version"), versions.GetInt64("k"));
        await RunAsync("SWAPDB 1 2");
        (await Client.PutKeyIfAsync("k", "v", "If-Match", read.Headers.ETag!.Tag)).AssertOk();
    }

    [Theory]
    [InlineData("SWAPDB 1 2")]
    [InlineData("FLUSHDB")]
    [InlineData("FLUSHALL")]
    public async Task A_watch_ends_only_where_its_own_database_is_replaced(string command)
    {
        var node = cluster.Nodes.Leader;
        using var watcher = await Watcher.StartAsync(node, "/watch?db=1");

        // The first flush finds no other keys, so it deletes all. The second leaves its keys to the sweep.
        await RunAsync("SET k zero", "FLUSHDB", "SET k zero", "SELECT 2", "SET k two", "FLUSHDB", "SWAPDB 0 2");
        var from = (await PutAsync(1, "k", "one")).Json.GetInt64("version");
        using var early = await Watcher.StartAsync(node, $"/watch?db=1&from={from + 3}");
        await RunAsync("SELECT 1", command);

        var put = await watcher.ReadEventAsync("put");
        Assert.Equal(("k", "one"), (put.GetString("key"), put.GetString("value")));
        await watcher.ReadEventAsync("lost");
        await watcher.AssertEndOfStreamAsync();

        await PutAsync(1, "a", "v");
        await PutAsync(1, "b", "v");
        await PutAsync(1, "c", "v");
        Assert.Equal("v", (await early.ReadEventAsync("put")).GetString("value"));
    }

    [Fact]
    public async Task A_watch_cannot_resume_from_before_a_swap_of_its_database()
    {
        var from = (await PutAsync(1, "k", "one")).Json.GetInt64("version");
        await PutAsync(3, "k", "three");
        await RunAsync("SWAPDB 1 2");

        (await Client.FetchAsync($"/watch?db=2&from={from}")).AssertProblem(HttpStatusCode.Gone);
        using var unaffected = await Watcher.StartAsync(cluster.Nodes.Leader, $"/watch?db=3&from={from}");
        Assert.Equal("three", (await unaffected.ReadEventAsync("put")).GetString("value"));
    }

    [Fact]
    public async Task A_watch_ends_if_a_transaction_empties_its_database_and_flushes_another()
    {
        await RunAsync("SET k zero");
        using var watcher = await Watcher.StartAsync(cluster.Nodes.Leader, "/watch");

        await RunAsync("MULTI", "DEL k", "SELECT 1", "FLUSHDB", "EXEC");

        await watcher.ReadEventAsync("lost");
    }

    private async Task<ApiResponse> PutAsync(int database, string key, string value)
    {
        var response = await Client.PostAsync($"/keys?db={database}", new { key, value });
        response.AssertOk();
        return response;
    }

    private async Task RunAsync(params string[] commands)
    {
        foreach (var command in commands)
        {
            Assert.DoesNotMatch("^-", await _redis.ExecuteAsync(command));
        }
    }
}
