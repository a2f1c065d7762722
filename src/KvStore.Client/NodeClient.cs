using System.Net;
using System.Net.Http.Headers;
using System.Net.Mime;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json;

namespace KvStore.Client;

/// <summary>
/// The client of the nodes' HTTP API. Each method sends one request to the node at the given address, and throws
/// <see cref="NodeException"/> unless it succeeds. This class is thread-safe.
/// </summary>
/// <param name="http">
/// Sends the requests; see <see cref="CreateHandler"/> and <see cref="Retries"/>. The caller disposes it.
/// </param>
public sealed class NodeClient(HttpMessageInvoker http)
{
    private const int DownloadPieceBytes = 16 << 10;
    private const int MaxPreallocatedBytes = 128 << 20;

    // Well above the leader's own limits: the write timeout for the configuration entry, plus 15 s for the transfer.
    private static readonly TimeSpan TransferTimeout = TimeSpan.FromMinutes(1);

    /// <summary>The credentials of every request that needs any; null for a cluster without them.</summary>
    public AuthenticationHeaderValue? Credentials { get; init; }

    /// <summary>Decides where the <see cref="Credentials"/> may be sent.</summary>
    public PlainTextGuard Guard { get; init; } = new();

    /// <summary>Tells the operator how to correct the credentials. If null, a 401 has the node's own message.</summary>
    public string? CredentialsHint { get; init; }

    /// <summary>The limit for a status that a node has at hand. A node that hangs still accepts connections.</summary>
    public TimeSpan StatusTimeout { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>The limit for requests that wait for a quorum or scan the store.</summary>
    public TimeSpan OperationTimeout { get; init; } = TimeSpan.FromMinutes(1);

    /// <summary>Whether to ask the nodes not to trace the requests, as a program that polls should.</summary>
    public bool SuppressesTracing { get; init; }

    /// <summary>Creates a handler for requests to nodes.</summary>
    /// <param name="certificates">The TLS configuration, or null to use the system's trust store.</param>
    public static SocketsHttpHandler CreateHandler(Certificates? certificates) => new()
    {
        // Node addresses are internal. An HTTP proxy usually cannot reach them, and must not see the cluster secret.
        UseProxy = false,
        UseCookies = false,

        // A redirect points to the leader's public URL, which may not be reachable from this process.
        AllowAutoRedirect = false,
        ActivityHeadersPropagator = null,
        MeterFactory = NoMeters.Instance,
        ConnectCallback = certificates is null ? null : certificates.ConnectAsync,
    };

    /// <summary>Returns whether an HTTP client's exception means that a node could not be reached.</summary>
    /// <remarks>A connection that is reset just after it was accepted throws a bare socket exception.</remarks>
    public static bool IsNetworkFailure(Exception exception) =>
        exception is HttpRequestException or IOException or SocketException or AuthenticationException;

    /// <summary>Gets a node's role and log position.</summary>
    /// <param name="node">The node's address.</param>
    /// <param name="isLoadBalancer">True to close the connection, so that the next poll can reach another node.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public Task<NodeInfo> GetInfoAsync(Uri node, bool isLoadBalancer, CancellationToken cancellationToken) =>
        WatchInfoAsync(node, isLoadBalancer, knownVersion: null, cancellationToken);

    /// <summary>
    /// Gets a node's role and log position once they are news, or else after <see cref="NodeInfo.MaxHoldTime"/>.
    /// </summary>
    /// <param name="node">The node's address.</param>
    /// <param name="isLoadBalancer">True to close the connection, so that the next poll can reach another node.</param>
    /// <param name="knownVersion">The <see cref="NodeInfo.Version"/> of the last response; null not to wait.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public Task<NodeInfo> WatchInfoAsync(
        Uri node, bool isLoadBalancer, string? knownVersion, CancellationToken cancellationToken)
    {
        var request = CreatePoll(node, "/", isLoadBalancer);
        var timeout = StatusTimeout;
        if (knownVersion is not null)
        {
            request.Headers.Add(NodeInfo.VersionHeaderName, knownVersion);
            timeout += NodeInfo.MaxHoldTime;
        }

        return SendAsync(request, timeout, ReadAsync, cancellationToken);

        static async Task<NodeInfo?> ReadAsync(HttpResponseMessage response, CancellationToken token)
        {
            var info = await ClientJson.ReadAsync<NodeInfo>(response, token);
            var headers = response.Headers.NonValidated;
            info?.Version = headers.TryGetValues(NodeInfo.VersionHeaderName, out var version) ? $"{version}" : null;
            info?.IsUnplannedLeader = headers.Contains(NodeInfo.UnplannedHeaderName);
            info?.LacksPassword = headers.Contains(NodeInfo.NoPasswordHeaderName);
            var readers = headers.TryGetValues(NodeInfo.ReadersHeaderName, out var listed) ? $"{listed}" : null;
            info?.ReadableFollowers =
                readers is ['[', .. var ids, ']'] ? ids.Split(',', StringSplitOptions.RemoveEmptyEntries) : null;
            info?.RedisListener = RedisListenerInfo.Parse(response.Headers);
            info?.WriteTimeout = headers.TryGetValues(NodeInfo.WriteTimeoutHeaderName, out var ms)
                && uint.TryParse(ms.ToString(), CultureInfo.InvariantCulture, out var timeoutMs)
                    ? TimeSpan.FromMilliseconds(timeoutMs)
                    : null;
            return info is { Id: not null, Role: not null, Members: not null } ? info : null;
        }
    }

