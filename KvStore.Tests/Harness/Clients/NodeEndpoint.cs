using System.Net;
using System.Net.Http.Json;
using System.Net.Security;
using System.Net.Sockets;
using System.Text.Json;
using KvStore.Client;

namespace KvStore.Tests.Harness;

/// <summary>A node or a proxy as its HTTP and Redis clients see it, wherever it runs.</summary>
public class NodeEndpoint : IAsyncDisposable
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };

    /// <param name="tls">How clients verify the node if the scheme of its address is <c>https</c>.</param>
    public NodeEndpoint(string id, Uri address, int redisPort, SslClientAuthenticationOptions? tls = null)
    {
        Id = id;
        Address = address;
        RedisPort = redisPort;
        Tls = address.Scheme == Uri.UriSchemeHttps ? tls : null;

        // Trace propagation is off, so a request carries only the trace context that the test gives it.
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            ActivityHeadersPropagator = null,
            MeterFactory = NoMeters.Instance,
            SslOptions = tls,
        };
        Client = new HttpClient(handler) { BaseAddress = address, Timeout = TimeSpan.FromSeconds(60) };
    }

    /// <summary>The <c>NODE_ID</c>.</summary>
    public string Id { get; }

    /// <summary>The HTTP address that the node listens on.</summary>
    public Uri Address { get; }

    /// <summary>The address without a trailing slash, as it appears in <c>NODES</c> and in responses.</summary>
    public string Url => Address.GetLeftPart(UriPartial.Authority);

    public int RedisPort { get; }

    /// <summary>The <c>host:port</c> of the Redis listener.</summary>
    public string RedisAddress => $"{Address.Host}:{RedisPort}";

    /// <summary>An HTTP client whose base address is this node.</summary>
    public HttpClient Client { get; }

    /// <summary>Whether the node should respond: the test has started it, and has not stopped or paused it.</summary>
    public bool IsRunning { get; internal set; } = true;

    /// <summary>How clients verify the node; null if it does not use TLS.</summary>
    internal SslClientAuthenticationOptions? Tls { get; }

    /// <summary>Returns the body of a successful <c>GET</c>, and retries until there is one.</summary>
    /// <remarks>A node closes its listeners for a moment when it reopens its store.</remarks>
    public Task<JsonElement> GetJsonAsync(string path) => WaitForJsonAsync(path, $"to answer GET {path}", _ => true);

    /// <summary>Returns the body of <c>GET /replication</c>.</summary>
    public Task<JsonElement> GetStatusAsync() => GetJsonAsync("/replication");

    /// <summary>Polls <c>GET /replication</c> until a condition holds.</summary>
    /// <param name="description">Completes "Timed out waiting for this node …".</param>
    public Task<JsonElement> WaitForStatusAsync(string description, Func<JsonElement, bool> isExpected) =>
        WaitForJsonAsync("/replication", description, isExpected);

    /// <summary>Waits until the node has raised, or cleared, an alarm such as <c>disk_full</c>.</summary>
    public Task WaitForAlarmAsync(string kind, bool isRaised = true) => WaitForStatusAsync(
        $"to {(isRaised ? "raise" : "clear")} the alarm {kind}",
        status => GetAlarms(status).Contains(kind) == isRaised);

    /// <summary>Returns the kinds of the alarms that the node has raised.</summary>
    public async Task<string[]> GetAlarmsAsync() => [.. GetAlarms(await GetStatusAsync())];

    /// <summary>Waits until <c>/health</c> has a status code, and its body contains some text.</summary>
    public Task WaitForHealthAsync(HttpStatusCode status, string text = "") => Eventually.WaitForAsync(
        () => Client.FetchAsync("/health"),
        health => health.Status == status && health.Text.Contains(text, StringComparison.Ordinal),
        health => health.Text,
        $"the health of {Id} to be {(int)status} with '{text}'");

    /// <summary>Waits until a node that has just been started responds.</summary>
    public Task WaitUntilAliveAsync() => WaitForSuccessAsync("/alive", "to respond", _ => true);

    /// <summary>Executes a Redis command on a new connection.</summary>
    /// <param name="timeout">How long to wait for the reply; null for the deadline of every client.</param>
    /// <returns>The reply, or <see cref="RedisClient.Closed"/> if there was none.</returns>
    public async Task<string> ExecuteAsync(string command, TimeSpan? timeout = null)
    {
        try
        {
            using var client = await ConnectRedisAsync();
            return await client.ExecuteAsync(command).WaitAsync(timeout ?? Timeout.InfiniteTimeSpan);
        }
        catch (Exception e) when (e is SocketException or IOException or TimeoutException)
        {
            return RedisClient.Closed;
        }
    }

    public virtual ValueTask DisposeAsync()
    {
        IsRunning = false;
        Client.Dispose();
        GC.SuppressFinalize(this);
        return ValueTask.CompletedTask;
    }

    public override string ToString() => Id;

    internal Task<RedisClient> ConnectRedisAsync() =>
        RedisClient.ConnectAsync(RedisPort, Tls, IPAddress.TryParse(Address.Host, out var host) ? host : null);

    /// <summary>Writes a value over HTTP, and returns the response whether or not the write succeeded.</summary>
    /// <param name="ttlSeconds">The key's TTL; null for none.</param>
    internal async Task<WriteReply> WriteAsync(
        string key, string value, double? ttlSeconds = null, CancellationToken cancellationToken = default)
    {
        object body = ttlSeconds is null ? new { key, value } : new { key, value, ttl_seconds = ttlSeconds };
        using var response = await Client.PostAsJsonAsync("/keys", body, cancellationToken);
        var reply = await response.Content.ReadFromJsonAsync<WriteReply>(Json, cancellationToken);
        return reply! with { Code = response.StatusCode };
    }

    /// <summary>Returns the keys and values that are visible on this node.</summary>
    internal async Task<VisibleState> GetStateAsync() =>
        (await GetJsonAsync("/state")).Deserialize<VisibleState>(Json)!;

    /// <summary>Called before each poll, so that a wait for a node that cannot recover fails at once.</summary>
    protected virtual void AssertCanRespond()
    {
    }

    private static IEnumerable<string> GetAlarms(JsonElement status) =>
        status.HasProperty("alarms") ? status.GetArray("alarms").Select(alarm => alarm.GetString("kind")) : [];

    private async Task<JsonElement> WaitForJsonAsync(
        string path, string description, Func<JsonElement, bool> isExpected) =>
        (await WaitForSuccessAsync(path, description, response => isExpected(response.Json))).Json;

    private async Task<ApiResponse> WaitForSuccessAsync(
        string path, string description, Func<ApiResponse, bool> isExpected)
    {
        var success = await Eventually.WaitForAsync(
            async () =>
            {
                AssertCanRespond();
                var response = await Client.FetchAsync(path).OrNullIfUnansweredAsync();
                Assert.True(
                    response?.Status is null or HttpStatusCode.OK or HttpStatusCode.ServiceUnavailable,
                    $"GET {path} on {Id}: {response}");
                return response;
            },
            response => response?.Status == HttpStatusCode.OK && isExpected(response),
            response => $"{response}",
            $"{Id} {description}");
        return success!;
    }
}
