using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json;
using KvStore.Client.Api;

namespace KvStore.Web.Cluster;

/// <summary>
/// A client for the nodes' HTTP API. Every request has a timeout, because a hung node still accepts connections. Every
/// method throws <see cref="NodeException"/> if the node does not respond or returns an error.
/// </summary>
internal sealed class NodeClient(IHttpClientFactory clientFactory)
{
    /// <summary>The name of the HTTP client that is configured with the cluster secret.</summary>
    public const string HttpClientName = "nodes";

    private static readonly JsonSerializerOptions Json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
    };

    private static readonly TimeSpan StatusTimeout = TimeSpan.FromSeconds(2);

    // For requests that wait for a quorum or scan the store. It exceeds any write timeout used interactively.
    private static readonly TimeSpan OperationTimeout = TimeSpan.FromSeconds(60);

    /// <summary>Creates a W3C <c>traceparent</c> header value that starts a new trace.</summary>
    /// <param name="isSampled">False to keep the node from tracing the request, as for polls.</param>
    public static string CreateTraceParent(bool isSampled) =>
        $"00-{ActivityTraceId.CreateRandom()}-{ActivitySpanId.CreateRandom()}-{(isSampled ? "01" : "00")}";

    /// <summary>Gets a status resource that the node can return without waiting.</summary>
    public Task<T> GetAsync<T>(Uri node, string path, CancellationToken cancellationToken) =>
        SendAsync<T>(CreateRequest(HttpMethod.Get, node, path), StatusTimeout, cancellationToken);

    /// <summary>Gets <c>/replication</c>.</summary>
    /// <param name="isLoadBalancer">True to close the connection, so that the next poll can reach another node.</param>
    public Task<ReplicationInfo> GetStatusAsync(Uri node, bool isLoadBalancer, CancellationToken cancellationToken)
    {
        var request = CreateRequest(HttpMethod.Get, node, "/replication");
        request.Headers.ConnectionClose = isLoadBalancer;
        return SendAsync<ReplicationInfo>(request, StatusTimeout, cancellationToken);
    }

    /// <summary>Gets a digest of a node's data. The node has to scan its whole store to compute it.</summary>
    public Task<DigestInfo> GetDigestAsync(Uri node, CancellationToken cancellationToken)
    {
        var request = CreateRequest(HttpMethod.Get, node, "/replication/digest");
        return SendAsync<DigestInfo>(request, OperationTimeout, cancellationToken);
    }

    /// <summary>Reads a key from one node.</summary>
    /// <param name="query">Selects the consistency: empty (local), <c>?after=TOKEN</c> or <c>?latest=true</c>.</param>
    /// <returns>Null if the key does not exist on that node.</returns>
    public async Task<KeyInfo?> ReadKeyAsync(Uri node, string key, string query, CancellationToken cancellationToken)
    {
        var request = CreateRequest(HttpMethod.Get, node, $"/keys/{Uri.EscapeDataString(key)}{query}");
        try
        {
            var result = await SendAsync<KeyInfo>(request, OperationTimeout, cancellationToken);
            return result.Key == key
                ? result
                : throw new NodeException("This page cannot read the keys '.' and '..', which URL paths cannot hold.");
        }
        catch (NodeException e) when (e.StatusCode == HttpStatusCode.NotFound)
        {
            return null;
        }
    }

    /// <summary>Writes a key and waits for the write quorum.</summary>
    /// <param name="traceParent">A value returned by <see cref="CreateTraceParent"/>.</param>
    public Task<WriteResponse> WriteAsync(
        Uri leader, string key, string value, string traceParent, CancellationToken cancellationToken)
    {
        var request = CreateRequest(HttpMethod.Post, leader, "/keys", new { key, value }, traceParent);
        return SendAsync<WriteResponse>(request, OperationTimeout, cancellationToken);
    }

    /// <summary>Posts to an admin or configuration endpoint. A configuration change waits like a write.</summary>
    public Task PostAdminAsync(Uri node, string path, object? body, CancellationToken cancellationToken) =>
        SendAsync<JsonElement>(CreateRequest(HttpMethod.Post, node, path, body), OperationTimeout, cancellationToken);

    private static HttpRequestMessage CreateRequest(
        HttpMethod method, Uri node, string path, object? body = null, string? traceParent = null)
    {
        var request = new HttpRequestMessage(method, new Uri(node, path))
        {
            Content = body is null ? null : JsonContent.Create(body, options: Json),
        };
        request.Headers.Add("traceparent", traceParent ?? CreateTraceParent(isSampled: false));
        return request;
    }

    private static string DescribeFailure(HttpRequestException exception) => exception switch
    {
        { HttpRequestError: HttpRequestError.ConnectionError } => "Cannot connect to the node.",
        { InnerException: AuthenticationException tlsFailure } => tlsFailure.Message,
        _ => exception.Message,
    };

    // Disposes the request.
    private async Task<T> SendAsync<T>(
        HttpRequestMessage request, TimeSpan timeout, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        try
        {
            using var client = clientFactory.CreateClient(HttpClientName);
            using var response = await client.SendAsync(request, deadline.Token);
            if (response.IsSuccessStatusCode)
            {
                return (await response.Content.ReadFromJsonAsync<T>(Json, deadline.Token))!;
            }

            var error = (await response.Content.ReadFromJsonAsync<ErrorResponse>(Json, deadline.Token))!;
            var message = response.StatusCode == HttpStatusCode.Unauthorized
                ? "The node rejected the cluster secret. "
                    + "Start this page with the nodes' CLUSTER_SECRET or CLUSTER_SECRET_FILE or, if they have "
                    + "neither, their REDIS_PASSWORD."
                : error.Detail ?? $"The node returned {response.StatusCode}.";
            throw new NodeException(message, response.StatusCode);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new NodeException($"No response within {timeout.TotalSeconds:0} s.");
        }
        catch (HttpRequestException e)
        {
            throw new NodeException(DescribeFailure(e));
        }
        catch (SocketException)
        {
            // HttpClient does not wrap the exception if the node is killed just after accepting the connection.
            throw new NodeException("The node closed the connection.");
        }
        catch (JsonException e)
        {
            throw new NodeException($"The node's response is not valid: {e.Message}");
        }
        finally
        {
            request.Dispose();
        }
    }

    private sealed record ErrorResponse(string? Detail);
}
