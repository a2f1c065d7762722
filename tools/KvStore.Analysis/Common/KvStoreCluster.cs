using System.Net;
using System.Text.RegularExpressions;
using KvStore.Client;

namespace KvStore.Analysis.Common;

/// <summary>A KvStore cluster.</summary>
/// <param name="maxDelayMs">The upper bound of the simulated lag. The lower bound is 0.</param>
/// <param name="followers">The number of followers.</param>
/// <param name="name">The cluster's name in the results.</param>
public sealed class KvStoreCluster(int maxDelayMs, int followers = 5, string name = "KvStore")
    : LocalCluster(name, followers), IExpandableCluster
{
    /// <summary>The file name of the node's program.</summary>
    public const string NodeAssembly = "KvStore.Node.dll";

    private static readonly HttpMessageHandler Handler = NodeClient.CreateHandler(certificates: null).WithReadRetries();
    private static readonly HttpClient MetricsClient = new(Handler);

    /// <summary>The client for all nodes. Its limits are generous, because a node under full load is slow.</summary>
    public static NodeClient Client { get; } = new(new HttpMessageInvoker(Handler))
    {
        StatusTimeout = TimeSpan.FromSeconds(100),
        OperationTimeout = TimeSpan.FromSeconds(100),
    };

    /// <summary>The full path of the node's directory. By default, the node is the one built with this tool.</summary>
    public string BuildDirectory { get; init => field = Path.GetFullPath(value); } = AppContext.BaseDirectory;

    /// <summary>The size of each node's cache, or null for the node's default.</summary>
    public int? CacheSizeMb { get; init; }

    /// <summary>The limit on each node's garbage-collected heap, or null for none.</summary>
    public long? HeapLimitBytes { get; init; }

    /// <summary>The time limit of a command, or null for the node's default.</summary>
    public TimeSpan? CommandTimeout { get; init; }

    /// <summary>Further environment variables of each node.</summary>
    public List<(string Name, string Value)> Settings { get; } = [];

    /// <summary>The leader's endpoint for Redis clients. A proxy finds those of the followers by itself.</summary>
    public override IPEndPoint RedisEndPoint { get; } = AllocateEndPoints(1)[0];

    /// <summary>
    /// Returns the address at which a node is dialed, and is told whether either end is a spare node. By default, that
    /// is the node's own address.
    /// </summary>
    public Func<IPEndPoint, bool, IPEndPoint> GetPeerEndPoint { get; init; } = static (node, _) => node;

    /// <summary>The value of <c>NODES</c>.</summary>
    public string NodesSetting => ListNodes(isForSpare: false);

    private Uri LeaderUrl => GetUrl(Nodes[0]);

    public static Uri GetUrl(IPEndPoint node) => new($"http://{node}");

    public static string GetSpareId(IPEndPoint node) => $"spare{node.Port}";

    public Task PingAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        Client.GetReplicationAsync(GetUrl(node), isLoadBalancer: false, cancellationToken);

    public Task AddAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        Client.AddMemberAsync(LeaderUrl, Describe(node), cancellationToken);

    /// <summary>Adds a spare node as a read replica.</summary>
    public Task AddReadReplicaAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        Client.AddReadReplicaAsync(LeaderUrl, Describe(node), cancellationToken);

    public async Task<bool> HasJoinedAsync(IPEndPoint node, CancellationToken cancellationToken)
    {
        var info = await Client.GetMembersAsync(LeaderUrl, cancellationToken);
        return !info.Changing
            && info.Members.Any(member => member.Id == GetSpareId(node) && member.Role == MemberInfo.Voter);
    }

    public Task RemoveAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        Client.RemoveMemberAsync(LeaderUrl, GetSpareId(node), cancellationToken);

    /// <summary>Returns the metrics of a node or a proxy, in Prometheus's text format.</summary>
    /// <exception cref="AnalysisException">The request failed.</exception>
    public async Task<string> GetMetricsAsync(IPEndPoint node, CancellationToken cancellationToken)
    {
        try
        {
            return await MetricsClient.GetStringAsync(new Uri(GetUrl(node), "metrics"), cancellationToken);
        }
        catch (Exception e)
            when (e is HttpRequestException or TaskCanceledException && !cancellationToken.IsCancellationRequested)
        {
            throw new AnalysisException($"The metrics of {Name} at {node} cannot be read: {e.Message}", e);
        }
    }

    public override async Task<double?> GetAllocatedBytesAsync(IPEndPoint node, CancellationToken cancellationToken)
    {
        var metrics = await GetMetricsAsync(node, cancellationToken);
        var sample = Regex.Match(metrics, @"(?m)^dotnet_gc_heap_total_allocated\w*(?:\{.*\})? (\S+)");
        return sample.Success ? double.Parse(sample.Groups[1].Value, CultureInfo.InvariantCulture) : null;
    }

    protected override ServerProcess StartNode(int index, string directory)
    {
        List<(string Name, string Value)> environment =
        [
            ("NODE_ID", GetNodeId(index)),
            ("NODES", ListNodes(isForSpare: index >= InitialNodeCount)),
            ("ASPNETCORE_URLS", $"http://{Nodes[index]}"),
            ("DATA_DIR", Path.Combine(directory, "data")),
            ("REDIS_PORT", $"{(index == 0 ? RedisEndPoint : AllocateEndPoints(1)[0]).Port}"),
            ("WRITE_QUORUM", $"{WriteQuorum}"),
            ("MIN_DELAY_MS", "0"),
            ("MAX_DELAY_MS", $"{maxDelayMs}"),
            .. Settings,
        ];
        if (CacheSizeMb is not null)
        {
            environment.Add(("CACHE_SIZE_MB", $"{CacheSizeMb}"));
        }

        if (CommandTimeout is { } timeout)
        {
            environment.Add(("COMMAND_TIMEOUT_MS", $"{(long)timeout.TotalMilliseconds}"));
        }

        if (HeapLimitBytes is not null)
        {
            environment.Add(("DOTNET_GCHeapHardLimit", $"0x{HeapLimitBytes:X}"));
        }

        return new ServerProcess(directory, ["dotnet", Path.Combine(BuildDirectory, NodeAssembly)], environment);
    }

    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        // Only a leader lists followers.
        var status = await Client.GetReplicationAsync(LeaderUrl, isLoadBalancer: false, cancellationToken);
        return status.Followers?.All(follower => follower is { State: "healthy", LagEntries: 0 }) == true;
    }

    protected override async Task<string> GetDigestAsync(IPEndPoint node, CancellationToken cancellationToken)
    {
        var digest = await Client.GetDigestAsync(GetUrl(node), cancellationToken);
        return $"index {digest.Index}, {digest.Count} keys, digest {digest.Digest}";
    }

    private MemberBody Describe(IPEndPoint spare) => new(GetSpareId(spare), $"http://{GetPeerEndPoint(spare, true)}");

    private string ListNodes(bool isForSpare) => string.Join(',', Nodes.Select(
        (node, i) => $"{GetNodeId(i)}=http://{GetPeerEndPoint(node, isForSpare || i >= InitialNodeCount)}"));

    private string GetNodeId(int index) =>
        index == 0 ? "leader" : index < InitialNodeCount ? $"follower{index}" : GetSpareId(Nodes[index]);
}
