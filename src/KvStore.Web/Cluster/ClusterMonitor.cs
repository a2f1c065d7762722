using System.Collections.Concurrent;
using System.Net.Sockets;
using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>Polls every member in the background and publishes the results to the open pages.</summary>
internal sealed class ClusterMonitor : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    // Replaces PollInterval while no browser has the page open.
    private static readonly TimeSpan IdlePollInterval = TimeSpan.FromSeconds(2);

    private readonly ClusterDiscovery _discovery;
    private readonly NodeClient _client;
    private readonly ConcurrentDictionary<Uri, Poll> _polls = [];
    private readonly Lock _failoverLock = new();
    private long _shownAt;
    private long _unshardedTerm = -1; // Without shards, one question in each term is enough.

    public ClusterMonitor(ClusterDiscovery discovery, NodeClient client)
    {
        _discovery = discovery;
        _client = client;
        Current = BuildView(new ClusterStatus([]));
    }

    /// <summary>Raised on a thread-pool thread each time <see cref="Current"/> is replaced.</summary>
    public event Action? Changed;

    /// <summary>Gives a member the URL at which the page reaches it.</summary>
    public Func<MemberInfo, MemberInfo> MapMember { get; init; } = member => member;

    /// <summary>The latest view of the cluster.</summary>
    public ClusterStatus Current { get; private set; }

    /// <summary>All shards, as the leader or else any node sees them; null if the cluster has none.</summary>
    public ShardsInfo? Shards { get; private set; }

    /// <summary>The timeline of the latest failover.</summary>
    public FailoverTimeline Failover { get; } = new();

    /// <summary>The measured and expected latency of each write quorum.</summary>
    public QuorumLatencyTracker Latencies { get; } = new();

    /// <summary>Each node's share of the recent reads.</summary>
    public ReadShareTracker ReadShares { get; } = new();

    private bool IsShown =>
        Changed is not null || Stopwatch.GetElapsedTime(Volatile.Read(ref _shownAt)) < IdlePollInterval;

    /// <summary>Keeps the polls frequent for a moment, for a page that does not handle <see cref="Changed"/>.</summary>
    public void OnShown() => Volatile.Write(ref _shownAt, Stopwatch.GetTimestamp());

    /// <summary>Isolates a node from its peers and records that in the failover timeline.</summary>
    /// <exception cref="NodeException">The node did not respond, or rejected the request.</exception>
    public async Task IsolateAsync(PolledNode node, int seconds, CancellationToken cancellationToken)
    {
        await _client.IsolateAsync(node.Address, seconds, cancellationToken);
        lock (_failoverLock)
        {
            Failover.RecordIsolation(node, seconds, DateTimeOffset.UtcNow);
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        Task.WhenAll(_discovery.RunAsync(PollAsync, stoppingToken), PublishViewsAsync(stoppingToken));

    private async Task PublishViewsAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            await Task.Delay(PollInterval, stoppingToken);
            Current = BuildView(Current);
            Latencies.Update(Current);
            ReadShares.Update(Current, DateTimeOffset.UtcNow);
            lock (_failoverLock)
            {
                Failover.Update(Current, DateTimeOffset.UtcNow);
            }

            Changed?.Invoke();
        }
    }

    // A member keeps its color, and a new one gets the first that is free.
    private ClusterStatus BuildView(ClusterStatus previous)
    {
        var members = _discovery.Members;
        var usedColors = members.Select(member => previous.Find(member.Id)?.DisplayIndex).ToHashSet();
        var freeColors = new Queue<int>(Enumerable.Range(0, members.Count).Where(color => !usedColors.Contains(color)));
        List<PolledNode> nodes = [];
        foreach (var member in members.OrderBy(member => member.Zone, StringComparer.Ordinal))
        {
            if (_discovery.FindAddress(member) is not { } address)
            {
                continue;
            }

            var poll = _polls.GetValueOrDefault(address) ?? new Poll(Error: "Not polled yet.", IsSilent: true);
            if (poll.Status is { } status && status.Id != member.Id)
            {
                poll = new Poll(Error: $"Another node, {status.Id}, answers at this address.");
            }

            var color = previous.Find(member.Id)?.DisplayIndex ?? freeColors.Dequeue();
            nodes.Add(new PolledNode(member, address, poll.Status, poll.Writes, poll.Error, color)
            {
                IsSilent = poll.IsSilent,
                SinceAnswer = poll is { Status: null, AnsweredAt: { } at } ? Stopwatch.GetElapsedTime(at) : null,
            });
        }

        return new ClusterStatus(nodes);
    }

    private async Task PollAsync(Uri address, CancellationToken cancellationToken)
    {
        long? answeredAt = null;
        try
        {
            while (true)
            {
                var poll = await QueryAsync(address, cancellationToken);
                answeredAt = poll.Status is null ? answeredAt : Stopwatch.GetTimestamp();
                _polls[address] = poll with { AnsweredAt = answeredAt };
                _discovery.Record(address, poll.Status is { } status ? NodeReport.From(status) : null);
                await Task.Delay(IsShown ? PollInterval : IdlePollInterval, cancellationToken);
            }
        }
        finally
        {
            _polls.TryRemove(address, out _);
        }
    }

    private async Task<Poll> QueryAsync(Uri address, CancellationToken cancellationToken)
    {
        try
        {
            var isJoinUrl = _discovery.FindNodeId(address) is null;
            var status = await _client.GetReplicationAsync(address, isJoinUrl, cancellationToken);
            status = status with { Members = [.. status.Members.Select(MapMember)] };
            var writes = status.Role == "leader" && !isJoinUrl
                ? await _client.GetWriteStatisticsAsync(address, cancellationToken)
                : null;
            if ((status.Role == "leader" || status.Leader is null) && status.Term != _unshardedTerm)
            {
                Shards = await new ShardClient(_client).GetShardsAsync(address, key: null, cancellationToken);
                _unshardedTerm = Shards is null ? status.Term : -1;
            }

            return new Poll(status, writes);
        }
        catch (NodeException e) when (e.GetBaseException() is SocketException socket)
        {
            // The address is left out, because it is often a service name that only this process can resolve.
            return new Poll(Error: $"It cannot be reached: {socket.Message}. If it has stopped, start it again.");
        }
        catch (NodeException e) when (e.IsTimeout)
        {
            return new Poll(Error: "It does not answer this page in time.", IsSilent: true);
        }
        catch (NodeException e)
        {
            return new Poll(Error: e.Message);
        }
    }

    private sealed record Poll(
        ReplicationInfo? Status = null,
        WriteStatisticsInfo? Writes = null,
        string? Error = null,
        bool IsSilent = false,
        long? AnsweredAt = null);
}
