using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>What a node says of itself and of the cluster, by <c>GET /replication</c>.</summary>
internal sealed record NodeReport(string Role, string Id, string? Leader, long Term, string? Problem);

/// <summary>A cluster at one moment, as those of its nodes describe it that answer.</summary>
internal sealed record ClusterStatus(KvStoreResource Cluster, IReadOnlyList<NodeReport> Reports)
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
    private static readonly TimeSpan ReportLimit = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LeaderPatience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LeaderPause = TimeSpan.FromMilliseconds(200);

    // Without a propagator no call has a trace: the dashboard would show one for each check of the health.
    private static readonly HttpClient Http = new(
        new SocketsHttpHandler { ActivityHeadersPropagator = null, UseProxy = false })
    {
        Timeout = TimeSpan.FromSeconds(30),
    };

    /// <summary>
    /// The leader; null while there is none. One that was cut off may still believe that it leads, in an older term.
    /// </summary>
    public NodeReport? Leader => Reports.Where(node => node.Role == "leader").MaxBy(node => node.Term);

    /// <summary>The cluster in a few words: "follower2 leads in term 3; 5 of 6 nodes answer".</summary>
    public override string ToString() =>
        $"{(Leader is { } leader ? $"{leader.Id} leads in term {leader.Term}" : "nobody leads")}; "
        + $"{Reports.Count} of {Cluster.Nodes.Count} nodes answer";

    /// <summary>Asks all nodes at once.</summary>
    public static async Task<ClusterStatus> ReadAsync(KvStoreResource cluster, CancellationToken cancellationToken)
    {
        var reports = await Task.WhenAll(cluster.Nodes.Select(node => ReadAsync(node, cancellationToken)));
        return new(cluster, [.. reports.OfType<NodeReport>()]);
    }

    /// <summary>Asks one node; null when it does not answer.</summary>
    public static async Task<NodeReport?> ReadAsync(KvStoreNodeResource node, CancellationToken cancellationToken)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(ReportLimit);
        try
        {
            var address = await node.HttpEndpoint.GetValueAsync(limit.Token); // A port may not be there yet.
            return await Http.GetFromJsonAsync<NodeReport>($"{address}/replication", Json, limit.Token);
        }
        catch (Exception e)
            when (IsNoAnswer(e) || (e is OperationCanceledException && !cancellationToken.IsCancellationRequested))
        {
            return null;
        }
    }

    /// <summary>Sends a request to the leader, and waits for one for as long as an election takes.</summary>
    /// <exception cref="DistributedApplicationException">
    /// There is none, or it refuses; the message says why.
    /// </exception>
    public static async Task<JsonElement> AskLeaderAsync(
        KvStoreResource cluster, HttpMethod method, string path, object? body, CancellationToken cancellationToken)
    {
        var time = Stopwatch.StartNew();
        var view = await ReadAsync(cluster, cancellationToken);
        while (view.Leader is null && time.Elapsed < LeaderPatience)
        {
            await Task.Delay(LeaderPause, cancellationToken);
            view = await ReadAsync(cluster, cancellationToken);
        }

        var leader = cluster.Nodes.SingleOrDefault(node => node.Id == view.Leader?.Id)
            ?? throw new DistributedApplicationException($"Now {view}.");
        return await AskAsync(leader, method, path, body, cancellationToken);
    }

    /// <summary>Sends a request to one node, with the cluster's secret.</summary>
    /// <inheritdoc cref="AskLeaderAsync"/>
    public static async Task<JsonElement> AskAsync(
        KvStoreNodeResource node, HttpMethod method, string path, object? body, CancellationToken cancellationToken)
    {
        var secret = await node.Cluster.SecretParameter.GetValueAsync(cancellationToken);
        using var request = new HttpRequestMessage(method, $"{node.HttpEndpoint.Url}{path}")
        {
            Content = JsonContent.Create(body),
            Headers = { Authorization = new AuthenticationHeaderValue("Bearer", secret) },
        };
        // Not to be traced.
        request.Headers.Add("traceparent", $"00-{ActivityTraceId.CreateRandom()}-{ActivitySpanId.CreateRandom()}-00");
        try
        {
            using var answer = await Http.SendAsync(request, cancellationToken);
            var said = await answer.Content.ReadFromJsonAsync<JsonElement>(cancellationToken);
            return answer.IsSuccessStatusCode
                ? said
                : throw new DistributedApplicationException(said.GetProperty("detail").GetString()!);
        }
        catch (Exception e) when (IsNoAnswer(e))
        {
            throw new DistributedApplicationException($"{node.Name} does not answer: {e.Message}", e);
        }
    }

    // HttpClient throws the second for a connection that is reset as soon as it is made, such as by a node that is
    // killed then.
    private static bool IsNoAnswer(Exception e) => e is HttpRequestException or SocketException;
}