    /// <summary>Gets a node's Raft state, its alarms and its view of its peers.</summary>
    /// <param name="node">The node's address.</param>
    /// <param name="isLoadBalancer">True to close the connection, so that the next poll can reach another node.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public Task<ReplicationInfo> GetReplicationAsync(Uri node, bool isLoadBalancer, CancellationToken cancellationToken)
    {
        return SendAsync(CreatePoll(node, "/replication", isLoadBalancer), StatusTimeout, ReadAsync, cancellationToken);

        static async Task<ReplicationInfo?> ReadAsync(HttpResponseMessage response, CancellationToken token)
        {
            var info = await ClientJson.ReadAsync<ReplicationInfo>(response, token);
            return info is { Id: not null, Role: not null, Members: not null } ? info : null;
        }
    }

    /// <summary>Succeeds if the primary endpoint reaches a leader.</summary>
    public Task CheckPrimaryAsync(Uri primary, CancellationToken cancellationToken) => SendAsync(
        CreatePoll(primary, "/ready", isLoadBalancer: false),
        OperationTimeout,
        (_, _) => Task.FromResult<Uri?>(primary),
        cancellationToken);

    /// <summary>Gets a digest of a node's data. The node scans its whole store to compute it.</summary>
    public Task<DigestInfo> GetDigestAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<DigestInfo>(Get(node, "/replication/digest"), OperationTimeout, cancellationToken);

    /// <summary>Gets the statistics of the writes that a node has handled as leader.</summary>
    public Task<WriteStatisticsInfo> GetWriteStatisticsAsync(Uri leader, CancellationToken cancellationToken) =>
        SendAsync<WriteStatisticsInfo>(Get(leader, "/replication/writes"), StatusTimeout, cancellationToken);

    /// <summary>Gets the timeline of the write at a log index. It fails if the entry has another term.</summary>
    public Task<WriteStatusInfo> GetWriteStatusAsync(
        Uri leader, long index, long? term, CancellationToken cancellationToken)
    {
        var path = term is null ? $"/writes/{index}" : $"/writes/{index}?term={term}";
        return SendAsync<WriteStatusInfo>(Get(leader, path), StatusTimeout, cancellationToken);
    }

