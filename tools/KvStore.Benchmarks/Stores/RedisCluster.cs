using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Stores;

/// <summary>
/// A Redis Cluster with the settings of a <see cref="RedisReplicationGroup"/>. Its first nodes are the primaries, which
/// have equal ranges of slots in that order.
/// </summary>
/// <param name="replicas">The number of replicas of each primary.</param>
internal sealed class RedisCluster(string name, int primaries, int replicas)
    : LocalCluster(name, followers: (primaries * (replicas + 1)) - 1)
{
    private const int SlotCount = 16_384;

    private readonly IPEndPoint[] _buses = AllocateEndPoints(primaries * (replicas + 1));

    protected override ServerProcess StartNode(int index, string directory) => new(
        directory,
        [
            "redis-server",
            "--bind", "127.0.0.1",
            "--port", $"{Nodes[index].Port}",
            "--save", "",
            "--cluster-enabled", "yes",
            "--cluster-port", $"{_buses[index].Port}",
            .. RedisReplicationGroup.DurableOptions,
        ]);

    // Also forms the cluster. A command that comes too early, or again, is refused and changes nothing.
    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        var isReady = true;
        for (var index = 0; index < Nodes.Count; index++)
        {
            var info = await ExecuteAsync(index, "INFO") + await ExecuteAsync(index, "CLUSTER INFO");
            if (info.Contains("cluster_known_nodes:1\r") && index > 0)
            {
                await ExecuteAsync(index, $"CLUSTER MEET 127.0.0.1 {Nodes[0].Port} {_buses[0].Port}");
            }

            if (index < primaries)
            {
                var size = SlotCount / primaries;
                await ExecuteAsync(index, $"CLUSTER ADDSLOTSRANGE {index * size} {((index + 1) * size) - 1}");
            }
            else if (info.Contains("role:master"))
            {
                var primaryId = (await ExecuteAsync(index % primaries, "CLUSTER MYID")).Split('\n')[^1];
                await ExecuteAsync(index, $"CLUSTER REPLICATE {primaryId}");
            }

            isReady &= info.Contains("cluster_state:ok")
                && info.Contains("aof_rewrite_in_progress:0")
                && info.Contains("aof_rewrite_scheduled:0")
                && (index < primaries || info.Contains("master_link_status:up"));
        }

        return isReady;

        Task<string> ExecuteAsync(int index, string command) =>
            RedisReplicationGroup.ExecuteAsync(Nodes[index], command, cancellationToken);
    }
}
