using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Every field, parameter and conditional header of a request is honoured, or refused with advice.</summary>
public sealed class RequestInputTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    private readonly string _key = $"{Guid.NewGuid()}";

    private HttpClient Client => cluster.Nodes.Client;

    [Theory]
    [InlineData("POST /keys", """{"key":"t","value":"v","ttl":60}""", "ttl", "'ttl_seconds'?")]
    [InlineData("POST /keys", """{"key":"t","value":"v","ttlSeconds":60}""", "ttlSeconds", "'ttl_seconds'?")]
    [InlineData("POST /keys", """{"key":"t","value":"v","ttl seconds":60}""", "ttl seconds", "ttl_seconds")]
    [InlineData("POST /keys", """{"key":"t","value":"v","a.b[0]":1}""", "a.b[0]", "accepts: key, value")]
    [InlineData("POST /keys", """{"key":"t","value":"v","":1}""", "", "is unknown")]
    [InlineData("POST /keys", """{"key":"t","value":"v","database":1}""", "database", "'db' in the URL")]
    [InlineData("POST /keys", """{"key":"t","value":"v","delete":true}""", "delete", "is unknown")]
    [InlineData("POST /keys", """{"key_base64":"dA==","value":"v"}""", "key_base64", "'key'?")]
    [InlineData("POST /keys", """{"key":"t","value":"v","key":"u"}""", "key", "is repeated")]
    [InlineData("POST /keys", """{"key":"t","value":1}""", "value", "a JSON string")]
    [InlineData("POST /keys", """{"key":"t","value_base64":"?"}""", "value_base64", "RFC 4648")]
    [InlineData("POST /keys?database=1", """{"key":"t","value":"v"}""", "database", "'db'?")]
    [InlineData("POST /keys?ttl=60", """{"key":"t","value":"v"}""", "ttl", "'ttl_seconds' in the body")]
    [InlineData(
        "POST /batch",
        """{"writes":[{"key":"t","value":"v","ifNoneMatch":"*"}]}""",
        "writes[0].ifNoneMatch",
        "'if_none_match'?")]
    [InlineData("POST /batch", """{"writes":[{"key":"t","value":"v"}],"ttl_seconds":1}""", "ttl_seconds", "writes")]
    [InlineData("POST /config/quorum", """{"quorum":1,"force":true}""", "force", "accepts: quorum")]
    [InlineData("POST /config/lag", """{"minDelayMs":0,"maxDelayMs":1}""", "minDelayMs", "'min_delay_ms'?")]
    [InlineData("POST /config/lag", """{"min_delay_ms":0.5,"max_delay_ms":1}""", "min_delay_ms", "an integer")]
    [InlineData("POST /config/eviction", """{"db":1,"shared":true,"maxmemory":"1mb"}""", "db", "'database'?")]
    [InlineData("POST /admin/members", """{"id":"n","url":"http://n","role":"voter"}""", "role", "id, url")]
    [InlineData("POST /admin/recovery", """{"others":[{"id":"n","rol":"voter"}]}""", "others[0].rol", "'role'?")]
    [InlineData("POST /admin/scrub", """{"node":"follower1"}""", "node", "accepts none")]
    [InlineData("DELETE /keys/t", """{"if_match":"1-1"}""", "if_match", "is unknown")]
    [InlineData("DELETE /keys/t?/keys/other", null, "/keys/other", "is unknown")]
    [InlineData("GET /keys", """{"prefix":"a"}""", "prefix", "'prefix' in the URL")]
    [InlineData("GET /keys?prefx=a", null, "prefx", "'prefix'?")]
    [InlineData("GET /keys?prefix=a&prefix=b", null, "prefix", "is repeated")]
    [InlineData("GET /keys?key_base64=dA&limit=1", null, "limit", "is unknown")]
    [InlineData("GET /keys/t?token=1-1", null, "token", "'after'?")]
    [InlineData("GET /state?prefix=a", null, "prefix", "accepts: db, after")]
    [InlineData("GET /state?latest=true", null, "latest", "GET /keys/{key}")]
    [InlineData("GET /replication/digest?db=1", null, "db", "accepts: after")]
    [InlineData("GET /watch?key=t", null, "key", "prefix")]
    public async Task Input_that_would_be_ignored_is_422(string request, string? body, string name, string advice)
    {
        var lastIndex = await cluster.Nodes.GetLastIndexAsync();
        var (method, path) = (HttpMethod.Parse(request.Split(' ')[0]), request.Split(' ')[1]);

        foreach (var server in new[] { cluster.GetServer(isProxied: false), cluster.GetServer(isProxied: true) })
        {
            var content = body is null ? null : new StringContent(body, Encoding.UTF8, "application/json");
            var problem = (await server.Client.RequestAsync(method, path, content)).AssertValidationProblem(name);

            Assert.Contains($"'{name}'", problem.GetString("detail"), StringComparison.Ordinal);
            Assert.Contains(advice, problem.GetString("detail"), StringComparison.Ordinal);
        }

        Assert.Equal(lastIndex, await cluster.Nodes.GetLastIndexAsync());
    }

    [Fact]
    public async Task Every_operation_refuses_an_unknown_parameter_field_and_condition()
    {
        var paths = (await Client.GetJsonAsync("/openapi/v1.json")).GetProperty("paths").EnumerateObject().ToList();
        Assert.NotEmpty(paths);
        foreach (var path in paths)
        {
            foreach (var operation in path.Value.EnumerateObject())
            {
                var method = HttpMethod.Parse(operation.Name);
                var body = new StringContent("""{"unheard_of":1}""", Encoding.UTF8, "application/json");
                var condition = path.Name.StartsWith("/keys", StringComparison.Ordinal)
                    ? (Name: "If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT")
                    : (Name: "If-Match", "*");

                (await Client.RequestAsync(method, $"{path.Name}?unheard_of")).AssertValidationProblem("unheard_of");
                (await Client.RequestAsync(method, path.Name, body)).AssertValidationProblem("unheard_of");
                (await Client.RequestAsync(method, path.Name, header: condition))
                    .AssertValidationProblem(condition.Name);
            }
        }
    }

    [Theory]
    [InlineData("If-Modified-Since")]
    [InlineData("If-Range")]
    public async Task A_condition_that_caches_add_gets_the_whole_response(string name) =>
        (await Client.RequestAsync(HttpMethod.Get, "/keys", header: (name, "Sat, 01 Jan 2000 00:00:00 GMT")))
            .AssertOk();

    [Theory]
    [InlineData("/alive")]
    [InlineData("/metrics")]
    [InlineData("/ready")]
    public async Task The_proxys_own_endpoints_refuse_parameters_and_conditions(string path)
    {
        var proxy = cluster.GetServer(isProxied: true).Client;

        (await proxy.FetchAsync($"{path}?node=leader")).AssertProblem(HttpStatusCode.UnprocessableEntity);
        (await proxy.RequestAsync(HttpMethod.Get, path, header: ("If-Match", "*")))
            .AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Theory]
    [InlineData(""" "value":"v","value_base64":null """, false)]
    [InlineData(""" "value":null,"value_base64":"dg==" """, false)]
    [InlineData(""" "value":"v","ttl_seconds":null,"if_match":null,"if_none_match":null """, false)]
    [InlineData(""" "value":"v","ttl_seconds":"600" """, true)]
    [InlineData(""" "value":"v","ttl_seconds":600.0 """, true)]
    [InlineData(""" "\u0076alue":"\u0076","ttl_seconds":6E+2 """, true)]
    public async Task Null_is_absent_and_a_number_has_any_spelling(string fields, bool expires)
    {
        (string Path, string Body)[] requests =
        [
            ("/keys", $$"""{{'\uFEFF'}}{"key":"{{_key}}",{{fields}}}{{"\r\n"}}"""),
            ("/batch", $$"""{"writes":[{"key":"{{_key}}","delete":null,{{fields}}}]}"""),
        ];
        foreach (var (path, body) in requests)
        {
            (await Client.PostRawAsync(path, body)).AssertOk();

            var read = (await Client.GetKeyAsync(_key)).AssertOk();
            Assert.Equal(("v", expires), (read.GetString("value"), read.HasProperty("expires_at")));
            (await Client.DeleteKeyAsync(_key)).AssertOk();
        }
    }

    [Fact]
    public async Task Settings_accept_null_and_integers_in_any_spelling()
    {
        var lag = await Client.PostRawAsync("/config/lag", """{"min_delay_ms":"1","max_delay_ms":2.0}""");
        var eviction = await Client.PostRawAsync(
            "/config/eviction", """{"database":"3","shared":null,"maxmemory":"1gb","maxmemory_policy":null}""");

        Assert.Equal((1, 2), (lag.AssertOk().GetInt64("min_delay_ms"), lag.Json.GetInt64("max_delay_ms")));
        Assert.Contains($"{1 << 30}", $"{eviction.AssertOk().GetArray("databases")[3]}", StringComparison.Ordinal);
        (await Client.PostRawAsync("/config/quorum", """{"quorum":1.0}""")).AssertOk();
    }

    [Fact]
    public async Task Sizes_policies_and_switches_are_spelled_as_in_settings()
    {
        var eviction = await Client.PostRawAsync(
            "/config/eviction", """{"database":4,"maxmemory":"1.5Gi","maxmemory_policy":"VOLATILE_TTL"}""");
        (await Client.PutKeyAsync(_key, "v")).AssertOk();

        var database = eviction.AssertOk().GetArray("databases")[4];
        Assert.Equal((3L << 29, "volatile-ttl"), (database.GetInt64("max_bytes"), database.GetString("policy")));
        Assert.Equal("v", (await Client.FetchAsync($"/keys/{_key}?latest=1")).AssertOk().GetString("value"));
    }

    [Fact]
    public async Task A_conditional_header_does_not_replace_a_condition_in_the_body()
    {
        (await Client.PutKeyAsync(_key, "old")).AssertOk();
        var body = JsonContent.Create(new { key = _key, value = "new", if_match = "1-1" });

        var response = await Client.RequestAsync(HttpMethod.Post, "/keys", body, header: ("If-Match", "*"));

        response.AssertValidationProblem("if_match");
        Assert.Equal("old", (await Client.GetJsonAsync($"/keys/{_key}?latest=True")).GetString("value"));
    }

    [Fact]
    public async Task An_edit_refuses_an_idempotency_key()
    {
        var edit = JsonContent.Create(new { operation = "put", type = "list", key = _key, name = "", value = "v" });

        var response = await Client.RequestAsync(HttpMethod.Post, "/admin/data/value", edit, idempotencyKey: _key);

        response.AssertProblem(HttpStatusCode.UnprocessableEntity);
        (await Client.GetKeyAsync(_key)).AssertKeyNotFound();
    }

    [Theory]
    [InlineData("")]
    [InlineData("{}")]
    [InlineData("null")]
    public async Task An_endpoint_without_fields_accepts_an_empty_body_of_any_content_type(string body)
    {
        (await Client.PutKeyAsync(_key, "v")).AssertOk();

        (await Client.RequestAsync(HttpMethod.Delete, $"/keys/{_key}", new StringContent(body))).AssertOk();
    }
}
