using KvStore.Client;
using KvStore.Tests.ServiceDefaults;
using KvStore.Tests.Web;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace KvStore.Tests.Client;

/// <summary>Tests the retries against a server that fails its first requests.</summary>
public sealed class RetriesTests
{
    private const int Reset = 0;
    private const int Unavailable = StatusCodes.Status503ServiceUnavailable;

    private static readonly LagInfo Lag = new(1, 2);

    private int _requestCount;

    [Fact]
    public async Task A_read_is_repeated_after_a_lost_connection()
    {
        await using var server = await StartServerAsync(Reset, failureCount: 2);
        using var http = CreateHttp();

        Assert.Equal(Lag, await new NodeClient(http).GetLagAsync(new Uri(server.Address), TestRun.Token));
        Assert.Equal(3, _requestCount);
    }

    [Theory]
    [InlineData(Reset, 3)]
    [InlineData(Unavailable, 1)]
    public async Task A_read_gives_up_after_three_lost_connections_or_one_response(int failure, int requestCount)
    {
        await using var server = await StartServerAsync(failure, failureCount: 10);
        using var http = CreateHttp();

        var error = await Assert.ThrowsAsync<NodeException>(
            () => new NodeClient(http).GetLagAsync(new Uri(server.Address), TestRun.Token));

        Assert.Equal(failure, (int?)error.StatusCode ?? Reset);
        Assert.Equal(requestCount, _requestCount);
    }

    [Theory]
    [InlineData(Reset)]
    [InlineData(Unavailable)]
    public async Task A_change_is_sent_once(int failure)
    {
        await using var server = await StartServerAsync(failure, failureCount: 1);
        using var http = CreateHttp();

        await Assert.ThrowsAsync<NodeException>(
            () => new NodeClient(http).SetLagAsync(new Uri(server.Address), Lag, TestRun.Token));

        Assert.Equal(1, _requestCount);
    }

    [Fact]
    public async Task The_page_repeats_a_read_from_a_node_that_it_finds_by_service_discovery()
    {
        await using var server = await StartServerAsync(Reset, failureCount: 2);
        await using var web = await TestWebApp.StartAsync(settings: new() { ["services:n1:http:0"] = server.Address });

        Assert.Equal(Lag, await web.NodeClient.GetLagAsync(new Uri("http://n1"), TestRun.Token));
    }

    private static HttpMessageInvoker CreateHttp() =>
        new(NodeClient.CreateHandler(certificates: null).WithReadRetries());

    private Task<TestService> StartServerAsync(int failure, int failureCount)
    {
        return TestService.StartAsync(map: app => app.Map("/config/lag", RespondAsync));

        async Task RespondAsync(HttpContext context)
        {
            if (Interlocked.Increment(ref _requestCount) > failureCount)
            {
                await context.Response.WriteAsync("""{"min_delay_ms":1,"max_delay_ms":2}""");
            }
            else if (failure == Reset)
            {
                context.Abort();
            }
            else
            {
                context.Response.StatusCode = failure;
            }
        }
    }
}
