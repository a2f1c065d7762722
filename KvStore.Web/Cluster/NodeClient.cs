using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json;

namespace KvStore.Web.Cluster;

/// <summary>
/// Talks to the nodes' HTTP interface. Every call has a time limit, since a node that hangs does not refuse.
/// </summary>
internal sealed class NodeClient(IHttpClientFactory clients)
{
    /// <summary>The name of the HTTP client, which brings the cluster's secret.</summary>
    public const string HttpClientName = "nodes";

    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(2);
    // Longer than a write timeout that anybody would watch.
    private static readonly TimeSpan WaitingLimit = TimeSpan.FromSeconds(60);

    /// <summary>Asks a node.</summary>
    /// <exception cref="NodeException">No answer, or one that says no.</exception>
    public Task<T> GetAsync<T>(Uri node, string path, CancellationToken cancellationToken) =>
        SendAsync<T>(HttpMethod.Get, new(node, path), null, Limit, TraceParent(isSampled: false), cancellationToken);

    /// <summary>A digest of all that a node holds, which it has to read for that.</summary>
    /// <inheritdoc cref="GetAsync"/>
    public Task<DigestInfo> DigestAsync(Uri node, CancellationToken cancellationToken) => SendAsync<DigestInfo>(
        HttpMethod.Get,
        new(node, "/replication/digest"),
        null,
        WaitingLimit,
        TraceParent(isSampled: false),
        cancellationToken);

    /// <summary>What a node shows of a key; null when it shows nothing.</summary>
    /// <param name="query">Which read: empty for a local one, or <c>?after=TOKEN</c>, or <c>?latest=true</c>.</param>
    /// <exception cref="NodeException">No answer, or one that says no.</exception>
    public async Task<KeyInfo?> ReadKeyAsync(Uri node, string key, string query, CancellationToken cancellationToken)
    {
        var url = new Uri(node, $"/keys/{Uri.EscapeDataString(key)}{query}");
        try
        {
            var read = await SendAsync<KeyInfo>(
                HttpMethod.Get, url, null, WaitingLimit, TraceParent(isSampled: false), cancellationToken);
            return read.Key == key
                ? read
                : throw new NodeException("This page cannot ask for a key that is only dots: a path loses them.");
        }
        catch (NodeException e) when (e.Status == HttpStatusCode.NotFound)
        {
            return null;
        }
    }

    /// <summary>Writes a key.</summary>
    /// <exception cref="NodeException">It had no success.</exception>
    public Task<WriteResponse> WriteAsync(
        Uri leader, string key, string value, string traceParent, CancellationToken cancellationToken) =>
        SendAsync<WriteResponse>(
            HttpMethod.Post, new(leader, "/keys"), new { key, value }, WaitingLimit, traceParent, cancellationToken);

    /// <summary>
    /// Changes a setting, or does something to a node, as the person who runs the cluster. A setting waits as a write
    /// does.
    /// </summary>
    /// <exception cref="NodeException">The node does not answer, or says no.</exception>
    public Task AdministerAsync(Uri node, string path, object? body, CancellationToken cancellationToken) =>
        SendAsync<JsonElement>(
            HttpMethod.Post, new(node, path), body, WaitingLimit, TraceParent(isSampled: false), cancellationToken);

    /// <summary>
    /// A W3C trace context of its own. What is polled must not fill the traces, and says so by not being sampled.
    /// </summary>
    public static string TraceParent(bool isSampled) =>
        $"00-{ActivityTraceId.CreateRandom()}-{ActivitySpanId.CreateRandom()}-{(isSampled ? "01" : "00")}";

    private async Task<T> SendAsync<T>(
        HttpMethod method,
        Uri url,
        object? body,
        TimeSpan limit,
        string traceParent,
        CancellationToken cancellationToken)
    {
        using var request = new HttpRequestMessage(method, url)
        {
            Content = body is null ? null : JsonContent.Create(body, options: Json)
        };
        request.Headers.Add("traceparent", traceParent);
        using var time = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        time.CancelAfter(limit);
        try
        {
            using var client = clients.CreateClient(HttpClientName);
            using var response = await client.SendAsync(request, time.Token);
            if (response.IsSuccessStatusCode)
            {
                return (await response.Content.ReadFromJsonAsync<T>(Json, time.Token))!;
            }

            var problem = (await response.Content.ReadFromJsonAsync<WriteResponse>(Json, time.Token))!;
            throw new NodeException(response.StatusCode == HttpStatusCode.Unauthorized
                ? "The nodes have another cluster secret. Start this page with their CLUSTER_SECRET or CLUSTER_SECRET_FILE."
                : problem.Detail ?? $"It answered {response.StatusCode}.", response.StatusCode);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new NodeException($"No answer within {limit.TotalSeconds:0} s.");
        }
        catch (HttpRequestException e)
        {
            throw new NodeException(
                e.HttpRequestError == HttpRequestError.ConnectionError ? "Nobody listens at its address."
                    : e.InnerException is AuthenticationException fault ? fault.Message
                    : e.Message);
        }
        catch (SocketException)
        {
            // HttpClient does not wrap this one: the node was killed just as it took the connection.
            throw new NodeException("It has ended the connection.");
        }
        catch (JsonException e)
        {
            throw new NodeException($"Its answer cannot be read: {e.Message}");
        }
    }
}

/// <summary>A node did not answer, or said no; the message is a sentence for a person.</summary>
internal sealed class NodeException(string message, HttpStatusCode? status = null) : Exception(message)
{
    /// <summary>What the node answered with; null when it did not.</summary>
    public HttpStatusCode? Status { get; } = status;
}

/// <summary><c>GET /keys/{key}</c>.</summary>
/// <param name="Value">Null when it is not text.</param>
public sealed record KeyInfo(string Key, string? Value, long Version);

/// <summary><c>POST /keys</c>, or any answer that says no: then there is a <see cref="Detail"/>.</summary>
/// <param name="Token">What a session's next read brings, so that it sees this write.</param>
public sealed record WriteResponse(long? Version, long? Term, string? Token, string? Detail);
