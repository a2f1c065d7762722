namespace KvStore.Web.Cluster;

/// <summary>Polls every node in the background and publishes the results to the open pages.</summary>
/// <param name="nodes">The nodes, in their state before the first poll.</param>
/// <param name="client">The client that sends the requests.</param>
internal sealed class ClusterMonitor(IReadOnlyList<NodeView> nodes, NodeClient client) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    // Replaces PollInterval while no browser has the page open.
    private static readonly TimeSpan IdlePollInterval = TimeSpan.FromSeconds(2);

    private readonly NodeView[] _nodes = [.. nodes];
    private readonly Lock _failoverLock = new();

    /// <summary>Raised on a thread-pool thread each time <see cref="Current"/> is replaced.</summary>
    public event Action? Changed;

    /// <summary>The latest view of the cluster.</summary>
    public ClusterView Current { get; private set; } = new(nodes);

    /// <summary>The timeline of the latest failover.</summary>
    public FailoverTimeline Failover { get; } = new();

    /// <summary>The measured and expected latency of each write quorum.</summary>
    public QuorumLatencyTracker Latencies { get; } = new();

    /// <summary>Isolates a node from its peers and records that in the failover timeline.</summary>
    /// <exception cref="NodeException">The node did not respond, or rejected the request.</exception>
    public async Task IsolateAsync(NodeView node, int seconds, CancellationToken cancellationToken)
    {
        await client.PostAdminAsync(node.Address, $"/admin/cut/{seconds}", body: null, cancellationToken);
        lock (_failoverLock)
        {
            Failover.RecordIsolation(node, seconds, DateTimeOffset.UtcNow);
        }
    }

    // Each node has its own polling loop, so an unresponsive node does not delay updates from the others.
    protected override Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var pollers = _nodes.Select(node => PollNodeAsync(node.Index, stoppingToken));
        return Task.WhenAll(pollers.Append(PublishViewsAsync(stoppingToken)));
    }

    private async Task PublishViewsAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            await Task.Delay(PollInterval, stoppingToken);
            Current = new ClusterView([.. _nodes]);
            Latencies.Update(Current);
            lock (_failoverLock)
            {
                Failover.Update(Current, DateTimeOffset.UtcNow);
            }

            Changed?.Invoke();
        }
    }

    private async Task PollNodeAsync(int index, CancellationToken stoppingToken)
    {
        while (true)
        {
            var node = _nodes[index];
            try
            {
                var status = await client.GetAsync<ReplicationInfo>(node.Address, "/replication", stoppingToken);
                var writes = status.Role == "leader"
                    ? await client.GetAsync<WriteStatisticsInfo>(node.Address, "/replication/writes", stoppingToken)
                    : null;
                _nodes[index] = node with { Status = status, Writes = writes, Error = null };
            }
            catch (NodeException e)
            {
                _nodes[index] = node with { Status = null, Writes = null, Error = e.Message };
            }

            await Task.Delay(Changed is null ? IdlePollInterval : PollInterval, stoppingToken);
        }
    }
}
