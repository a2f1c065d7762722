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

    /// <summary>The path that takes a snapshot. Its requests have no time limit, as the data can be large.</summary>
    public const string BackupPath = "/admin/backup";

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);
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
            Timeout = Timeout.InfiniteTimeSpan,
        };

    /// <summary>Gets the status of the AppHost's nodes, and of the members that were started in another way.</summary>
    public static async Task<ClusterStatus> GetStatusAsync(KvStoreResource cluster, CancellationToken cancellationToken)
    {
        var ownNodes = await Task.WhenAll(cluster.AllNodes.Select(node => GetStatusAsync(node, cancellationToken)));
        var knownMembers = cluster.Status.Members;
        var otherNodes = await Task.WhenAll(ClusterStatus.Create(ownNodes, knownMembers).Members
            .UnionBy(knownMembers, member => member.Id)
            .Where(member => member.Url is not null && cluster.AllNodes.All(node => node.Id != member.Id))
            .Select(member => GetStatusAsync(ReferenceExpression.Create($"{member.Url}"), cancellationToken)));
        return ClusterStatus.Create([.. ownNodes, .. otherNodes], knownMembers);
    }

    /// <summary>Gets the status of one node, or null if the node is unreachable.</summary>
    public static Task<NodeStatus?> GetStatusAsync(KvStoreNodeResource node, CancellationToken cancellationToken) =>
        GetStatusAsync(node.HttpEndpoint, cancellationToken);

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

        var leader = status.Leader ?? throw new DistributedApplicationException($"{status}.");
        return await SendAsync(cluster, leader.Id, leader.Address, method, path, body, cancellationToken);
    }

    /// <summary>Adds one of the AppHost's nodes as a learner, which becomes a voter once it has caught up.</summary>
    /// <inheritdoc cref="SendToLeaderAsync"/>
    public static Task<JsonElement> AddMemberAsync(KvStoreNodeResource node, CancellationToken cancellationToken)
    {
        var body = new { id = node.Id, url = KvStoreNodeResource.GetPeerUrl(node.Id) };
        return SendToLeaderAsync(node.Cluster, HttpMethod.Post, "/admin/members", body, cancellationToken);
    }

    /// <summary>Removes a member, and waits until the removal is committed.</summary>
    /// <inheritdoc cref="SendToLeaderAsync"/>
    public static Task<JsonElement> RemoveMemberAsync(
        KvStoreResource cluster, string id, CancellationToken cancellationToken) =>
        SendToLeaderAsync(
            cluster, HttpMethod.Delete, $"/admin/members/{Uri.EscapeDataString(id)}", body: null, cancellationToken);

    /// <summary>Sends a request to one node, authenticated with the cluster secret.</summary>
    /// <returns>The response body.</returns>
    /// <exception cref="DistributedApplicationException">The node is unreachable, or returned an error.</exception>
    public static Task<JsonElement> SendAsync(
        KvStoreNodeResource node, HttpMethod method, string path, object? body, CancellationToken cancellationToken) =>
        SendAsync(node.Cluster, node.Name, node.HttpEndpoint, method, path, body, cancellationToken);

    /// <summary>Sends a request to the primary endpoint, authenticated with the cluster secret.</summary>
    /// <returns>The response body.</returns>
    /// <exception cref="DistributedApplicationException">The endpoint is unreachable, or returned an error.</exception>
    public static Task<JsonElement> SendToPrimaryAsync(
        KvStoreResource cluster, HttpMethod method, string path, object? body, CancellationToken cancellationToken) =>
        SendAsync(cluster, cluster.Primary.Name, cluster.HttpEndpoint, method, path, body, cancellationToken);

    private static async Task<NodeStatus?> GetStatusAsync(IValueProvider address, CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(StatusTimeout);
        try
        {
            var url = await GetUrlAsync(address, "/replication", timeout.Token);
            var status = await Http.GetFromJsonAsync<NodeStatus>(url, Json, timeout.Token);
            return status is { Id: not null } ? status with { Address = address } : null;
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

    private static async Task<JsonElement> SendAsync(
        KvStoreResource cluster,
        string name,
        IValueProvider address,
        HttpMethod method,
        string path,
        object? body,
        CancellationToken cancellationToken)
    {
        var secret = await cluster.SecretParameter.GetValueAsync(cancellationToken);
        using var request = new HttpRequestMessage(method, await GetUrlAsync(address, path, cancellationToken))
        {
            Content = JsonContent.Create(body),
            Headers = { Authorization = new AuthenticationHeaderValue("Bearer", secret) },
        };

        // An unsampled parent keeps the node from tracing the request.
        request.Headers.Add("traceparent", $"00-{ActivityTraceId.CreateRandom()}-{ActivitySpanId.CreateRandom()}-00");
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(path == BackupPath ? Timeout.InfiniteTimeSpan : RequestTimeout);
        try
        {
            using var response = await Http.SendAsync(request, timeout.Token);
            var json = await response.Content.ReadFromJsonAsync<JsonElement>(timeout.Token);
            return response.IsSuccessStatusCode
                ? json
                : throw new DistributedApplicationException(json.GetProperty("detail").GetString()!);
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new DistributedApplicationException($"{name} did not answer in {RequestTimeout.TotalSeconds} s.", e);
        }
        catch (Exception e) when (IsConnectionFailure(e))
        {
            throw new DistributedApplicationException($"{name} is unreachable: {e.Message}", e);
        }
    }

    // Waits until the port is allocated.
    private static async Task<string> GetUrlAsync(
        IValueProvider address, string path, CancellationToken cancellationToken) =>
        $"{(await address.GetValueAsync(cancellationToken))?.TrimEnd('/')}{path}";

    // HttpClient throws a bare SocketException if a connection is reset just after it was accepted. A response
    // that is not JSON comes from another program, which has taken the port of a stopped node.
    private static bool IsConnectionFailure(Exception e) =>
        e is HttpRequestException or SocketException or IOException or JsonException;
}
