using System.Net;
using System.Net.Sockets;
using KvStore.Client;
using KvStore.Node.Http;
using KvStore.Proxy;
using KvStore.Transport;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Proxy;

/// <summary>Tests what the HTTP primary endpoint repeats, in front of a stub that fails at an exact moment.</summary>
public sealed class HttpRelayFailureTests : IAsyncLifetime
{
    private readonly string _url = $"http://127.0.0.1:{FreePort.Next()}";
    private WebApplication _node = null!;
    private TestProxy _proxy = null!;
    private RequestDelegate _handleFirst = _ => Task.CompletedTask;
    private volatile string _status = """{"id":"leader","role":"leader","term":1,"members":[]}""";
    private RequestDelegate _handleLater = context => context.Request.Body.CopyToAsync(context.Response.Body);
    private int _requestCount;
    private volatile bool _isSupported = true;

    public async ValueTask InitializeAsync()
    {
        await StartNodeAsync();
        _proxy = await StartProxyAsync(leaderTimeoutMs: 60_000);
    }

    public async ValueTask DisposeAsync()
    {
        await _proxy.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Theory]
    [InlineData("POST")]
    [InlineData("DELETE")]
    public async Task An_administrative_request_whose_connection_closes_is_not_repeated(string method)
    {
        // A graceful close, unlike a reset, tempts HttpClient to resend the request.
        _handleFirst = context =>
        {
            context.Features.Get<IConnectionSocketFeature>()!.Socket.Shutdown(SocketShutdown.Send);
            return Task.CompletedTask;
        };

        var response = await _proxy.Client.RequestAsync(HttpMethod.Parse(method), "/admin/members");

        AssertUnknownOutcome(response);
        await _proxy.WaitForMetricAsync("unknown_outcomes.*http.*unsupported", 1);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_large_first_write_is_relayed_if_its_login_fails_for_the_leaders_sake(bool isConnectionLost)
    {
        _handleFirst = context =>
        {
            context.Response.StatusCode = StatusCodes.Status404NotFound;
            if (isConnectionLost)
            {
                context.Abort();
            }

            return Task.CompletedTask;
        };
        _handleLater = context => context.Request.Body.CopyToAsync(Stream.Null);

        var response = await _proxy.Client.PutKeyAsync("city", new string('a', 200_000));

        Assert.Equal(HttpStatusCode.OK, response.Status);
        Assert.Equal(isConnectionLost ? 3 : 2, _requestCount);
    }

    [Fact]
    public async Task A_new_term_repeats_a_read_from_a_silent_leader_and_leaves_a_change_of_settings_unknown()
    {
        _handleFirst = _handleLater = context =>
            _requestCount <= 2 ? Task.Delay(Timeout.Infinite, context.RequestAborted) : Task.CompletedTask;
        var read = _proxy.Client.GetKeyAsync("city");
        var change = _proxy.Client.PostRawAsync("/config/quorum", "{}");
        await Eventually.IsTrueAsync("both requests", () => Task.FromResult(_requestCount >= 2));

        _status = """{"id":"leader","role":"leader","term":2,"members":[]}""";

        Assert.Equal(HttpStatusCode.OK, (await read).Status);
        AssertUnknownOutcome(await change, expectedRequests: 3);
    }

    [Fact]
    public async Task A_leader_whose_release_is_too_old_gets_no_request()
    {
        _isSupported = false;
        await using var proxy = await StartProxyAsync(leaderTimeoutMs: 500);

        var write = await proxy.Client.PutKeyAsync("city", "Soroca");

        Assert.Equal("rejected", write.AssertProblem(HttpStatusCode.ServiceUnavailable).GetString("outcome"));
        Assert.Equal(0, _requestCount);
    }

    [Fact]
    public async Task A_node_that_leads_again_is_not_sent_requests_over_the_connections_of_its_earlier_term()
    {
        _handleFirst = context => context.Response.WriteAsync(context.Connection.Id);
        var firstConnection = await _proxy.Client.GetStringAsync("/keys/city", TestRun.Token);

        _status = """{"id":"leader","role":"leader","term":2,"members":[]}""";
        await Eventually.IsTrueAsync("the new term", () => Task.FromResult(_proxy.Tracker.Current?.Term == 2));
        _requestCount = 0;

        Assert.NotEqual(firstConnection, await _proxy.Client.GetStringAsync("/keys/city", TestRun.Token));
    }

    [Fact]
    public async Task A_response_in_flight_survives_the_change_to_the_connections_of_the_next_leader()
    {
        var release = new TaskCompletionSource();
        _handleFirst = async context =>
        {
            await context.Response.WriteAsync("first, ");
            await release.Task;
            await context.Response.WriteAsync("second");
        };
        using var download =
            await _proxy.Client.GetAsync("/state", HttpCompletionOption.ResponseHeadersRead, TestRun.Token);

        _status = """{"id":"leader","role":"leader","term":2,"members":[]}""";
        await Eventually.IsTrueAsync("the new term", () => Task.FromResult(_proxy.Tracker.Current?.Term == 2));
        await _proxy.Client.GetStringAsync("/keys/city", TestRun.Token);
        release.SetResult();

        Assert.Equal("first, second", await download.Content.ReadAsStringAsync(TestRun.Token));
    }

    [Theory]
    [InlineData(0, 3, HttpStatusCode.BadGateway, 3)]
    [InlineData(AttemptHistory.MaxLostConnections, 2, HttpStatusCode.OK, AttemptHistory.MaxLostConnections + 3)]
    public async Task A_read_is_repeated_after_any_number_of_refusals_but_after_only_two_lost_leaders(
        int refusals, int losses, HttpStatusCode expected, int expectedRequests)
    {
        _handleFirst = _handleLater = HandleAsync;

        var response = await _proxy.Client.GetKeyAsync("city");

        Assert.Equal((expected, expectedRequests), (response.Status, _requestCount));

        async Task HandleAsync(HttpContext context)
        {
            var attempt = _requestCount;
            if (attempt > refusals + losses)
            {
                return;
            }

            // A refusal keeps the term. If the proxy saw a new one before the response, it would count a loss.
            if (attempt <= refusals)
            {
                await (new ApiProblem(405, "Method Not Allowed") { IsNotLeader = true }).ExecuteAsync(context);
            }
            else
            {
                _status = $$"""{"id":"leader","role":"leader","term":{{attempt + 1}},"members":[]}""";
                await Eventually.IsTrueAsync(
                    "the new term", () => Task.FromResult(_proxy.Tracker.Current?.Term == attempt + 1));
                context.Abort();
            }
        }
    }

    [Fact]
    public async Task A_write_that_a_follower_refused_is_sent_again_with_its_body()
    {
        _handleFirst = (new ApiProblem(405, "Method Not Allowed") { IsNotLeader = true }).ExecuteAsync;

        var response = await _proxy.Client.PostRawAsync("/keys", "the body");

        Assert.Equal((HttpStatusCode.OK, "the body", 2), (response.Status, response.Text, _requestCount));
    }

    [Fact]
    public async Task A_write_that_could_not_be_sent_waits_for_the_leader()
    {
        var leader = await _proxy.Tracker.WaitForLeaderAsync(TimeSpan.FromSeconds(60), TestRun.Token);
        Assert.NotNull(leader);
        await _node.DisposeAsync();

        var write = _proxy.Client.PostRawAsync("/keys", "the body");
        await Eventually.IsTrueAsync("the proxy to notice", () => Task.FromResult(_proxy.Tracker.Current is null));
        await StartNodeAsync();

        Assert.Equal((HttpStatusCode.OK, 1), ((await write).Status, _requestCount));
    }

    [Fact]
    public async Task The_rejection_of_an_overloaded_leader_reaches_the_client()
    {
        _handleFirst = ApiProblem.WriteRejected("The write queue is full.").ExecuteAsync;

        (await _proxy.Client.PutKeyAsync("city", "Soroca")).AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.Equal(1, _requestCount);
    }

    [Fact]
    public async Task A_truncated_response_is_not_passed_on_as_a_complete_one()
    {
        var hasStarted = new TaskCompletionSource();
        _handleFirst = async context =>
        {
            await context.Response.WriteAsync("""{"store":{""");
            await hasStarted.Task;
            context.Abort();
        };

        using var body = new StreamReader(await _proxy.Client.GetStreamAsync("/state", TestRun.Token));
        hasStarted.SetResult();

        await Assert.ThrowsAnyAsync<IOException>(body.ReadToEndAsync);
    }

    [Fact]
    public async Task A_write_whose_response_is_cut_short_is_counted()
    {
        var hasStarted = new TaskCompletionSource();
        _handleFirst = async context =>
        {
            await context.Response.WriteAsync("""{"status":""");
            await hasStarted.Task;
            context.Abort();
        };
        using var request = new HttpRequestMessage(HttpMethod.Delete, "/config/quorum/override");

        using var response =
            await _proxy.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, TestRun.Token);
        hasStarted.SetResult();

        await _proxy.WaitForMetricAsync("unknown_outcomes.*http.*partial_reply", 1);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task A_large_write_waits_for_a_leader_that_has_no_room_to_read_it()
    {
        _handleLater = async context =>
        {
            await Task.Delay(TimeSpan.FromSeconds(10)); // The duration of the fault, which exceeds TCP's timeout.
            await context.Request.Body.CopyToAsync(Stream.Null);
        };

        var response = await _proxy.Client.PostRawAsync("/batch", new string('a', 7 << 20));

        Assert.Equal(HttpStatusCode.OK, response.Status);
    }

    [Fact]
    public async Task Without_a_leader_a_write_is_rejected_and_the_proxy_is_alive_but_not_ready()
    {
        await Eventually.SucceedsAsync(() => _proxy.Client.GetJsonAsync("/ready"));
        _status = """{"id":"leader","role":"follower","term":1,"members":[]}""";
        await using var proxy = await StartProxyAsync(leaderTimeoutMs: 50);

        var (health, readiness) = (proxy.Client.FetchAsync("/health"), proxy.Client.FetchAsync("/ready"));
        var write = await proxy.Client.PutKeyAsync("city", "Soroca");

        Assert.Equal("rejected", write.AssertProblem(HttpStatusCode.ServiceUnavailable).GetString("outcome"));
        write.AssertRetryAfter();
        Assert.Equal(HttpStatusCode.OK, (await proxy.Client.FetchAsync("/alive")).Status);
        Assert.Equal("unhealthy", (await health).AssertJson(HttpStatusCode.ServiceUnavailable).GetString("status"));
        (await readiness).AssertJson(HttpStatusCode.ServiceUnavailable);
        Assert.Equal(0, _requestCount);
        await proxy.WaitForMetricAsync("leader_timeouts.*http", 1);
    }

    private void AssertUnknownOutcome(ApiResponse response, int expectedRequests = 1)
    {
        Assert.Equal("unknown", response.AssertProblem(HttpStatusCode.ServiceUnavailable).GetString("outcome"));
        Assert.Null(response.Headers.RetryAfter);
        Assert.Equal(expectedRequests, _requestCount);
    }

    private Task<TestProxy> StartProxyAsync(int leaderTimeoutMs) => TestProxy.StartAsync(new Dictionary<string, string>
    {
        ["NODES"] = $"leader={_url},follower1=http://127.0.0.1:{FreePort.Next()}",
        ["LEADER_TIMEOUT_MS"] = $"{leaderTimeoutMs}",
    });

    // The stub reports its status on /, hands the first other request to the test, and echoes the body of later ones.
    private async Task StartNodeAsync()
    {
        var builder = WebApplication.CreateSlimBuilder([$"--urls={_url}", "--hostBuilder:reloadConfigOnChange=false"]);
        builder.Logging.ClearProviders();
        _node = builder.Build();
        _node.Run(context =>
        {
            if (context.Request.Path == "/")
            {
                context.Response.Headers[NodeInfo.WriteTimeoutHeaderName] = _isSupported ? "600000" : null;
                return context.Response.WriteAsync(_status);
            }

            return Interlocked.Increment(ref _requestCount) == 1 ? _handleFirst(context) : _handleLater(context);
        });
        await _node.StartAsync();
    }
}
