using System.Net;
using KvStore.Client;
using KvStore.Transport;
using Microsoft.Extensions.ServiceDiscovery;

namespace KvStore.Proxy;

/// <summary>
/// Finds the leader by polling <c>GET /</c> on every member that <see cref="ClusterDiscovery"/> knows. Of the nodes
/// that claim to lead, the one with the highest term wins, so a partitioned leader is dropped as soon as its successor
/// answers. This class is thread-safe.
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

    // The nodes usually start together with the proxy, so at first it is normal that they do not answer.
    private static readonly TimeSpan StartupTime = TimeSpan.FromSeconds(30);

    // Longer than the time between two answers of a busy node, and shorter than any election after a failure.
    private static readonly TimeSpan VanishedAfter = TimeSpan.FromMilliseconds(900);

    private readonly HttpMessageInvoker _http = new(CreateHandler(options));
    private readonly PlainTextGuard _guard = new(options.Seeds.Addresses);
    private readonly Lock _gate = new();
    private readonly ClusterDiscovery _discovery = new(options.Seeds);

    // By polled address, from the latest response there.
    private readonly Dictionary<Uri, (LeaderClaim Claim, long CommitIndex)> _claims = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private CancellationTokenSource _retirement = new();
    private Leader? _latest; // Outlives Current, so that a leader that is confirmed again keeps its token.
    private Uri? _latestPolledAt; // The address of _latest, before service discovery.
    private long _latestAnsweredAt;
    private volatile Leader? _current;

    /// <summary>The leader, or null while none is known.</summary>
    public Leader? Current => _current;

    private NodeClient Nodes => field ??= new(_http) { StatusTimeout = PollTimeout, SuppressesTracing = true };

    /// <summary>Creates a handler for requests to the nodes, which trusts the configured CAs.</summary>
    public static SocketsHttpHandler CreateHandler(ProxyOptions options)
    {
        var handler = NodeClient.CreateHandler(options.Certificates);
        handler.ConnectTimeout = PollTimeout;

        // The value is in KiB. It is large because a redirect repeats the request's target.
#pragma warning disable CA2262
        handler.MaxResponseHeadersLength = 2 * ApiLimits.MaxTargetBytes / 1024;
#pragma warning restore CA2262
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
                _claims.Remove(_latestPolledAt!);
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

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        _discovery.RunAsync(PollAsync, stoppingToken);

    private async Task PollAsync(Uri address, CancellationToken stopping)
    {
        var startedAt = time.GetTimestamp();
        var hasAnswered = false;
        (LogLevel, string)? loggedError = null;
        while (true)
        {
            var nodeId = _discovery.FindNodeId(address);
            var error = await TryQueryAsync(address, isJoinUrl: nodeId is null, stopping);
            var isStarting = !hasAnswered && time.GetElapsedTime(startedAt) < StartupTime;
            var level = isStarting ? LogLevel.Information : LogLevel.Warning;
            if (error is null)
            {
                hasAnswered = true;
                loggedError = null;
            }
            else if ((level, error) != loggedError && _discovery.IsNeeded(address))
            {
                loggedError = (level, error);
                logger.NodeUnreachable(level, nodeId ?? "the cluster", address, error);
            }

            await Task.Delay(nodeId is null ? PollInterval : SearchInterval, time, stopping);
            var changed = Volatile.Read(ref _changed).Task;
            if (_current is not null)
            {
                await changed.WaitAsync(PollInterval - SearchInterval, time, stopping)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    // Records the result of one poll. Returns why it failed, or null.
    private async Task<string?> TryQueryAsync(Uri address, bool isJoinUrl, CancellationToken stopping)
    {
        try
        {
            var resolved = await resolver.ResolveAsync(address, stopping);
            _guard.ThrowIfUnprotected(resolved); // A leader gets the proxy's credentials, and those of its clients.
            var info = await Nodes.GetInfoAsync(resolved, isLoadBalancer: isJoinUrl, stopping);
            if (info.WriteTimeout is not { } writeTimeout)
            {
                throw new NodeException("Its release is too old for this proxy. See docs/how-to/upgrade.md.");
            }

            var report = NodeReport.From(info);
            var redis = info.RedisListener is { } listener ? new DnsEndPoint(resolved.IdnHost, listener.Port) : null;
            var usesTls = info.RedisListener is { UsesTls: true };
            var claim = new LeaderClaim(report.Id, report.Term, resolved, redis, usesTls, writeTimeout);
            Record(address, report, report.IsLeader ? (claim, info.CommitIndex) : null);
            return null;
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            Record(address, report: null, claim: null);
            return e.Message;
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            throw new OperationCanceledException(stopping); // The poll failed while its loop was being stopped.
        }
    }

    private void Record(Uri address, NodeReport? report, (LeaderClaim, long CommitIndex)? claim)
    {
        lock (_gate)
        {
            _discovery.Record(address, report);
            _claims.Remove(address);
            if (claim is not null)
            {
                _claims[address] = claim.Value;
            }

            if (report is not null && address == _latestPolledAt)
            {
                _latestAnsweredAt = time.GetTimestamp();
            }

            var leaderAddress = _discovery.LeaderAddress;
            var (best, commitIndex) = leaderAddress is null ? default : _claims.GetValueOrDefault(leaderAddress);
            SetCurrent(best is null || IsSuperseded(best) ? null : Confirm(leaderAddress!, best, commitIndex));
        }
    }

    // A partitioned leader keeps claiming its term, even while its successor is briefly unreachable. Terms start over
    // only in a cluster that was wiped, whose previous leader then reports a lower term itself, or retires.
    private bool IsSuperseded(LeaderClaim claim) =>
        _latest is { Retired.IsCancellationRequested: false } latest
        && claim.Term < latest.Term
        && claim.NodeId != latest.NodeId;

    private Leader Confirm(Uri polledAt, LeaderClaim claim, long commitIndex)
    {
        if (_latest is null || _latest.Retired.IsCancellationRequested || _latest.Claim != claim)
        {
            _latest?.HasVanished = time.GetElapsedTime(_latestAnsweredAt) > VanishedAfter;

            // The callbacks run on the thread pool, outside the lock.
            _retirement.CancelAfter(TimeSpan.Zero);
            _retirement = new CancellationTokenSource(Timeout.InfiniteTimeSpan, time);
            _latest = new Leader(claim, _retirement.Token);
            _latestAnsweredAt = time.GetTimestamp();
            logger.LeaderFound(claim.NodeId, claim.Term);
        }

        _latest.CommitIndex = commitIndex;
        _latestPolledAt = polledAt;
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
