using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Stores;

/// <summary>The two endpoints of a <see cref="KvStoreCluster"/>. Its only process is the proxy.</summary>
internal sealed class KvStoreProxy(KvStoreCluster cluster) : LocalCluster($"{cluster.Name} proxy", followers: 0)
{
    public override LocalCluster Store => cluster;

    public override IPEndPoint RedisEndPoint { get; } = AllocateEndPoints(1)[0];

    public IPEndPoint ReaderEndPoint { get; } = AllocateEndPoints(1)[0];

    /// <summary>Waits until the reader endpoint can use every node.</summary>
    public Task WaitForReadersAsync(CancellationToken cancellationToken) => WaitUntilAsync(
        async token =>
        {
            var metrics = await cluster.GetMetricsAsync(Nodes[0], token);
            return metrics.AsSpan().Count("\nkvstore_proxy_reader_clients{") == cluster.Nodes.Count;
        },
        "the reader endpoint did not find every follower",
        cancellationToken);

    protected override ServerProcess StartNode(int index, string directory) => new(
        directory,
        ["dotnet", Path.Combine(cluster.BuildDirectory, KvStoreCluster.NodeAssembly), "proxy"],
        ("CLUSTER_SECRET", cluster.Settings.Find(setting => setting.Name == "CLUSTER_SECRET").Value ?? ""),
        ("NODES", cluster.NodesSetting),
        ("ASPNETCORE_URLS", $"http://{Nodes[0]}"),
        ("READER_PORT", $"{ReaderEndPoint.Port}"),
        ("REDIS_PORT", $"{RedisEndPoint.Port}"));

    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        var url = KvStoreCluster.GetUrl(Nodes[0]);
        var info = await KvStoreCluster.Client.GetInfoAsync(url, isLoadBalancer: false, cancellationToken);
        return info.Role == "leader";
    }
}
