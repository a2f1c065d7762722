namespace KvStore.Web.Cluster;

/// <summary>Asks every node again and again, and tells the page what is known.</summary>
/// <param name="nodes">All nodes, before anybody was asked.</param>
/// <param name="client">Asks them.</param>
internal sealed class ClusterMonitor(IReadOnlyList<NodeView> nodes, NodeClient client) : BackgroundService
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan PauseWhileNobodyLooks = TimeSpan.FromSeconds(2);

    private readonly NodeView[] _nodes = [.. nodes];

    /// <summary>Raised a few times a second, on a thread of the pool.</summary>
    public event Action? Changed;

    /// <summary>What is known now.</summary>
    public ClusterView Current { get; private set; } = new(nodes);

    /// <summary>The newest failover.</summary>
    public FailoverTimeline Story { get; } = new();

    /// <summary>What each write quorum costs.</summary>
    public QuorumCosts Costs { get; } = new();

    /// <summary>Cuts a node off from the others, which begins a story.</summary>
    /// <exception cref="NodeException">The node does not answer, or says no.</exception>
    public async Task CutOffAsync(NodeView node, int seconds, CancellationToken cancellationToken)
    {
        await client.AdministerAsync(node.Address, $"/admin/cut/{seconds}", null, cancellationToken);
        lock (Story)
        {
            Story.CutOff(node, seconds, DateTimeOffset.UtcNow);
        }
    }

    // Each node in a loop of its own: one that hangs holds up nobody else.
    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        Task.WhenAll(_nodes.Select(node => AskAsync(node.Index, stoppingToken)).Append(LookAsync(stoppingToken)));

    private async Task LookAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            await Task.Delay(Pause, stoppingToken);
            Current = new([.. _nodes]);
            Costs.Look(Current);
            lock (Story)
            {
                Story.Look(Current, DateTimeOffset.UtcNow);
            }

            Changed?.Invoke();
        }
    }

    private async Task AskAsync(int index, CancellationToken stoppingToken)
    {
        while (true)
        {
            var node = _nodes[index];
            try
            {
                var says = await client.GetAsync<ReplicationInfo>(node.Address, "/replication", stoppingToken);
                var writes = says.Role != "leader" ? null
                    : await client.GetAsync<WriteStatisticsInfo>(node.Address, "/replication/writes", stoppingToken);
                _nodes[index] = node with { Says = says, Writes = writes, Error = null };
            }
            catch (NodeException e)
            {
                _nodes[index] = node with { Says = null, Writes = null, Error = e.Message };
            }

            await Task.Delay(Changed is null ? PauseWhileNobodyLooks : Pause, stoppingToken);
        }
    }
}
