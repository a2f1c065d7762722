using System.Net;
using System.Net.Http.Headers;
using System.Text.RegularExpressions;

namespace KvStore.Tests.Api;

/// <summary><c>REDIS_PASSWORD</c> over HTTP, on a cluster that has neither ACL users nor a cluster secret.</summary>
public sealed partial class PasswordTests : IAsyncLifetime
{
    private const string Password = "p:ss word";

    private readonly TestCluster _cluster = new() { Size = 2, Settings = { ["REDIS_PASSWORD"] = Password } };

    [GeneratedRegex("{[^}]*}")]
    private static partial Regex PathParameter { get; }

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task Every_endpoint_requires_the_password_except_those_that_report_status()
    {
        var document = await _cluster.Client.GetJsonAsync("/openapi/v1.json");
        var open = new List<string>();
        foreach (var path in document.GetProperty("paths").EnumerateObject())
        {
            foreach (var operation in path.Value.EnumerateObject())
            {
                var method = HttpMethod.Parse(operation.Name);
                var target = PathParameter.Replace(path.Name, "1");

                // On a busy machine, leadership can lapse or move, and other nodes refuse writes before the login.
                var response = await Eventually.WaitForAsync(
                    async () => await (await _cluster.WaitForLeaderAsync()).Client.RequestAsync(method, target),
                    result => (int)result.Status is not (404 or 405 or 503),
                    result => result.Text,
                    $"an answer to {method} {path.Name}");
                if (response.Status != HttpStatusCode.Unauthorized)
                {
                    open.Add($"{method} {path.Name}");
                }
            }
        }

        Assert.Equal(
            ["GET /", "GET /config/lag", "GET /config/quorum", "GET /health", "GET /replication"],
            open.Order(StringComparer.Ordinal));
        (await _cluster.Client.FetchAsync("/replicate")).AssertProblem(HttpStatusCode.Unauthorized);
    }

    [Fact]
    public async Task The_password_is_accepted_with_Basic_authentication_and_as_a_bearer_token()
    {
        AuthenticationHeaderValue[] accepted =
            [Basic($"default:{Password}"), Basic($":{Password}"), new("Bearer", Password), new("bearer", Password)];
        foreach (var header in accepted)
        {
            using var client = CreateClient(header);
            (await client.PutKeyAsync("k", header.Scheme)).AssertOk();
            Assert.Equal(header.Scheme, await client.GetValueAsync("k"));
        }

        AuthenticationHeaderValue[] refused =
            [Basic("default:wrong"), Basic($"ana:{Password}"), Basic(":"), new("Bearer", "wrong"), new("Bearer")];
        foreach (var header in refused)
        {
            using var client = CreateClient(header);
            (await client.GetKeyAsync("k")).AssertProblem(HttpStatusCode.Unauthorized);
        }
    }

    [Fact]
    public async Task A_restarted_node_rejoins_with_the_password_and_is_refused_with_another()
    {
        await _cluster.StopNodeAsync("follower1");
        await _cluster.StartNodeAsync("follower1", new() { ["REDIS_PASSWORD"] = "another" });
        await _cluster.WaitForFollowerCauseAsync("follower1", "the same CLUSTER_SECRET or REDIS_PASSWORD");

        await _cluster.StopNodeAsync("follower1");
        await _cluster.StartNodeAsync("follower1");
        await _cluster.WaitUntilHealthyAsync();
    }

    [Fact]
    public async Task The_password_opens_the_administration_API_of_a_restarted_node_without_a_leader()
    {
        await _cluster.StopAllAsync();
        await _cluster.StartNodeAsync("leader");
        using var admin = CreateClient(new("Bearer", Password));
        using var stranger = CreateClient(new("Bearer", "wrong"));

        (await admin.RequestAsync(HttpMethod.Post, "/admin/cut/1")).AssertOk();
        var refusal = await stranger.RequestAsync(HttpMethod.Post, "/admin/cut/1");

        refusal.AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.DoesNotContain("secret", refusal.Text, StringComparison.Ordinal);
    }

    private static AuthenticationHeaderValue Basic(string credentials) =>
        new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(credentials)));

    private HttpClient CreateClient(AuthenticationHeaderValue header) =>
        new() { BaseAddress = _cluster.Leader.Address, DefaultRequestHeaders = { Authorization = header } };
}
