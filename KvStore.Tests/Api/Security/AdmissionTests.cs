using System.Net;
using System.Net.Sockets;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;
using static KvStore.Tests.Api.AdmissionScenario;

namespace KvStore.Tests.Api;

/// <summary>What a node and a proxy allow clients that have not authenticated, and who has room at the limit.</summary>
[Trait(Speed.Trait, Speed.Slow)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class AdmissionTests
{
    private const string LimitError = "^-ERR max number of clients reached";

    [Theory]
    [InlineData("node")]
    [InlineData("node tls runtime")]
    [InlineData("proxy")]
    [InlineData("proxy tls")]
    [InlineData("proxy runtime")]
    public async Task Silent_connections_displace_each_other_and_keep_no_client_out(string kind)
    {
        await using var test = await StartAsync(kind);
        var established = await test.LogInAsync();

        foreach (var port in new[] { test.Server.RedisPort, test.Server.Address.Port })
        {
            var silent = await test.OpenAsync(port, 2 * MaxClients);

            await Task.WhenAll(silent.Take(MaxClients).Select(WaitUntilClosedAsync));
            await test.LogInAsync();
            Assert.Equal(HttpStatusCode.OK, await test.GetAsync("/alive"));
            Assert.Equal(HttpStatusCode.OK, await test.GetAsync("/keys", Password));
        }

        Assert.Equal("+PONG", await established.ExecuteAsync("PING"));
    }

    [Theory]
    [InlineData("node")]
    [InlineData("node runtime")]
    [InlineData("proxy")]
    public async Task Unfinished_request_heads_are_dropped_before_any_authenticated_client(string kind)
    {
        await using var test = await StartAsync(kind);
        var established = await test.LogInAsync();

        var unfinished = await test.OpenAsync(test.Server.Address.Port, MaxClients, $"GET /{new string('a', 40_000)}");

        await Task.WhenAll(unfinished.Take(MaxUnauthenticated / 2).Select(WaitUntilClosedAsync));
        Assert.Equal(HttpStatusCode.OK, await test.GetAsync("/alive"));
        Assert.Equal("+PONG", await established.ExecuteAsync("PING"));
        Assert.Equal(0, test.Server.Services.GetRequiredService<MemoryBudget>().EvictionCount);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2_000)]
    public async Task Streams_of_a_tunnel_that_never_authenticate_displace_each_other(int lineBytes)
    {
        await using var test = await StartAsync("node", password: "", secret: "");
        var established = await test.ConnectAsync();
        Assert.Equal("+OK", await established.ExecuteAsync($"ACL SETUSER default >{Password}"));
        var (tunnel, _) = await test.OpenTunnelAsync();

        var streams = Enumerable.Range(0, 4 * MaxClients).Select(_ => tunnel.Open()).ToList();
        foreach (var stream in streams)
        {
            await stream.Output.WriteAsync(Encoding.ASCII.GetBytes(new string('a', lineBytes)), TestRun.Token);
        }

        await Eventually.IsTrueAsync("most streams to be closed", () => Task.FromResult(
            streams.Count(stream => !stream.ConnectionClosed.IsCancellationRequested) <= MaxUnauthenticated));
        await test.LogInAsync();
        Assert.Equal(HttpStatusCode.OK, await test.GetAsync("/alive"));
        Assert.Equal("+PONG", await established.ExecuteAsync("PING"));
    }

    [Theory]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task Requests_must_be_small_until_the_client_has_authenticated(string kind)
    {
        await using var test = await StartAsync(kind);
        var line = await test.ConnectAsync();
        var array = await test.ConnectAsync();
        var honest = await test.ConnectAsync();
        var value = new string('a', 100_000);

        await line.SendAsync(Encoding.ASCII.GetBytes($"ECHO {value[..17_000]}\r\n"));
        await array.SendAsync("*2000\r\n$4\r\nECHO\r\n?\r\n"u8.ToArray());

        Assert.Equal("-ERR Protocol error: too big inline request", await line.ReadReplyAsync());
        Assert.Equal("-ERR Protocol error: unauthenticated multibulk length", await array.ReadReplyAsync());
        Assert.Equal(["+OK", "+OK"], await honest.ExecutePipelineAsync($"AUTH {Password}", $"SET key {value}"));
    }

    [Theory]
    [InlineData("node")]
    [InlineData("proxy runtime")]
    public async Task A_connection_is_closed_at_the_deadline_unless_it_has_authenticated(string kind)
    {
        await using var test = await StartAsync(kind, loginTimeoutMs: 2_000);
        var established = await Eventually.WaitForAsync(
            async () =>
            {
                var client = await test.ConnectAsync(); // A busy machine can make it miss the deadline.
                return await client.ExecuteAsync($"AUTH {Password}") == "+OK" ? client : null;
            },
            client => client is not null,
            _ => "closed",
            "a login");

        var redis = await test.OpenAsync(test.Server.RedisPort, 1);
        var http = await test.OpenAsync(test.Server.Address.Port, 1, "GET /");

        await Task.WhenAll(redis.Concat(http).Select(WaitUntilClosedAsync));
        Assert.Equal("+PONG", await established!.ExecuteAsync("PING"));
    }

    [Theory]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task Without_a_password_a_Redis_client_may_stay_silent(string kind)
    {
        await using var test = await StartAsync(kind, password: "", loginTimeoutMs: 2_000);
        var silent = await test.ConnectAsync();
        await Eventually.IsTrueAsync("the client to be admitted", async () =>
            await GetMetricAsync(test.Server, "clients") > 0);

        await WaitUntilClosedAsync((await test.OpenAsync(test.Server.Address.Port, 1))[0]);

        Assert.Equal("+PONG", await silent.ExecuteAsync("PING"));
    }

    [Theory]
    [InlineData("node", Password)]
    [InlineData("node tls", "")]
    [InlineData("proxy", Password)]
    [InlineData("proxy", "")]
    public async Task Probes_and_the_operator_have_room_at_the_limit_on_clients(string kind, string password)
    {
        await using var test = await StartAsync(kind, password);
        var first = password == "" ? "PING" : $"AUTH {password}";
        for (var i = 0; i < MaxClients; i++)
        {
            Assert.Matches(@"^\+", await (await test.ConnectAsync()).ExecuteAsync(first));
        }

        Assert.Matches(LimitError, await (await test.ConnectAsync()).ExecuteAsync(first));
        foreach (var path in new[] { "/alive", "/health", "/metrics" })
        {
            Assert.Equal(HttpStatusCode.OK, await test.GetAsync(path));
        }

        Assert.Equal(HttpStatusCode.OK, await test.GetAsync("/admin/members", Secret));
        Assert.Equal("+PONG", await (await test.LogInAsync(Secret)).ExecuteAsync("PING"));
    }

    [Fact]
    public async Task Peers_and_proxies_have_room_at_the_limit_on_clients()
    {
        await using var test = await StartAsync("node");
        for (var i = 0; i < MaxClients; i++)
        {
            await test.LogInAsync();
        }

        Assert.Equal(HttpStatusCode.ServiceUnavailable, await test.GetAsync("/keys", Password));
        await using var proxy = await test.Cluster.StartProxyAsync();
        Assert.Matches(LimitError, await proxy.ExecuteAsync($"AUTH {Password}"));
        Assert.Equal("+OK", await proxy.ExecuteAsync($"AUTH {Secret}"));
        await test.Cluster.AddNodeAsync("added");
    }

    [Fact]
    public async Task Anonymous_bodies_at_a_proxy_displace_each_other_and_no_client()
    {
        await using var test = await StartAsync("proxy");
        var established = await test.LogInAsync();
        const string Head = "POST /keys HTTP/1.1\r\nHost: localhost\r\nContent-Length: 64000\r\n\r\n";

        var unfinished = await test.OpenAsync(test.Server.Address.Port, 24, Head + new string(' ', 63_000));

        await Eventually.IsTrueAsync("half of them to be dropped", async () =>
            test.Server.GetBudget().EvictionCount > 0
            || await GetMetricAsync(test.Server, "dropped_connections") >= unfinished.Count / 2);
        unfinished.ForEach(client => client.Dispose());
        await test.Server.WaitUntilReleasedAsync();
        using var honest = new HttpClient { BaseAddress = test.Server.Address };
        honest.DefaultRequestHeaders.Authorization = new("Bearer", Password);
        (await honest.PutKeyAsync("city", new string('a', 300_000))).AssertOk();
        Assert.Equal("+PONG", await established.ExecuteAsync("PING"));
        Assert.Equal(0, test.Server.GetBudget().EvictionCount);
    }

    [Fact]
    public async Task A_proxy_refuses_a_large_body_with_a_wrong_password_before_its_end_and_counts_one_failure()
    {
        await using var test = await StartAsync("proxy");
        const string Head = "POST /keys HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer wrong\r\n"
            + "Content-Length: 400000\r\n\r\n";
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, test.Server.Address.Port, TestRun.Token);
        using var response = new StreamReader(client.GetStream());

        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(Head + new string(' ', 70_000)), TestRun.Token);

        Assert.Equal(
            "HTTP/1.1 401 Unauthorized",
            await response.ReadLineAsync(TestRun.Token).AsTask().WaitAsync(Eventually.Deadline, TestRun.Token));
        await Eventually.IsTrueAsync("a failure", async () => await GetMetricAsync(test.Server, "failed_logins") == 1);
    }

    [Theory]
    [InlineData("node tls")]
    [InlineData("proxy tls runtime")]
    public async Task Unfinished_TLS_handshakes_are_charged_and_displace_each_other(string kind)
    {
        await using var test = await StartAsync(kind);
        var established = await test.LogInAsync();

        foreach (var port in new[] { test.Server.RedisPort, test.Server.Address.Port })
        {
            var dropCount = await GetMetricAsync(test.Server, "dropped_connections");
            var unfinished = await test.OpenAsync(port, 4, "\u0016"); // The first byte of any handshake.

            await WaitUntilClosedAsync(unfinished[0]);
            Assert.NotEqual(dropCount, await GetMetricAsync(test.Server, "dropped_connections"));
            unfinished.ForEach(client => client.Dispose());
            await test.Server.WaitUntilReleasedAsync();
        }

        Assert.Equal("+PONG", await established.ExecuteAsync("PING"));
        Assert.Equal(0, test.Server.GetBudget().EvictionCount);
    }

    [Fact]
    public async Task A_write_is_checked_against_the_users_of_when_its_body_has_arrived()
    {
        await using var test = await StartAsync("node", password: "");
        var admin = await test.LogInAsync(Secret);
        const string Body = """{"key":"k","value":"v"}""";
        var head = "POST /keys HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
            + $"Expect: 100-continue\r\nContent-Length: {Body.Length}\r\n\r\n";
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, test.Server.Address.Port, TestRun.Token);
        using var response = new StreamReader(client.GetStream());
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(head), TestRun.Token);
        Assert.Equal("HTTP/1.1 100 Continue", await response.ReadLineAsync(TestRun.Token));
        Assert.Equal("", await response.ReadLineAsync(TestRun.Token));

        Assert.Equal("+OK", await admin.ExecuteAsync("ACL SETUSER default off"));
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(Body), TestRun.Token);

        Assert.Equal("HTTP/1.1 401 Unauthorized", await response.ReadLineAsync(TestRun.Token));
    }
}
