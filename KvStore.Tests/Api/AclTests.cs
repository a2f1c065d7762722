using System.Net;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Api;

/// <summary>What users may do over HTTP: the same as with Redis.</summary>
public sealed class AclTests : IAsyncLifetime
{
    private const string Secret = "a secret of the tests";

    private readonly TestCluster _cluster = new() { Size = 2, Secret = Secret };

    public async Task InitializeAsync()
    {
        await _cluster.InitializeAsync();
        using var client = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("MSET mine:1 a mine:2 b other c both d");
        await client.ExecuteAsync("HSET mine:3 f v");
    }

    public Task DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_call_needs_the_rights_of_the_command_that_does_the_same()
    {
        await SetAsync("ana on >pw %R~mine:* %W~both -@all +get +set +del +scan");
        await SetAsync("default off");

        // Without a name, with a wrong one, and with a wrong password.
        foreach (var login in (string?[])[null, "nobody:pw", "ana:no", "ana"])
        {
            foreach (var (method, path) in ((HttpMethod, string)[])
                [
                    (HttpMethod.Get, "/keys"),
                    (HttpMethod.Get, "/keys/mine:1"),
                    (HttpMethod.Get, "/state"),
                    (HttpMethod.Get, "/watch"),
                    (HttpMethod.Get, "/replication/writes"),
                    (HttpMethod.Get, "/replication/digest"),
                    (HttpMethod.Get, "/writes/2"),
                    (HttpMethod.Delete, "/keys/both")
                ])
            {
                var refused = await CallAsync(login, method, path);
                refused.AssertProblem(HttpStatusCode.Unauthorized);
                Assert.Equal("Basic", Assert.Single(refused.Headers.WwwAuthenticate).Scheme);
            }
        }

        Assert.Equal(
            """["mine:1","mine:2","mine:3"]""", (await ReadAsync("/keys")).Json.GetProperty("keys").GetRawText());
        Assert.Equal(
            """["mine:1","mine:2"]""", (await ReadAsync("/keys?limit=2")).Json.GetProperty("keys").GetRawText());
        Assert.Equal(
            """{"mine:1":"a","mine:2":"b","mine:3":null}""",
            (await ReadAsync("/state")).Json.GetProperty("store").GetRawText());
        (await ReadAsync("/keys/mine:1")).AssertJson(HttpStatusCode.OK);
        (await ReadAsync("/keys/mine:none")).AssertProblem(HttpStatusCode.NotFound);
        (await ReadAsync("/keys/other")).AssertProblem(
            HttpStatusCode.Forbidden,
            "User ana has no permissions to access the 'other' key. ACL SETUSER gives it more, from any Redis client.");
        (await ReadAsync("/keys/both")).AssertProblem(HttpStatusCode.Forbidden);
        // It is a hash, and HGETALL is not hers.
        (await ReadAsync("/keys/mine:3")).AssertProblem(HttpStatusCode.Forbidden);

        (await WriteAsync("/keys", new { key = "both", value = "e" })).AssertJson(HttpStatusCode.OK);
        (await WriteAsync("/keys", new { key = "mine:1", value = "e" })).AssertProblem(HttpStatusCode.Forbidden);
        object[] writes = [new { key = "both", value = "f" }, new { key = "other", delete = true }];
        (await WriteAsync("/batch", new { writes })).AssertProblem(HttpStatusCode.Forbidden);
        (await WriteAsync("/config/quorum", new { quorum = 1 })).AssertProblem(HttpStatusCode.Forbidden);
        (await CallAsync("ana:pw", HttpMethod.Delete, "/keys/both")).AssertJson(HttpStatusCode.OK);
        Assert.DoesNotContain("other", (await ReadAsync("/replication/writes")).Text, StringComparison.Ordinal);

        // The cluster page and people who administer the cluster have its secret.
        (await _cluster.Client.RequestAsync(HttpMethod.Get, "/keys/other", null, Secret)).AssertJson(HttpStatusCode.OK);
        (await _cluster.Client.FetchAsync("/replication")).AssertJson(HttpStatusCode.OK);
        (await _cluster.Client.FetchAsync("/health")).AssertJson(HttpStatusCode.OK);
    }

    [Fact]
    public async Task Who_watches_hears_of_keys_that_it_may_read_and_no_longer_than_it_is_a_user()
    {
        await SetAsync("ana on >pw ~mine:* +@all");
        using var client = new HttpClient { BaseAddress = _cluster.Leader.Address };
        client.DefaultRequestHeaders.Authorization = LoginOf("ana:pw");
        using var answer =
            await client.GetAsync(new Uri("/watch?from=1", UriKind.Relative), HttpCompletionOption.ResponseHeadersRead);
        using var events = new StreamReader(await answer.Content.ReadAsStreamAsync());
        var heard = "";
        while (!heard.Contains("mine:3", StringComparison.Ordinal)) // The last of what was written before.
        {
            heard += await events.ReadLineAsync() ?? throw new EndOfStreamException(heard);
        }

        await SetAsync("ana off");
        (await _cluster.Client.PutKeyAsync("mine:late", "v")).AssertJson(HttpStatusCode.OK);

        heard += await events.ReadToEndAsync();
        Assert.Contains("mine:1", heard, StringComparison.Ordinal);
        Assert.DoesNotContain("other", heard, StringComparison.Ordinal);
        Assert.DoesNotContain("mine:late", heard, StringComparison.Ordinal);
        Assert.Contains("event: lost", heard, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Whoever_has_the_secret_can_undo_what_has_locked_everybody_out()
    {
        await SetAsync("default reset");
        using var client = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        using var other = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        Assert.Equal("-NOAUTH Authentication required.", await client.ExecuteAsync("PING"));
        Assert.Equal("-NOAUTH Authentication required.", await other.ExecuteAsync("PING"));

        Assert.Equal("+OK", await client.ExecuteAsync($"AUTH default \"{Secret}\""));

        Assert.Equal("+OK", await client.ExecuteAsync("ACL SETUSER default on nopass ~* &* +@all"));
        Assert.Equal("+PONG", await other.ExecuteAsync("PING"));
        (await _cluster.Client.FetchAsync("/keys/other")).AssertJson(HttpStatusCode.OK);
    }

    private async Task SetAsync(string user)
    {
        using var client = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        Assert.Equal("+OK", await client.ExecuteAsync($"ACL SETUSER {user}"));
    }

    private Task<ApiResponse> ReadAsync(string path) => CallAsync("ana:pw", HttpMethod.Get, path);

    private Task<ApiResponse> WriteAsync(string path, object body) =>
        CallAsync("ana:pw", HttpMethod.Post, path, JsonContent.Create(body));

    private async Task<ApiResponse> CallAsync(string? login, HttpMethod method, string path, HttpContent? body = null)
    {
        using var client = new HttpClient { BaseAddress = _cluster.Leader.Address };
        client.DefaultRequestHeaders.Authorization = login is null ? null : LoginOf(login);
        return await client.RequestAsync(method, path, body);
    }

    private static AuthenticationHeaderValue LoginOf(string user) =>
        new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(user)));
}