    /// <summary>Reads a value from one node. A key that does not exist there is a 404.</summary>
    /// <param name="node">The node's address.</param>
    /// <param name="key">The key. A URL's path cannot hold <c>.</c> or <c>..</c>.</param>
    /// <param name="query">Selects the consistency: empty (local), <c>?after=TOKEN</c> or <c>?latest=true</c>.</param>
    /// <param name="traceId">The ID of a trace in which the node records the read, or null.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public async Task<TextValue> ReadAsync(
        Uri node, string key, string query, ActivityTraceId? traceId, CancellationToken cancellationToken)
    {
        var request = Get(node, $"/keys/{Uri.EscapeDataString(key)}{query}");
        if (traceId is { } id)
        {
            SetTraceParent(request, id, ActivityTraceFlags.Recorded);
        }

        var value = await SendAsync<TextValue>(request, OperationTimeout, cancellationToken);
        return value.Key == key
            ? value
            : throw new NodeException("The keys '.' and '..' cannot be read, because a URL's path cannot hold them.");
    }

    /// <summary>Writes a string value, and waits for the write quorum.</summary>
    /// <param name="leader">The leader's address.</param>
    /// <param name="write">The key and its value.</param>
    /// <param name="traceId">The ID of a new trace in which the nodes record the write, or null.</param>
    /// <param name="cancellationToken">Stops waiting. The write may still take effect.</param>
    public Task<WriteInfo> WriteAsync(
        Uri leader, WriteBody write, ActivityTraceId? traceId, CancellationToken cancellationToken)
    {
        var request = Post(leader, "/keys", write);
        if (traceId is { } id)
        {
            SetTraceParent(request, id, ActivityTraceFlags.Recorded);
        }

        return SendAsync<WriteInfo>(request, OperationTimeout, cancellationToken);
    }

    /// <summary>Deletes a key, and waits for the write quorum. A key that does not exist is a 404.</summary>
    public Task<WriteInfo> DeleteAsync(Uri leader, string key, CancellationToken cancellationToken) =>
        SendAsync<WriteInfo>(Delete(leader, "/keys", key), OperationTimeout, cancellationToken);

    /// <summary>Gets the write quorum. A node that is not the leader responds with 404.</summary>
    public Task<QuorumInfo> GetWriteQuorumAsync(Uri leader, CancellationToken cancellationToken) =>
        SendAsync<QuorumInfo>(Get(leader, "/config/quorum"), StatusTimeout, cancellationToken);

    /// <summary>Sets the write quorum, and waits until that is committed.</summary>
    public Task<QuorumChange> SetWriteQuorumAsync(Uri leader, int quorum, CancellationToken cancellationToken) =>
        SendAsync<QuorumChange>(
            Post(leader, "/config/quorum", new QuorumBody(quorum)), OperationTimeout, cancellationToken);

    /// <summary>Returns to the default write quorum, and waits until that is committed.</summary>
    public Task<QuorumChange> ResetWriteQuorumAsync(Uri leader, CancellationToken cancellationToken) =>
        SendAsync<QuorumChange>(Delete(leader, "/config/quorum", "override"), OperationTimeout, cancellationToken);

    /// <summary>Gets the range of the simulated lag.</summary>
    public Task<LagInfo> GetLagAsync(Uri leader, CancellationToken cancellationToken) =>
        SendAsync<LagInfo>(Get(leader, "/config/lag"), StatusTimeout, cancellationToken);

    /// <summary>Sets the range of the simulated lag, and waits until that is committed.</summary>
    public Task<LagInfo> SetLagAsync(Uri leader, LagInfo lag, CancellationToken cancellationToken) =>
        SendAsync<LagInfo>(Post(leader, "/config/lag", lag), OperationTimeout, cancellationToken);

    /// <summary>Gets the size, the limit and the eviction policy of each database.</summary>
    public Task<EvictionInfo> GetEvictionAsync(Uri leader, CancellationToken cancellationToken) =>
        SendAsync<EvictionInfo>(Get(leader, "/config/eviction"), StatusTimeout, cancellationToken);

    /// <summary>Changes a limit or an eviction policy, and waits until that is committed.</summary>
    public Task<EvictionInfo> SetEvictionAsync(
        Uri leader, EvictionChange change, CancellationToken cancellationToken) =>
        SendAsync<EvictionInfo>(Post(leader, "/config/eviction", change), OperationTimeout, cancellationToken);

    /// <summary>Returns the slow commands that a node knows of.</summary>
    public Task<SlowLogInfo> GetSlowLogAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<SlowLogInfo>(Get(node, "/admin/slowlog"), StatusTimeout, cancellationToken);

    /// <summary>Gets where a node's backups and its Redis listener are.</summary>
    public Task<LocationsInfo> GetLocationsAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<LocationsInfo>(Get(node, "/config/locations"), StatusTimeout, cancellationToken);

    /// <summary>Has a node report, for the next 30 s, that it waits to be stopped.</summary>
    public Task<AdminInfo> AnnounceStopAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<AdminInfo>(Post(node, "/admin/waiting-to-stop"), StatusTimeout, cancellationToken);

    /// <summary>Takes back <see cref="AnnounceStopAsync"/>.</summary>
    public Task<AdminInfo> WithdrawStopAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<AdminInfo>(Delete(node, "/admin", "waiting-to-stop"), StatusTimeout, cancellationToken);

    /// <summary>Gets the members as one node knows them.</summary>
    public Task<MembersInfo> GetMembersAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<MembersInfo>(Get(node, "/admin/members"), StatusTimeout, cancellationToken);

    /// <summary>Adds a learner, and waits until that is committed. A follower forwards the request.</summary>
    public Task<MembersInfo> AddMemberAsync(Uri node, MemberBody member, CancellationToken cancellationToken) =>
        SendAsync<MembersInfo>(Post(node, "/admin/members", member), OperationTimeout, cancellationToken);

    /// <summary>Adds a read replica, and waits until that is committed. A follower forwards the request.</summary>
    public Task<MembersInfo> AddReadReplicaAsync(Uri node, MemberBody member, CancellationToken cancellationToken) =>
        SendAsync<MembersInfo>(Post(node, "/admin/read-replicas", member), OperationTimeout, cancellationToken);

    /// <summary>Promotes or demotes a member, and waits for the change. A follower forwards the request.</summary>
    public Task<MembersInfo> SetVotingAsync(Uri node, string id, bool isVoting, CancellationToken cancellationToken)
    {
        var request = Post(node, $"/admin/members/{Uri.EscapeDataString(id)}/{(isVoting ? "promote" : "demote")}");
        return SendAsync<MembersInfo>(request, OperationTimeout, cancellationToken);
    }

    /// <summary>Gets what a node has of its cluster, for a recovery from the loss of a majority.</summary>
    public Task<SurvivorInfo> GetSurvivorAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<SurvivorInfo>(Get(node, "/admin/recovery"), StatusTimeout, cancellationToken);

    /// <summary>Gets how far the backups continue a node's log. The node lists and reads them for that.</summary>
    public Task<ArchiveInfo> GetArchiveAsync(Uri node, CancellationToken cancellationToken) =>
        SendAsync<ArchiveInfo>(Get(node, "/admin/recovery/archive"), TransferTimeout, cancellationToken);

    /// <summary>Tells a node to move to a new cluster. It does so right after its response.</summary>
    public Task<AdminInfo> RecoverAsync(Uri node, RecoveryBody recovery, CancellationToken cancellationToken) =>
        SendAsync<AdminInfo>(Post(node, "/admin/recovery", recovery), OperationTimeout, cancellationToken);

    /// <summary>Removes a member, and waits until that is complete. A follower forwards the request.</summary>
    public Task<MembersInfo> RemoveMemberAsync(Uri node, string id, CancellationToken cancellationToken) =>
        SendAsync<MembersInfo>(Delete(node, "/admin/members", id), OperationTimeout, cancellationToken);

    /// <summary>Makes a member the preferred leader, and waits up to a minute until it leads.</summary>
    public Task<AdminInfo> TransferLeadershipAsync(Uri leader, string id, CancellationToken cancellationToken)
    {
        var request = Post(leader, $"/admin/handover/{Uri.EscapeDataString(id)}");
        return SendAsync<AdminInfo>(request, TransferTimeout, cancellationToken);
    }

    /// <summary>Pauses or resumes the replication to a follower.</summary>
    public Task<AdminInfo> SetPausedAsync(Uri leader, string id, bool isPaused, CancellationToken cancellationToken)
    {
        var request = Post(leader, $"/admin/replication/{Uri.EscapeDataString(id)}/{(isPaused ? "pause" : "resume")}");
        return SendAsync<AdminInfo>(request, OperationTimeout, cancellationToken);
    }

    /// <summary>Partitions a node from its peers for 1 to 600 seconds.</summary>
    public Task<AdminInfo> IsolateAsync(Uri node, int seconds, CancellationToken cancellationToken) =>
        SendAsync<AdminInfo>(Post(node, $"/admin/cut/{seconds}"), OperationTimeout, cancellationToken);

    /// <summary>Has the leader add a snapshot to its backups. There is no timeout: the size is unbounded.</summary>
    public Task<BackupInfo> CreateBackupAsync(Uri leader, CancellationToken cancellationToken) =>
        SendAsync<BackupInfo>(Post(leader, "/admin/backup"), Timeout.InfiniteTimeSpan, cancellationToken);

    /// <summary>Copies a node's snapshot to a stream. There is no timeout: the size is unbounded.</summary>
    public Task DownloadSnapshotAsync(Uri node, Stream destination, CancellationToken cancellationToken)
    {
        return SendAsync(Get(node, "/admin/snapshot"), Timeout.InfiniteTimeSpan, CopyAsync, cancellationToken);

        async Task<Stream?> CopyAsync(HttpResponseMessage response, CancellationToken token)
        {
            await response.Content.CopyToAsync(destination, token);
            return destination;
        }
    }

    internal static void SetTraceParent(HttpRequestMessage request, ActivityTraceId traceId, ActivityTraceFlags flags)
    {
        request.Headers.Remove("traceparent");
        request.Headers.Add("traceparent", $"00-{traceId}-{ActivitySpanId.CreateRandom()}-{(int)flags:x2}");
    }

    private static string DescribeFailure(Exception exception, string node)
    {
        var description = exception switch
        {
            JsonException => $"{node} is not a KvStore node, or its response is not valid: {exception.Message}",
            HttpRequestException { HttpRequestError: HttpRequestError.InvalidResponse } =>
                $"The response of {node} is not HTTP. Use the node's HTTP port, not its Redis port",

            // The runtime's own TLS client has failed. The errors of Certificates already say what to do.
            HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } =>
                $"The TLS handshake failed with {node}. For a private certificate authority, set TLS_CA_CERT_FILE. "
                + exception.InnerException?.Message,
            AuthenticationException => exception.Message,
            { InnerException: AuthenticationException tls } => tls.Message,
            _ when exception.GetBaseException() is SocketException socket =>
                $"{node} cannot be reached: {socket.Message}",
            _ => $"The request to {node} failed: {exception.GetBaseException().Message}",
        };
        return $"{description.TrimEnd('.')}.";
    }

    // A poll has no credentials: it needs none, and another program may have taken the port of a stopped node.
    private HttpRequestMessage CreatePoll(Uri node, string path, bool isLoadBalancer)
    {
        var request = Get(node, path);
        request.Headers.Authorization = null;
        request.Headers.ConnectionClose = isLoadBalancer;
        return request;
    }

    internal HttpRequestMessage Get(Uri node, string path) => Create(HttpMethod.Get, node, path, json: null);

    // A change always has a body: HttpClient silently resends a request without one, which hides the first attempt.
    internal HttpRequestMessage Post(Uri node, string path, object? body = null)
    {
        var json = body is null ? "{}" : JsonSerializer.Serialize(body, ClientJson.Options);
        return Create(HttpMethod.Post, node, path, json);
    }

    internal HttpRequestMessage Delete(Uri node, string collection, string name) =>
        Create(HttpMethod.Delete, node, $"{collection}/{Uri.EscapeDataString(name)}", json: "{}");

    private HttpRequestMessage Create(HttpMethod method, Uri node, string path, string? json)
    {
        var request = new HttpRequestMessage(method, new Uri(node, path))
        {
            Content = json is null ? null : new StringContent(json, Encoding.UTF8, MediaTypeNames.Application.Json),
            Headers = { Authorization = Credentials },
        };
        request.Headers.Add(HostCheckHeader.Name, HostCheckHeader.Passed);
        if (SuppressesTracing)
        {
            SetTraceParent(request, ActivityTraceId.CreateRandom(), ActivityTraceFlags.None);
        }

        return request;
    }

    internal Task<T> SendAsync<T>(HttpRequestMessage request, TimeSpan timeout, CancellationToken cancellationToken) =>
        SendAsync<T>(request, timeout, ClientJson.ReadAsync<T>, cancellationToken);

    // Disposes the request. The function that reads a successful response returns null if that is not a node's.
    internal Task<T> SendAsync<T>(
        HttpRequestMessage request,
        TimeSpan timeout,
        Func<HttpResponseMessage, CancellationToken, Task<T?>> read,
        CancellationToken cancellationToken) =>
        SendCoreAsync(request, timeout, (response, deadline) => read(response, deadline.Token), cancellationToken);

    // The timeout starts again with each piece of the body, so a transfer that makes progress never fails for it.
    internal Task<ArraySegment<byte>> DownloadAsync(
        HttpRequestMessage request, TimeSpan idleTimeout, Action onReceiving, CancellationToken cancellationToken)
    {
        return SendCoreAsync(request, idleTimeout, ReadAsync, cancellationToken);

        async Task<ArraySegment<byte>> ReadAsync(HttpResponseMessage response, CancellationTokenSource deadline)
        {
            onReceiving();
            await using var body = await response.Content.ReadAsStreamAsync(deadline.Token);
            var capacity = Math.Min(response.Content.Headers.ContentLength ?? 0, MaxPreallocatedBytes);
            using var received = new MemoryStream((int)capacity);
            var piece = new byte[DownloadPieceBytes];
            while (await body.ReadAsync(piece, deadline.Token) is > 0 and var count)
            {
                received.Write(piece, 0, count);
                deadline.CancelAfter(idleTimeout);
            }

            return new ArraySegment<byte>(received.GetBuffer(), 0, (int)received.Length);
        }
    }

    private async Task<T> SendCoreAsync<T>(
        HttpRequestMessage request,
        TimeSpan timeout,
        Func<HttpResponseMessage, CancellationTokenSource, Task<T?>> read,
        CancellationToken cancellationToken)
    {
        using var owned = request;
        var node = request.RequestUri!.GetLeftPart(UriPartial.Authority);
        if (request.Headers.Authorization is not null)
        {
            Guard.ThrowIfUnprotected(request.RequestUri);
        }

        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        try
        {
            // By default, an HttpClient would wait for the end of an event stream.
            using var response = await (http is HttpClient client
                ? client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, deadline.Token)
                : http.SendAsync(request, deadline.Token));
            if (!response.IsSuccessStatusCode)
            {
                throw response.StatusCode == HttpStatusCode.Unauthorized && CredentialsHint is not null
                    ? RejectCredentials()
                    : await NodeException.ReadAsync(response, deadline.Token);
            }

            return await read(response, deadline)
                ?? throw new NodeException($"{node} is not a KvStore node of a supported release.");
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new NodeException($"{node} did not respond within {timeout.TotalSeconds} s.") { IsTimeout = true };
        }
        catch (Exception e) when (e is JsonException || IsNetworkFailure(e))
        {
            throw new NodeException(DescribeFailure(e, node), e);
        }
    }

    private NodeException RejectCredentials()
    {
        var reason = Credentials?.Scheme switch
        {
            null => "The cluster secret is required.",
            "Basic" => "REDIS_PASSWORD is wrong, or the cluster secret is required.",
            _ => "The cluster secret is wrong.",
        };
        return new NodeException($"{reason} {CredentialsHint}") { StatusCode = HttpStatusCode.Unauthorized };
    }
}
