using System.Net;

namespace KvStore.Analysis.Common;

/// <summary>A KvStore cluster that runs the node built together with this tool.</summary>
/// <param name="maxDelayMs">The upper bound of the simulated lag. The lower bound is 0.</param>
/// <param name="followers">The number of followers.</param>
internal sealed class KvStoreCluster(int maxDelayMs, int followers = 5) : LocalCluster("KvStore", followers)
{
    /// <summary>The leader's endpoint for Redis clients. The followers serve only HTTP.</summary>
    public IPEndPoint RedisEndPoint { get; } = AllocateEndPoints(1)[0];

    protected override ServerProcess StartNode(int index, string directory) => new(
        directory,
        ["dotnet", Path.Combine(AppContext.BaseDirectory, "KvStore.Node.dll")],
        ("NODE_ID", GetNodeId(index)),
        ("NODES", string.Join(',', Nodes.Select((node, i) => $"{GetNodeId(i)}=http://{node}"))),
        ("ASPNETCORE_URLS", $"http://{Nodes[index]}"),
        ("DATA_DIR", Path.Combine(directory, "data")),
        ("REDIS_PORT", index == 0 ? $"{RedisEndPoint.Port}" : ""),
        ("WRITE_QUORUM", $"{WriteQuorum}"),
        ("MIN_DELAY_MS", "0"),
        ("MAX_DELAY_MS", $"{maxDelayMs}"));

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

    private static string GetNodeId(int index) => index == 0 ? "leader" : $"follower{index}";
}
