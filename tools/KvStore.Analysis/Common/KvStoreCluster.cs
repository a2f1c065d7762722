using System.Net;

namespace KvStore.Analysis.Common;

/// <summary>A KvStore cluster.</summary>
/// <param name="maxDelayMs">The upper bound of the simulated lag. The lower bound is 0.</param>
/// <param name="followers">The number of followers.</param>
/// <param name="name">The cluster's name in the results.</param>
internal sealed class KvStoreCluster(int maxDelayMs, int followers = 5, string name = "KvStore")
    : LocalCluster(name, followers), IExpandableCluster
{
    /// <summary>The file name of the node's program.</summary>
    public const string NodeAssembly = "KvStore.Node.dll";

    /// <summary>The full path of the node's directory. By default, the node is the one built with this tool.</summary>
    public string BuildDirectory { get; init; } = AppContext.BaseDirectory;

    /// <summary>The size of each node's cache, or null for the node's default.</summary>
    public int? CacheSizeMb { get; init; }

    /// <summary>The leader's endpoint for Redis clients. The followers serve only HTTP.</summary>
    public IPEndPoint RedisEndPoint { get; } = AllocateEndPoints(1)[0];

    /// <summary>The value of <c>NODES</c>.</summary>
    public string NodesSetting => string.Join(',', Nodes.Select((node, i) => $"{GetNodeId(i)}=http://{node}"));

    private string MembersUrl => $"http://{Nodes[0]}/admin/members";

    public Task PingAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        NodeApi.GetAsync($"http://{node}/replication", cancellationToken);

    public Task AddAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        NodeApi.PostAsync(MembersUrl, new { id = GetSpareId(node), url = $"http://{node}" }, cancellationToken);

    public async Task<bool> HasJoinedAsync(IPEndPoint node, CancellationToken cancellationToken)
    {
        var info = await NodeApi.GetAsync(MembersUrl, cancellationToken);
        return !info.GetProperty("changing").GetBoolean()
            && info.GetProperty("members").EnumerateArray().Any(member =>
                member.GetProperty("id").ValueEquals(GetSpareId(node))
                && member.GetProperty("role").ValueEquals("voter"));
    }

    public Task RemoveAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        NodeApi.DeleteAsync($"{MembersUrl}/{GetSpareId(node)}", cancellationToken);

    protected override ServerProcess StartNode(int index, string directory)
    {
        List<(string Name, string Value)> environment =
        [
            ("NODE_ID", GetNodeId(index)),
            ("NODES", NodesSetting),
            ("ASPNETCORE_URLS", $"http://{Nodes[index]}"),
            ("DATA_DIR", Path.Combine(directory, "data")),
            ("REDIS_PORT", index == 0 ? $"{RedisEndPoint.Port}" : ""),
            ("WRITE_QUORUM", $"{WriteQuorum}"),
            ("MIN_DELAY_MS", "0"),
            ("MAX_DELAY_MS", $"{maxDelayMs}"),
        ];
        if (CacheSizeMb is not null)
        {
            environment.Add(("CACHE_SIZE_MB", $"{CacheSizeMb}"));
        }

        return new ServerProcess(directory, ["dotnet", Path.Combine(BuildDirectory, NodeAssembly)], environment);
    }

    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        // Only a leader lists followers.
        var status = await NodeApi.GetAsync($"http://{Nodes[0]}/replication", cancellationToken);
        return status.TryGetProperty("followers", out var progress)
            && progress.EnumerateArray().All(follower =>
                follower.GetProperty("state").ValueEquals("healthy")
                && follower.GetProperty("lag_entries").GetInt64() == 0);
    }

    protected override async Task<string> GetDigestAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        (await NodeApi.GetAsync($"http://{node}/replication/digest", cancellationToken)).ToString();

    private static string GetSpareId(IPEndPoint node) => $"spare{node.Port}";

    private string GetNodeId(int index) =>
        index == 0 ? "leader" : index < InitialNodeCount ? $"follower{index}" : GetSpareId(Nodes[index]);
}
