using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>Calls the nodes' HTTP API on behalf of the health checks and the dashboard commands.</summary>
internal static class ClusterClient
{
    /// <summary>The path at which the primary endpoint reports whether it reaches a leader.</summary>
    public const string PrimaryReadinessPath = "/ready";

    private static readonly TimeSpan StatusTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LeaderPollInterval = TimeSpan.FromMilliseconds(200);

    private static readonly JsonSerializerOptions Json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
    };

    // Trace propagation is off, or the dashboard would list a trace for every health check.
    private static readonly HttpClient Http =
        new(new SocketsHttpHandler { ActivityHeadersPropagator = null, UseProxy = false })
        {
            Timeout = TimeSpan.FromSeconds(30),
        };

    /// <summary>Gets the status of all nodes concurrently.</summary>
    public static async Task<ClusterStatus> GetStatusAsync(KvStoreResource cluster, CancellationToken cancellationToken)
    {
        var statuses = await Task.WhenAll(cluster.Nodes.Select(node => GetStatusAsync(node, cancellationToken)));
        return new ClusterStatus(cluster.Nodes.Count, [.. statuses.OfType<NodeStatus>()]);
    }

    /// <summary>Gets the status of one node, or null if the node is unreachable.</summary>
    public static async Task<NodeStatus?> GetStatusAsync(KvStoreNodeResource node, CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(StatusTimeout);
        try
        {
            var address = await node.HttpEndpoint.GetValueAsync(timeout.Token); // Waits until the port is allocated.
            return await Http.GetFromJsonAsync<NodeStatus>($"{address}/replication", Json, timeout.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return null;
        }
        catch (Exception e) when (IsConnectionFailure(e))
        {
            return null;
        }
    }

    /// <summary>Sends a request to the leader. If there is none, first waits up to 10 s for an election.</summary>
    /// <returns>The response body.</returns>
    /// <exception cref="DistributedApplicationException">There is no leader, or the request failed.</exception>
    public static async Task<JsonElement> SendToLeaderAsync(
        KvStoreResource cluster, HttpMethod method, string path, object? body, CancellationToken cancellationToken)
    {
        var stopwatch = Stopwatch.StartNew();
        var status = await GetStatusAsync(cluster, cancellationToken);
        while (status.Leader is null && stopwatch.Elapsed < LeaderTimeout)
        {
            await Task.Delay(LeaderPollInterval, cancellationToken);
            status = await GetStatusAsync(cluster, cancellationToken);
        }

        var leader = cluster.Nodes.SingleOrDefault(node => node.Id == status.Leader?.Id)
            ?? throw new DistributedApplicationException($"{status}.");
        return await SendAsync(leader, method, path, body, cancellationToken);
    }

    /// <summary>Sends a request to one node, authenticated with the cluster secret.</summary>
    /// <returns>The response body.</returns>
    /// <exception cref="DistributedApplicationException">The node is unreachable, or returned an error.</exception>
    public static Task<JsonElement> SendAsync(
        KvStoreNodeResource node, HttpMethod method, string path, object? body, CancellationToken cancellationToken) =>
        SendAsync(node.Cluster, node.HttpEndpoint, method, path, body, cancellationToken);

    /// <summary>Sends a request to the primary endpoint, authenticated with the cluster secret.</summary>
    /// <returns>The response body.</returns>
    /// <exception cref="DistributedApplicationException">The endpoint is unreachable, or returned an error.</exception>
    public static Task<JsonElement> SendToPrimaryAsync(
        KvStoreResource cluster, HttpMethod method, string path, object? body, CancellationToken cancellationToken) =>
        SendAsync(cluster, cluster.HttpEndpoint, method, path, body, cancellationToken);

    private static async Task<JsonElement> SendAsync(
        KvStoreResource cluster,
        EndpointReference endpoint,
        HttpMethod method,
        string path,
        object? body,
        CancellationToken cancellationToken)
    {
        var secret = await cluster.SecretParameter.GetValueAsync(cancellationToken);
        var address = await endpoint.GetValueAsync(cancellationToken); // Waits until the port is allocated.
        using var request = new HttpRequestMessage(method, $"{address}{path}")
        {
            Content = JsonContent.Create(body),
            Headers = { Authorization = new AuthenticationHeaderValue("Bearer", secret) },
        };

        // An unsampled parent keeps the node from tracing the request.
        request.Headers.Add("traceparent", $"00-{ActivityTraceId.CreateRandom()}-{ActivitySpanId.CreateRandom()}-00");
        try
        {
            using var response = await Http.SendAsync(request, cancellationToken);
            var json = await response.Content.ReadFromJsonAsync<JsonElement>(cancellationToken);
            return response.IsSuccessStatusCode
                ? json
                : throw new DistributedApplicationException(json.GetProperty("detail").GetString()!);
        }
        catch (Exception e) when (IsConnectionFailure(e))
        {
            throw new DistributedApplicationException($"{endpoint.Resource.Name} is unreachable: {e.Message}", e);
        }
    }

    // HttpClient throws a bare SocketException if a connection is reset just after it was accepted.
    private static bool IsConnectionFailure(Exception e) => e is HttpRequestException or SocketException;
}
