using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;
using KvStore.Client;

namespace KvStore.Tests.Web;

/// <summary>Nodes with scripted HTTP responses, for behavior that is hard to provoke in real nodes.</summary>
internal sealed class StubNodes : HttpMessageHandler
{
    private static readonly JsonSerializerOptions Json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
    };

    private readonly Func<string, string, object?> _respond;

    /// <summary>Creates the nodes.</summary>
    /// <param name="respond">
    /// Receives the node's name and a request such as <c>GET /keys/k</c>. Returns the body of a 200 response, or null
    /// to refuse the connection. For a task of a string, the node responds with that text when the task completes.
    /// </param>
    public StubNodes(Func<string, string, object?> respond)
    {
        _respond = respond;
        Client = new NodeClient(new HttpMessageInvoker(this)) { SuppressesTracing = true };
    }

    /// <summary>A view of a leader and two followers.</summary>
    public static ClusterStatus View { get; } = new(
        [CreateHealthyNode("leader", "leader"), CreateHealthyNode("follower1"), CreateHealthyNode("follower2")]);

    /// <summary>The response of a node that accepts the request and never answers.</summary>
    public static Task<string> NoAnswer => new TaskCompletionSource<string>().Task;

    /// <summary>A client whose requests go to these nodes.</summary>
    public NodeClient Client { get; }

    /// <summary>The latest <c>traceparent</c> header of each request, keyed by method and path.</summary>
    public ConcurrentDictionary<string, string> TraceParents { get; } = [];

    /// <summary>Creates a response to <c>GET /replication</c> in which node "a" is the preferred leader.</summary>
    public static ReplicationInfo CreateStatus(string role, string? leader, long term, long lastIndex) => new(
        role,
        Id: "",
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
        Nodes: null,
        Alarms: [],
        new DiskInfo(UsedBytes: 0, AvailableBytes: 0),
        Backup: null,
        Members: []);

    /// <summary>Creates a voter that has reported a status, or is unreachable if that is null.</summary>
    public static PolledNode CreateNode(string id, ReplicationInfo? status) => new(
        new MemberInfo(id, $"http://{id}", MemberInfo.Voter),
        new Uri($"http://{id}"),
        status is null ? null : status with { Id = id });

    protected override async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var requestLine = $"{request.Method} {request.RequestUri!.PathAndQuery}";
        TraceParents[requestLine] = request.Headers.GetValues("traceparent").Single();
        var body = _respond(request.RequestUri.Host, requestLine)
            ?? throw new HttpRequestException(null, new SocketException((int)SocketError.ConnectionRefused));
        HttpContent content = body is Task<string> text
            ? new StringContent(await text.WaitAsync(cancellationToken))
            : JsonContent.Create(body, body.GetType(), options: Json);
        return new HttpResponseMessage(HttpStatusCode.OK) { Content = content };
    }

    private static PolledNode CreateHealthyNode(string name, string role = "follower") =>
        CreateNode(name, CreateStatus(role, "leader", term: 1, lastIndex: 0));
}
