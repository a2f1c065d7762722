using System.Net;

namespace KvStore.Analysis.Common;

/// <summary>KvStore, from the same build as this program.</summary>
internal sealed class KvStoreCluster(int maxDelayMs, int followers = 5) : LocalCluster("KvStore", followers)
{
    /// <summary>Where the leader serves Redis clients.</summary>
    public IPEndPoint RedisAddress { get; } = TakePorts(1)[0];

    protected override ServerProcess StartNode(int number, string folder) => new(
        folder,
        ["dotnet", Path.Combine(AppContext.BaseDirectory, "KvStore.Node.dll")],
        ("NODE_ID", IdOf(number)),
        ("NODES", string.Join(',', Nodes.Select((node, i) => $"{IdOf(i)}=http://{node}"))),
        ("ASPNETCORE_URLS", $"http://{Nodes[number]}"),
        ("DATA_DIR", Path.Combine(folder, "data")),
        ("REDIS_PORT", number == 0 ? $"{RedisAddress.Port}" : ""),
        ("WRITE_QUORUM", $"{WriteQuorum}"),
        ("MIN_DELAY_MS", "0"),
        ("MAX_DELAY_MS", $"{maxDelayMs}"));

    protected override async Task<bool> IsInStepAsync(CancellationToken cancellationToken) =>
        (await NodeApi.AskAsync($"http://{Nodes[0]}/replication", null, cancellationToken))
                .TryGetProperty("followers", out var followers)
            && followers.EnumerateArray().All(follower =>
                follower.GetProperty("state").ValueEquals("healthy")
                && follower.GetProperty("lag_entries").GetInt64() == 0);

    protected override async Task<string> DigestAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        $"{await NodeApi.AskAsync($"http://{node}/replication/digest", null, cancellationToken)}";

    private static string IdOf(int number) => number == 0 ? "leader" : $"follower{number}";
}
