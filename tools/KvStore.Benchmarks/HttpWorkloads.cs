using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks;

/// <summary>The rows of <c>--commands</c> that compare the leader's HTTP API with etcd's HTTP gateway.</summary>
internal static class HttpWorkloads
{
    /// <summary>The name by which <c>--rows</c> selects them.</summary>
    public const string Id = "http";

    private const int KeyCount = 10;

    // The large value is the largest that KvStore accepts over HTTP. etcd accepts requests of 1.5 MiB.
    private static readonly (string Name, int ValueBytes, int FirstKey)[] Sizes =
        [("small", CommandTemplate.ElementBytes, 0), ("large", 1 << 20, KeyCount)];

    /// <summary>Returns the workloads. Each small one precedes its large one.</summary>
    public static IEnumerable<Workload> Create() =>
        from isWrite in (bool[])[false, true]
        from size in Sizes
        let title = $"HTTP {(isWrite ? "write" : "read")} vs. etcd, {size.Name}"
        select new Workload(Id, title, WorkloadKind.Http, (round, token) =>
            RunAsync(round, isWrite, size.ValueBytes, size.FirstKey, token))
        {
            HasWrites = isWrite,
        };

    private static async Task<Measurement> RunAsync(
        WorkloadRound round, bool isWrite, int valueBytes, int firstKey, CancellationToken cancellationToken)
    {
        var store = round.System.Cluster.Store;
        var isEtcd = store is EtcdCluster;
        var write = isEtcd ? HttpProtocol.CreateEtcdWrite(valueBytes) : HttpProtocol.CreateWrite(valueBytes);
        var read = isEtcd ? HttpProtocol.CreateEtcdRead() : HttpProtocol.CreateRead();
        if (!isWrite && round.Number == 0)
        {
            var allKeys = Enumerable.Range(firstKey, KeyCount);
            await round.MeasureAsync(store.Nodes[0], () => write, allKeys, TimeSpan.MaxValue, cancellationToken);
        }

        var keys = Enumerable.Range(0, int.MaxValue).Select(request => firstKey + (request % KeyCount));
        return await round.MeasureAsync(
            store.Nodes[0], () => isWrite ? write : read, keys, round.Duration, cancellationToken);
    }
}
