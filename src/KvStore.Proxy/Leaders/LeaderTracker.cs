using System.Net;
using System.Threading.Channels;
using KvStore.Client;
using KvStore.Transport;
using Microsoft.Extensions.ServiceDiscovery;

namespace KvStore.Proxy;

/// <summary>
/// Finds the leader with a long poll of <c>GET /</c> on every member that <see cref="ClusterDiscovery"/> knows: a node
/// holds the request until it has news, such as its election. Of the nodes that claim to lead, the one with the highest
/// term wins, so a partitioned leader is dropped as soon as its successor answers. This class is thread-safe.
/// </summary>
/// <remarks>
/// The result is only a hint, and safety never depends on it: a node that no longer leads refuses the request.
/// </remarks>
internal sealed class LeaderTracker(
    ProxyOptions options, ServiceEndpointResolver resolver, TimeProvider time, ILogger<LeaderTracker> logger)
    : BackgroundService, IRoute
{
    // These pace the polls of a node that does not hold them, because it is down or stopping.
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan SearchInterval = TimeSpan.FromMilliseconds(25); // While there is no leader.

    private static readonly TimeSpan PollTimeout = TimeSpan.FromSeconds(3);

    // The nodes usually start together with the proxy, so at first it is normal that they do not answer.
    private static readonly TimeSpan StartupTime = TimeSpan.FromSeconds(30);

    // Longer than a busy node takes to answer a poll that it does not hold.
    private static readonly TimeSpan VanishedAfter = TimeSpan.FromMilliseconds(900);

    private readonly HttpMessageInvoker _http = new(CreateHandler(options));
    private readonly PlainTextGuard _guard = new(options.Seeds.Addresses);
    private readonly Lock _gate = new();
    private readonly ClusterDiscovery _discovery = new(options.Seeds) { SeeksSuccessor = true };
    private readonly Channel<NodeClaim> _newFollowers = Channel.CreateBounded<NodeClaim>(capacity: 32);
    private readonly HashSet<Uri> _started = []; // Have led or followed since their last failed poll.

    // By polled address, from the latest response there.
    private readonly Dictionary<Uri, (NodeClaim Claim, NodeInfo Info, long At)> _answers = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private CancellationTokenSource _retirement = new();
    private Upstream? _latest; // Outlives Current, so that a leader that is confirmed again keeps its token.
    private Uri? _latestPolledAt; // The address of _latest, before service discovery.
    private Upstream? _failed; // Passed over until _retry fires.
    private ITimer? _retry;
    private volatile Upstream? _current;
    private NodeInfo? _leaderInfo; // The latest response of a leader, which outlives that leader.
    private IReadOnlyList<string> _readableFollowers = [];

    /// <summary>Places the clients of the reader endpoint on the nodes that the polls find fit for them.</summary>
    public ReaderBalancer Readers { get; } = new(time);

    /// <summary>The leader, or null while none is known.</summary>
    public Upstream? Current => _current;

    /// <summary>The followers with a Redis listener, each once after it has become reachable.</summary>
    public ChannelReader<NodeClaim> NewFollowers => _newFollowers.Reader;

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
    public async ValueTask<Upstream?> WaitForLeaderAsync(TimeSpan timeout, CancellationToken cancellationToken)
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
    /// Reports that a leader refused a request or could not be reached. <see cref="Current"/> is then null briefly,
    /// unless another node claims to lead. That paces the caller's retries, and gives the news time to arrive.
    /// </summary>
    public void ReportFailure(Upstream leader)
    {
        lock (_gate)
        {
            if (_current == leader)
            {
                _failed = leader;
                SetCurrent(null);
                _retry?.Dispose();
                _retry = time.CreateTimer(_ => RetryFailedLeader(), null, SearchInterval, Timeout.InfiniteTimeSpan);
            }
        }
    }

    ValueTask<Upstream?> IRoute.WaitAsync(TimeSpan timeout, CancellationToken cancellationToken) =>
        WaitForLeaderAsync(timeout, cancellationToken);

    public override void Dispose()
    {
        base.Dispose();
        _http.Dispose();
        lock (_gate)
        {
            _answers.Clear();
            _retry?.Dispose();
            _retirement.Dispose();
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        _discovery.RunAsync(PollAsync, stoppingToken);

    private async Task PollAsync(Uri address, CancellationToken stopping)
    {
        var startedAt = time.GetTimestamp();
        var hasAnswered = false;
        (LogLevel, string)? loggedError = null;
        string? knownVersion = null;
        lock (_gate)
        {
            _started.Remove(address); // A member that was removed can have had this address.
        }

        while (true)
        {
            var nodeId = _discovery.FindNodeId(address);
            var sentAt = time.GetTimestamp();
            var (version, error) = await TryQueryAsync(address, isJoinUrl: nodeId is null, knownVersion, stopping);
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

            var holdsPolls = version is not null
                && (version != knownVersion || time.GetElapsedTime(sentAt) > PollInterval / 2);
            knownVersion = version;
            if (holdsPolls)
            {
                continue;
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

    // Records the result of one poll. Returns the version with which to wait for news, or why the poll failed.
    private async Task<(string? Version, string? Error)> TryQueryAsync(
        Uri address, bool isJoinUrl, string? knownVersion, CancellationToken stopping)
    {
        var sentAt = time.GetTimestamp();
        try
        {
            var resolved = await resolver.ResolveAsync(address, stopping);
            _guard.ThrowIfUnprotected(resolved); // A leader gets the proxy's credentials, and those of its clients.
            var info = await Nodes.WatchInfoAsync(resolved, isLoadBalancer: isJoinUrl, knownVersion, stopping);
            if (info.WriteTimeout is not { } writeTimeout)
            {
                throw new NodeException("Its release is too old for this proxy. See docs/how-to/upgrade.md.");
            }

            if (options.HasPassword && info.LacksPassword)
            {
                throw new NodeException(
                    "It has no REDIS_PASSWORD, but this proxy has one. Only nodes check passwords: set it there too.");
            }

            var redis = info.RedisListener is { } listener ? new DnsEndPoint(resolved.IdnHost, listener.Port) : null;
            var usesTls = info.RedisListener is { UsesTls: true };
            var claim = new NodeClaim(info.Id, info.Term, resolved, redis, usesTls, writeTimeout);
            Record(address, (claim, info));
            return (isJoinUrl ? null : info.Version, null);
        }
        catch (NodeException) when (knownVersion is not null && time.GetElapsedTime(sentAt) < PollTimeout)
        {
            // A healthy node drops a held poll when a flood of connections displaces it.
            return await TryQueryAsync(address, isJoinUrl, knownVersion: null, stopping);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            Record(address, answer: null);
            return (null, e.Message);
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            throw new OperationCanceledException(stopping); // The poll failed while its loop was being stopped.
        }
    }

    private void Record(Uri address, (NodeClaim Claim, NodeInfo Info)? answer)
    {
        lock (_gate)
        {
            _discovery.Record(address, answer is null ? null : NodeReport.From(answer.Value.Info));
            if (answer is var (claim, info))
            {
                _answers[address] = (claim, info, time.GetTimestamp());
                var isNew = (info.Role == "leader" || info.Leader is not null) && _started.Add(address);
                if (isNew && info is { Role: "follower", RedisListener: not null })
                {
                    _newFollowers.Writer.TryWrite(claim);
                }
            }
            else
            {
                _answers.Remove(address);
                _started.Remove(address);
            }

            ChooseLeader();
        }
    }

    private void RetryFailedLeader()
    {
        lock (_gate)
        {
            _failed = null;
            ChooseLeader();
        }
    }

    private void ChooseLeader()
    {
        var address = _discovery.LeaderAddress;
        var (claim, info, _) = address is null ? default : _answers.GetValueOrDefault(address);
        var leader = claim is null || IsSuperseded(claim) ? null : Confirm(address!, claim, info);
        if (_leaderInfo is not null && _discovery.IsFormerCluster(_leaderInfo.ClusterId))
        {
            _leaderInfo = null; // Its followers would serve readers data that the recovery has discarded.
            _latest!.HasVanished = true;
            _retirement.CancelAfter(TimeSpan.Zero);
        }

        SetCurrent(leader == _failed ? null : leader);
        ChooseReaders();
    }

    // The previous list holds until a new leader has its own, so that a failover moves no reader needlessly.
    private void ChooseReaders()
    {
        _readableFollowers = _leaderInfo?.ReadableFollowers ?? _readableFollowers;
        List<NodeClaim> nodes = [];
        foreach (var member in _leaderInfo?.Members ?? [])
        {
            if ((member.Id == _leaderInfo!.Id || _readableFollowers.Contains(member.Id))
                && _discovery.FindAddress(member) is { } address
                && _answers.TryGetValue(address, out var answer)
                && answer.Info is { RedisListener: not null } info
                && (info.Id, info.ClusterId) == (member.Id, _leaderInfo.ClusterId))
            {
                // A reader's session outlasts terms.
                nodes.Add(answer.Claim with { Term = 0, Proximity = GetProximity(member) });
            }
        }

        Readers.Update(nodes, nodes.Find(node => node.NodeId == _leaderInfo!.Id));
    }

    private Proximity GetProximity(MemberInfo member) => member switch
    {
        _ when options.Zone is null || member.Zone == options.Zone => Proximity.Local,
        { IsReadReplica: false } => Proximity.RemoteVoter,
        _ => Proximity.RemoteReadReplica,
    };

    // A leader that hands over, or has learned of its successor, still finishes its requests.
    private bool HasVanished(Upstream leader, NodeInfo successor) =>
        !_answers.TryGetValue(_latestPolledAt!, out var last)
        || time.GetElapsedTime(last.At) > VanishedAfter + NodeInfo.MaxHoldTime
        || (successor.IsUnplannedLeader && successor.Term > leader.Term && last.Info.Term == leader.Term);

    // A partitioned leader keeps claiming its term, even while its successor is briefly unreachable. Terms start over
    // only in a cluster that was wiped, whose previous leader then reports a lower term itself, or retires.
    private bool IsSuperseded(NodeClaim claim) =>
        _latest is { Retired.IsCancellationRequested: false } latest
        && claim.Term < latest.Term
        && claim.NodeId != latest.NodeId;

    private Upstream Confirm(Uri polledAt, NodeClaim claim, NodeInfo info)
    {
        if (_latest is null || _latest.Retired.IsCancellationRequested || _latest.Claim != claim)
        {
            _latest?.HasVanished = HasVanished(_latest, info);

            // The callbacks run on the thread pool, outside the lock.
            _retirement.CancelAfter(TimeSpan.Zero);
            _retirement = new CancellationTokenSource(Timeout.InfiniteTimeSpan, time);
            _latest = new Upstream(claim, _retirement.Token);
            logger.LeaderFound(claim.NodeId, claim.Term);
        }

        _latest.CommitIndex = info.CommitIndex;
        _latestPolledAt = polledAt;
        _leaderInfo = info;
        _retirement.CancelAfter(options.LeaderTimeout + PollTimeout);
        return _latest;
    }

    private void SetCurrent(Upstream? leader)
    {
        if (_current != leader)
        {
            _current = leader;
            Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
        }
    }
}
