using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using KvStore.ServiceDefaults.Cluster;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>Nodes that answer what a test says, for what real ones do only when they are broken.</summary>
internal sealed class StubNodes : HttpMessageHandler, IHttpClientFactory
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };

    private readonly Func<string, string, object?> _answer;

    /// <param name="answer">
    /// Gets a node's name, and method and path. What it gives is answered with 200; for null nobody answers.
    /// </param>
    public StubNodes(Func<string, string, object?> answer)
    {
        _answer = answer;
        Client = new(this);
    }

    public NodeClient Client { get; }

    /// <summary>Three nodes, of which <c>leader</c> leads.</summary>
    public ClusterView View { get; } = new([.. new[] { "leader", "follower1", "follower2" }.Select((name, index) =>
        new NodeView(index, name, new($"http://{name}"), Says(index == 0 ? "leader" : "follower", "leader", 1, 0)))]);

    /// <summary>The trace context of each call, by method and path.</summary>
    public ConcurrentDictionary<string, string> TraceParents { get; } = [];

    /// <summary>What a node answers to <c>GET /replication</c>, as far as tests look at it.</summary>
    public static ReplicationInfo Says(string role, string? leader, long term, long lastIndex) => new(
        role,
        "",
        leader,
        LeaderSince: null,
        term,
        ClusterId: null,
        StoreId: "",
        lastIndex,
        CommitIndex: 0,
        AppliedIndex: 0,
        FirstIndex: 1,
        WriteQuorum: 1,
        PreferredLeader: "a",
        Problem: null,
        Followers: null,
        Nodes: null);

    public HttpClient CreateClient(string name) => new(this, disposeHandler: false);

    protected override Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var call = $"{request.Method} {request.RequestUri!.PathAndQuery}";
        TraceParents[call] = request.Headers.GetValues("traceparent").Single();
        var body = _answer(request.RequestUri.Host, call)
            ?? throw new HttpRequestException(HttpRequestError.ConnectionError);
        var content = JsonContent.Create(body, body.GetType(), options: Json);
        return Task.FromResult(new HttpResponseMessage(HttpStatusCode.OK) { Content = content });
    }
}
