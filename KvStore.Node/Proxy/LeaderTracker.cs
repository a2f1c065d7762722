using System.Net;
using System.Security.Authentication;
using System.Text.Json;
using KvStore.Node.Configuration;
using KvStore.Node.Http;
using KvStore.Node.Telemetry;
using KvStore.ServiceDefaults.Configuration;
using Microsoft.Extensions.ServiceDiscovery;

namespace KvStore.Node.Proxy;

/// <summary>
/// Finds the leader by polling <c>GET /</c> on every node. Of the nodes that claim to lead, the one with the highest
/// term wins, so a partitioned leader is dropped as soon as its successor answers. This class is thread-safe.
/// </summary>
/// <remarks>
/// The result is only a hint, and safety never depends on it: a node that no longer leads refuses the request.
/// </remarks>
internal sealed class LeaderTracker(
    ProxyOptions options, ServiceEndpointResolver resolver, TimeProvider time, ILogger<LeaderTracker> logger)
    : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan SearchInterval = TimeSpan.FromMilliseconds(25); // While there is no leader.
    private static readonly TimeSpan PollTimeout = TimeSpan.FromSeconds(3);

    private readonly HttpClient _http = new(CreateHandler(options))
    {
        Timeout = PollTimeout,

        // An unsampled parent keeps the nodes from tracing the polls.
        DefaultRequestHeaders =
        {
            { "traceparent", $"00-{ActivityTraceId.CreateRandom()}-{ActivitySpanId.CreateRandom()}-00" },
        },
    };

    private readonly Lock _gate = new();
    private readonly Dictionary<string, Leader> _claims = []; // By node ID, from each node's latest response.
    private readonly Dictionary<string, string?> _errors = []; // By node ID, so that each is logged once.
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private CancellationTokenSource _retirement = new();
    private Leader? _latest; // Outlives Current, so that a leader that is confirmed again keeps its token.
    private volatile Leader? _current;

    /// <summary>The leader, or null while none is known.</summary>
    public Leader? Current => _current;

    /// <summary>Creates a handler for requests to the nodes, which trusts the configured CAs.</summary>
    public static SocketsHttpHandler CreateHandler(ProxyOptions options)
    {
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            UseCookies = false,
            AllowAutoRedirect = false,
            ConnectTimeout = PollTimeout,
            ActivityHeadersPropagator = null,
#pragma warning disable CA2262 // The value is in KiB. It is large because a redirect repeats the request's target.
            MaxResponseHeadersLength = 2 * KeyEncoding.MaxTargetBytes / 1024,
#pragma warning restore CA2262
        };
        if (options.Certificates is { } certificates)
        {
            handler.ConnectCallback = certificates.ConnectAsync;
        }

        return handler;
    }

    /// <summary>Returns the leader, waiting for one if necessary.</summary>
    /// <returns>Null if no leader became known within <paramref name="timeout"/>.</returns>
    public async ValueTask<Leader?> WaitForLeaderAsync(TimeSpan timeout, CancellationToken cancellationToken)
    {
        var startedAt = time.GetTimestamp();
        while (true)
        {
            var changed = Volatile.Read(ref _changed).Task;
            var remaining = timeout - time.GetElapsedTime(startedAt);
            var leader = _current;
            if (leader is not null || remaining <= TimeSpan.Zero)
            {
                return leader;
            }

            await changed.WaitAsync(remaining, time, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }
    }

    /// <summary>
    /// Reports that a leader refused a request or could not be reached. <see cref="Current"/> is then null until a node
    /// claims to lead again, which also paces the caller's retries.
    /// </summary>
    public void ReportFailure(Leader leader)
    {
        lock (_gate)
        {
            if (_current == leader)
            {
                _claims.Remove(leader.NodeId);
                SetCurrent(null);
            }
        }
    }

    public override void Dispose()
    {
        base.Dispose();
        _http.Dispose();
        _retirement.Dispose();
    }

    // Each node has its own loop, so that a silent node does not delay the news from the others.
    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        Task.WhenAll(options.Nodes.Select(node => PollAsync(node, stoppingToken)));

    private async Task PollAsync(NodeAddress node, CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                Record(node.Id, await QueryAsync(node, stopping), error: null);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                var cause = e.InnerException as AuthenticationException ?? e;
                Record(node.Id, claim: null, cause.Message);
            }

            await Task.Delay(SearchInterval, time, stopping);
            var changed = Volatile.Read(ref _changed).Task;
            if (_current is not null)
            {
                await changed.WaitAsync(PollInterval - SearchInterval, time, stopping)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    // Returns the node's claim to lead, or null if it is a follower.
    private async Task<Leader?> QueryAsync(NodeAddress node, CancellationToken stopping)
    {
        var address = await resolver.ResolveAsync(node.Address, stopping);
        using var response = await _http.GetAsync(address, stopping);
        response.EnsureSuccessStatusCode();
        using var body = JsonDocument.Parse(await response.Content.ReadAsByteArrayAsync(stopping));
        if (!body.RootElement.GetProperty("role").ValueEquals("leader"))
        {
            return null;
        }

        var term = body.RootElement.GetProperty("term").GetInt64();
        var (port, usesTls) = RedisListenerHeader.Parse(response.Headers);
        var redis = port is null ? null : new DnsEndPoint(address.IdnHost, port.Value);
        return new Leader(node.Id, term, address, redis, usesTls, Retired: default);
    }

    private void Record(string nodeId, Leader? claim, string? error)
    {
        lock (_gate)
        {
            if (error is not null && error != _errors.GetValueOrDefault(nodeId))
            {
                logger.NodeUnreachable(nodeId, error);
            }

            _errors[nodeId] = error;
            _claims.Remove(nodeId);
            if (claim is not null)
            {
                _claims[nodeId] = claim;
            }

            var best = _claims.Values.MaxBy(leader => leader.Term);
            SetCurrent(best is null || IsSuperseded(best) ? null : Confirm(best));
        }
    }

    // A partitioned leader keeps claiming its term, even while its successor is briefly unreachable. Terms start over
    // only in a cluster that was wiped, whose previous leader then reports a lower term itself, or retires.
    private bool IsSuperseded(Leader claim) =>
        _latest is { Retired.IsCancellationRequested: false } latest
        && claim.Term < latest.Term
        && claim.NodeId != latest.NodeId;

    private Leader Confirm(Leader claim)
    {
        if (_latest is null || _latest.Retired.IsCancellationRequested || _latest with { Retired = default } != claim)
        {
            // The callbacks run on the thread pool, outside the lock.
            _retirement.CancelAfter(TimeSpan.Zero);
            _retirement = new CancellationTokenSource();
            _latest = claim with { Retired = _retirement.Token };
            logger.LeaderFound(claim.NodeId, claim.Term);
        }

        _retirement.CancelAfter(options.LeaderTimeout + PollTimeout);
        return _latest;
    }

    private void SetCurrent(Leader? leader)
    {
        if (_current != leader)
        {
            _current = leader;
            Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
        }
    }
}
