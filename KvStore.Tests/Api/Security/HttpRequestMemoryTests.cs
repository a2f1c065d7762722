using System.Net;
using KvStore.Transport;

namespace KvStore.Tests.Api;

/// <summary>What HTTP requests hold counts toward the budget of a node and of a proxy, with every transport.</summary>
[Trait(Speed.Trait, Speed.Medium)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class HttpRequestMemoryTests : IAsyncLifetime
{
    private readonly TestCertificateAuthority _authority = new("trusted authority");
    private TestCluster _cluster = null!;
    private TestProxy _proxy = null!;

    public static TheoryData<string, string> Transports =>
        new() { { "http", "" }, { "http", "runtime" }, { "https", "" } };

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await _proxy.DisposeAsync();
        await _cluster.DisposeAsync();
        _authority.Dispose();
    }

    [Theory]
    [MemberData(nameof(Transports))]
    public async Task Clients_with_large_unfinished_heads_are_disconnected(string scheme, string sockets)
    {
        await StartAsync(scheme, sockets);

        // Each line is complete, so the server has parsed it and no longer has it in its input.
        var headers = string.Concat(Enumerable.Range(0, 50).Select(i => $"X-{i}: {new string('a', 4_000)}\r\n"));
        const string Head = "GET /keys/a HTTP/1.1\r\nHost: localhost\r\n";
        foreach (var server in new InProcessHost[] { _cluster.Leader, _proxy })
        {
            await using (var stalled = new StalledClients(server))
            {
                await stalled.OpenHttpAsync(count: 30, $"{Head}\r\n{Head}{headers}");

                await server.WaitForEvictionAsync();
                (await server.Client.PutKeyAsync("city", "Soroca")).AssertOk();
            }

            await server.WaitUntilReleasedAsync();
        }
    }

    [Theory]
    [MemberData(nameof(Transports))]
    public async Task Unfinished_bodies_do_not_make_the_writes_of_other_clients_fail(string scheme, string sockets)
    {
        await StartAsync(scheme, sockets);

        // The first request makes the connection a client's at the proxy too.
        const string Head = "GET /keys/a HTTP/1.1\r\nHost: localhost\r\n\r\n"
            + "POST /keys HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1300000\r\n\r\n";
        foreach (var server in new InProcessHost[] { _cluster.Leader, _proxy })
        {
            await using (var stalled = new StalledClients(server))
            {
                await stalled.OpenHttpAsync(count: 16, Head + new string(' ', 1_200_000));
                await server.WaitForEvictionAsync();

                (await server.Client.PutKeyAsync("city", "Soroca")).AssertOk();

                // The buffer of a chunked body can have twice its size, and must stay smaller than the stalled ones.
                (await server.Client.PutKeyAsync("city", new string('a', 300_000))).AssertOk();
            }

            await server.WaitUntilReleasedAsync();
        }
    }

    // Together they exceed the proxy's share for unauthenticated clients, but no budget, even with room to grow.
    [Fact]
    public async Task Large_first_requests_of_several_connections_to_a_proxy_all_succeed()
    {
        await StartAsync("http", sockets: "", nodeMemoryMb: 64);
        var value = new string('a', 500_000);

        var responses = await Task.WhenAll(
            Enumerable.Range(0, 6).Select(i => _proxy.Client.PutKeyAsync($"key{i}", value)));

        Assert.All(responses, response => response.AssertOk());
    }

    [Fact]
    public async Task A_body_counts_until_its_write_has_an_outcome()
    {
        await StartAsync("http", sockets: "");
        await _cluster.PauseReplicationAsync("follower1");
        var lastIndex = await _cluster.GetLastIndexAsync();

        var write = _proxy.Client.PutKeyAsync("city", new string('a', 1_000_000));
        await Eventually.IsTrueAsync("the entry", async () => await _cluster.GetLastIndexAsync() > lastIndex);
        await _cluster.Leader.WaitUntilChargedAsync(1_000_000);
        await _proxy.WaitUntilChargedAsync(1_000_000);
        await _cluster.ResumeReplicationAsync("follower1");

        (await write).AssertOk();
        await _cluster.Leader.WaitUntilReleasedAsync();
        await _proxy.WaitUntilReleasedAsync();
    }

    [Fact]
    public async Task A_body_that_exceeds_the_budget_is_refused_with_the_setting_to_raise()
    {
        await StartAsync("http", sockets: "");

        var response = await _cluster.Client.PostRawAsync("/keys", new string(' ', 4 << 20));

        var problem = response.AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.Equal("rejected", problem.GetString("outcome"));
        Assert.Contains(MemoryBudget.Setting, problem.GetString("detail"), StringComparison.Ordinal);
        await _cluster.Leader.WaitUntilReleasedAsync();
    }

    [Fact]
    public async Task A_body_with_far_more_values_than_any_request_needs_is_not_parsed()
    {
        await StartAsync("http", sockets: "");
        var numbers = string.Join(',', Enumerable.Repeat('0', 300_000));

        var response = await _cluster.Client.PostRawAsync("/keys", $$"""{"key":"k","value":"v","x":[{{numbers}}]}""");

        response.AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Fact]
    public async Task A_client_that_offers_HTTP2_is_served_one_request_at_a_time_with_HTTP1()
    {
        await StartAsync("https", sockets: "");

        foreach (var server in new InProcessHost[] { _cluster.Leader, _proxy })
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, "/alive") { Version = HttpVersion.Version20 };
            using var response = await server.Client.SendAsync(request, TestRun.Token);
            Assert.Equal((HttpStatusCode.OK, HttpVersion.Version11), (response.StatusCode, response.Version));
        }
    }

    [Fact]
    public async Task A_query_with_far_more_parameters_than_any_request_needs_is_not_parsed()
    {
        await StartAsync("http", sockets: "");
        var query = string.Join('&', Enumerable.Range(0, 65).Select(i => $"p{i}=1"));

        (await _cluster.Client.FetchAsync($"/keys?{query}")).AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Fact]
    public async Task An_endpoint_cannot_be_configured_for_HTTP2()
    {
        await StartAsync("https", sockets: "");
        var url = $"https://127.0.0.1:{FreePort.Next()}";
        await using var proxy = await _cluster.StartProxyAsync(
            new() { ["Kestrel:Endpoints:Api:Url"] = url, ["Kestrel:Endpoints:Api:Protocols"] = "Http1AndHttp2" });

        using var request = new HttpRequestMessage(HttpMethod.Get, $"{url}/alive") { Version = HttpVersion.Version20 };
        using var response = await _proxy.Client.SendAsync(request, TestRun.Token);

        Assert.Equal(HttpVersion.Version11, response.Version);
    }

    private async Task StartAsync(string scheme, string sockets, int nodeMemoryMb = 8)
    {
        var tls = scheme == "https" ? _authority.IssueNodeSettings("127.0.0.1") : [];
        var settings = new Dictionary<string, string>(tls)
        {
            [MemoryBudget.Setting] = $"{nodeMemoryMb}",
            ["SOCKETS"] = sockets,
            ["WRITE_QUORUM"] = "1",
        };
        _cluster = await TestCluster.StartAsync(new() { Size = 2, Scheme = scheme, Settings = settings });
        _proxy = await _cluster.StartProxyAsync(new() { [MemoryBudget.Setting] = "8" });
    }
}
