using System.Net;
using System.Net.Http.Headers;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Api;

/// <summary>ACL users over HTTP, who have the same permissions as over the Redis protocol.</summary>
public sealed class AclTests : IAsyncLifetime
{
    private const string Secret = "test cluster secret";

    private readonly TestCluster _cluster = new() { Size = 2, Secret = Secret };

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        using var redis = await ConnectRedisAsync();
        await redis.ExecuteAsync("MSET mine:1 a mine:2 b other c writeonly d");
        await redis.ExecuteAsync("HSET mine:3 f v");
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task Key_patterns_apply_to_the_keys_of_every_database()
    {
        (await _cluster.Client.PostAsync("/keys?db=1", new { key = "mine:4", value = "v" })).AssertOk();
        (await _cluster.Client.PostAsync("/keys?db=1", new { key = "other", value = "v" })).AssertOk();
        await SetUserAsync("bo on >pw ~mine:* +@all");

        using var bo = CreateClient("bo:pw");
        Assert.Equal(["mine:4"], (await bo.GetJsonAsync("/keys?db=1")).GetStrings("keys"));
        Assert.Equal(["mine:4"], (await bo.GetJsonAsync("/keys?db=1&limit=5")).GetStrings("keys"));
        var version = (await bo.GetJsonAsync("/keys/mine:4?db=1")).GetInt64("version");
        Assert.Equal("mine:4", (await bo.GetJsonAsync($"/writes/{version}")).GetString("key"));
        (await bo.FetchAsync("/keys?db=1&key_base64=b3RoZXI=")).AssertProblem(HttpStatusCode.Forbidden);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_request_needs_credentials_and_the_permissions_of_the_equivalent_Redis_command()
    {
        await SetUserAsync("ana on >pw %R~mine:* %W~writeonly -@all +get +set +del +scan");
        await SetUserAsync("default off");

        await AssertUnauthorizedAsync(credentials: null);
        await AssertUnauthorizedAsync("unknown-user:pw");
        await AssertUnauthorizedAsync("ana:wrong-password");
        await AssertUnauthorizedAsync("ana");

        using var ana = CreateClient("ana:pw");
        Assert.Equal(["mine:1", "mine:2", "mine:3"], (await ana.GetJsonAsync("/keys")).GetStrings("keys"));
        Assert.Equal(["mine:1", "mine:2"], (await ana.GetJsonAsync("/keys?limit=2")).GetStrings("keys"));
        var store = (await ana.GetJsonAsync("/state")).GetProperty("store");
        Assert.Equal("""{"mine:1":"a","mine:2":"b","mine:3":null}""", store.GetRawText());
        (await ana.GetKeyAsync("mine:1")).AssertOk();
        (await ana.FetchAsync("/keys/mine:1?db=1")).AssertProblem(HttpStatusCode.Forbidden); // It needs SELECT.
        (await ana.GetKeyAsync("mine:none")).AssertKeyNotFound();
        (await ana.GetKeyAsync("other")).AssertProblem(
            HttpStatusCode.Forbidden,
            "User ana has no permissions to access the 'other' key. Grant them with ACL SETUSER from a Redis client.");
        (await ana.GetKeyAsync("writeonly")).AssertProblem(HttpStatusCode.Forbidden);
        (await ana.GetKeyAsync("mine:3")).AssertProblem(HttpStatusCode.Forbidden); // A hash requires HGETALL.

        (await ana.PutKeyAsync("writeonly", "e")).AssertOk();
        (await ana.PutKeyAsync("mine:1", "e")).AssertProblem(HttpStatusCode.Forbidden);
        object[] writes = [new { key = "writeonly", value = "f" }, new { key = "other", delete = true }];
        (await ana.PostAsync("/batch", new { writes })).AssertProblem(HttpStatusCode.Forbidden);
        (await ana.PostAsync("/config/quorum", new { quorum = 1 })).AssertProblem(HttpStatusCode.Forbidden);
        (await ana.RequestAsync(HttpMethod.Delete, "/config/quorum/override")).AssertProblem(HttpStatusCode.Forbidden);
        (await ana.DeleteKeyAsync("writeonly")).AssertOk();
        Assert.DoesNotContain("other", (await ana.FetchAsync("/replication/writes")).Text, StringComparison.Ordinal);

        // The cluster secret bypasses the ACL, and the status endpoints need no credentials.
        (await _cluster.Client.RequestAsync(HttpMethod.Get, "/keys/other", secret: Secret)).AssertOk();
        (await _cluster.Client.FetchAsync("/replication")).AssertOk();
        (await _cluster.Client.FetchAsync("/health")).AssertOk();
    }

    [Fact]
    public async Task A_watch_streams_only_readable_keys_and_ends_when_its_user_is_disabled()
    {
        await SetUserAsync("ana on >pw ~mine:* +@all");
        using var ana = CreateClient("ana:pw");
        using var response =
            await ana.GetAsync(
                new Uri("/watch?from=1", UriKind.Relative), HttpCompletionOption.ResponseHeadersRead, TestRun.Token);
        using var events = new StreamReader(await response.Content.ReadAsStreamAsync(TestRun.Token));
        var received = "";
        while (!received.Contains("mine:3", StringComparison.Ordinal)) // The last key that InitializeAsync wrote.
        {
            received += await events.ReadLineAsync(TestRun.Token) ?? throw new EndOfStreamException(received);
        }

        await SetUserAsync("ana off");
        (await _cluster.Client.PutKeyAsync("mine:late", "v")).AssertOk();

        received += await events.ReadToEndAsync(TestRun.Token);
        Assert.Contains("mine:1", received, StringComparison.Ordinal);
        Assert.DoesNotContain("other", received, StringComparison.Ordinal);
        Assert.DoesNotContain("mine:late", received, StringComparison.Ordinal);
        Assert.Contains("event: lost", received, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Each_user_has_idempotency_keys_of_its_own()
    {
        await SetUserAsync("ana on >pw ~* +@all");
        await SetUserAsync("bo on >pw ~* +@all");
        using var ana = CreateClient("ana:pw");
        using var bo = CreateClient("bo:pw");

        var first = (await ana.PutKeyAsync("k", "ana", idempotencyKey: "1")).AssertOk();
        (await bo.PutKeyAsync("k", "bo", idempotencyKey: "1")).AssertOk();
        (await _cluster.Client.PutKeyAsync("k", "default", idempotencyKey: "1")).AssertOk();
        var repeated = (await ana.PutKeyAsync("k", "ana", idempotencyKey: "1")).AssertOk();

        Assert.Equal(first.GetInt64("version"), repeated.GetInt64("version"));
        Assert.Equal("default", await ana.GetValueAsync("k"));
    }

    [Fact]
    public async Task A_watch_needs_the_permission_to_get_and_a_restricted_user_cannot_take_all_slots()
    {
        await SetUserAsync("ping on >pw +ping");
        await SetUserAsync("ana on >pw ~mine:* +get");
        await SetUserAsync("bo on >pw (~other +get)");
        var responses = new List<HttpResponseMessage>();
        using var ping = CreateClient("ping:pw");
        using var ana = CreateClient("ana:pw");
        using var bo = CreateClient("bo:pw");
        try
        {
            Assert.Equal(HttpStatusCode.Forbidden, await WatchAsync(ping));
            for (var i = 0; i < 50; i++)
            {
                Assert.Equal(HttpStatusCode.OK, await WatchAsync(ana));
            }

            Assert.Equal(HttpStatusCode.ServiceUnavailable, await WatchAsync(ana));
            Assert.Equal(HttpStatusCode.OK, await WatchAsync(bo));

            responses[1].Dispose();
            responses[2].Dispose();
            await Eventually.IsTrueAsync("a free slot", async () => await WatchAsync(ana) == HttpStatusCode.OK);
        }
        finally
        {
            responses.ForEach(response => response.Dispose());
        }

        async Task<HttpStatusCode> WatchAsync(HttpClient client)
        {
            responses.Add(
                await client.GetAsync(new Uri("/watch", UriKind.Relative), HttpCompletionOption.ResponseHeadersRead));
            return responses[^1].StatusCode;
        }
    }

    [Fact]
    public async Task The_status_of_a_forbidden_write_does_not_name_its_key()
    {
        await SetUserAsync("ana on >pw ~mine:* +@all");
        var version = (await _cluster.Client.PutKeyAsync("hidden", "v")).AssertOk().GetInt64("version");
        using var ana = CreateClient("ana:pw");

        var response = await ana.FetchAsync($"/writes/{version}");

        response.AssertProblem(HttpStatusCode.Forbidden);
        Assert.DoesNotContain("hidden", response.Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_example_user_of_the_security_guide_cannot_change_the_scripts_of_others()
    {
        var example = File.ReadLines(Repository.GetPath("docs", "how-to", "secure.md"))
            .First(line => line.Contains("ACL SETUSER shop", StringComparison.Ordinal));
        await SetUserAsync(example[example.IndexOf("shop", StringComparison.Ordinal)..].Replace('\'', '"'));
        using var shop = await ConnectRedisAsync();
        Assert.Equal("+OK", await shop.ExecuteAsync("AUTH shop \"its password\""));

        string[] denied =
            ["SCRIPT FLUSH", "SCRIPT KILL", "FUNCTION FLUSH", "FUNCTION DELETE a", "FUNCTION LOAD REPLACE a"];
        Assert.All(await shop.ExecutePipelineAsync(denied), reply => Assert.StartsWith("-NOPERM", reply));
        Assert.Equal(":1", await shop.ExecuteAsync("EVAL \"return 1\" 0"));
        Assert.StartsWith("$40", await shop.ExecuteAsync("SCRIPT LOAD \"return 1\""));
    }

    [Fact]
    public async Task The_cluster_secret_recovers_from_an_ACL_lockout()
    {
        await SetUserAsync("default reset");
        using var admin = await ConnectRedisAsync();
        using var other = await ConnectRedisAsync();
        Assert.Equal("-NOAUTH Authentication required.", await admin.ExecuteAsync("PING"));
        Assert.Equal("-NOAUTH Authentication required.", await other.ExecuteAsync("PING"));

        Assert.Equal("+OK", await admin.ExecuteAsync($"AUTH default \"{Secret}\""));
        Assert.Equal("+OK", await admin.ExecuteAsync("ACL SETUSER default on nopass ~* &* +@all"));

        Assert.Equal("+PONG", await other.ExecuteAsync("PING"));
        (await _cluster.Client.GetKeyAsync("other")).AssertOk();
    }

    private async Task AssertUnauthorizedAsync(string? credentials)
    {
        using var client = CreateClient(credentials);
        string[] paths =
            ["/keys", "/keys/mine:1", "/state", "/watch", "/replication/writes", "/replication/digest", "/writes/2"];
        foreach (var path in paths)
        {
            AssertBasicChallenge(await client.FetchAsync(path));
        }

        AssertBasicChallenge(await client.DeleteKeyAsync("writeonly"));

        static void AssertBasicChallenge(ApiResponse response)
        {
            response.AssertProblem(HttpStatusCode.Unauthorized);
            Assert.Equal("Basic", Assert.Single(response.Headers.WwwAuthenticate).Scheme);
        }
    }

    private Task<RedisClient> ConnectRedisAsync() => RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));

    private async Task SetUserAsync(string nameAndRules)
    {
        using var redis = await ConnectRedisAsync();
        Assert.Equal("+OK", await redis.ExecuteAsync($"ACL SETUSER {nameAndRules}"));
    }

    // The credentials have the form "name:password"; null sends none.
    private HttpClient CreateClient(string? credentials)
    {
        var client = Watcher.CreateClient(_cluster.Leader);
        if (credentials is not null)
        {
            var encoded = Convert.ToBase64String(Encoding.UTF8.GetBytes(credentials));
            client.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Basic", encoded);
        }

        return client;
    }
}
