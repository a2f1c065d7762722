using System.Collections.Concurrent;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Http.Resilience;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>Tests the HTTP client defaults against a server that fails its first two requests with 503.</summary>
public sealed class HttpClientTests
{
    private const string DefaultClient = "";
    private const string ClientWithoutResilience = "replication";

    // The header names of each request that the server received.
    private readonly ConcurrentQueue<ICollection<string>> _requests = new();

    [Fact]
    public async Task A_failed_POST_is_not_retried()
    {
        var status = await SendAsync(DefaultClient, HttpMethod.Post);

        Assert.Equal(HttpStatusCode.ServiceUnavailable, status);
        Assert.Single(_requests);
    }

    [Fact]
    public async Task A_failed_GET_is_retried()
    {
        var status = await SendAsync(DefaultClient, HttpMethod.Get);

        Assert.Equal(HttpStatusCode.OK, status);
        Assert.Equal(3, _requests.Count);
    }

    [Theory]
    [InlineData("GET")]
    [InlineData("POST")]
    public async Task A_client_without_resilience_uses_service_discovery_but_never_retries(string method)
    {
        var status = await SendAsync(ClientWithoutResilience, new HttpMethod(method));

        Assert.Equal(HttpStatusCode.ServiceUnavailable, status);
        var headerNames = Assert.Single(_requests);
        Assert.DoesNotContain("traceparent", headerNames);
    }

    private static void ConfigureClients(WebApplicationBuilder builder)
    {
        // Skips the backoff between retries, which would take several seconds.
        builder.Services.ConfigureAll<HttpStandardResilienceOptions>(options => options.Retry.Delay = TimeSpan.Zero);
        builder.Services.AddHttpClient(ClientWithoutResilience)
            .ConfigurePrimaryHttpMessageHandler(() => new SocketsHttpHandler { ActivityHeadersPropagator = null })
            .WithoutResilience();
    }

    private async Task<HttpStatusCode> SendAsync(string clientName, HttpMethod method)
    {
        await using var server = await TestService.StartAsync(map: app => app.Map("{**path}", HandleRequest));
        await using var caller = await TestService.StartAsync(
            new() { ["services:follower1:http:0"] = server.Address }, ConfigureClients);
        using var client = caller.Services.GetRequiredService<IHttpClientFactory>().CreateClient(clientName);
        using var request = new HttpRequestMessage(method, "http://follower1/resource");
        using var response = await client.SendAsync(request);
        return response.StatusCode;
    }

    private IResult HandleRequest(HttpRequest request)
    {
        _requests.Enqueue([.. request.Headers.Keys]);
        return _requests.Count < 3 ? Results.StatusCode(StatusCodes.Status503ServiceUnavailable) : Results.Ok();
    }
}
