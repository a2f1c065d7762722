using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>What a store's processes have used: since they started, or for one request.</summary>
/// <param name="FollowersCpuUs">The total for all followers.</param>
/// <param name="LeaderBytes">What the leader has allocated on its garbage-collected heap; null if unknown.</param>
/// <param name="FollowerBytes">The same for one follower.</param>
internal readonly record struct ResourceUsage(
    double LeaderCpuUs, double FollowersCpuUs, double? LeaderBytes = null, double? FollowerBytes = null)
{
    /// <summary>How long after the last write KvStore can start a compaction.</summary>
    public static readonly TimeSpan CompactionDelay = TimeSpan.FromSeconds(6.5);

    // A store is idle once its processes together use less than a tenth of a processor.
    private const double IdleShare = 0.1;

    private static readonly TimeSpan IdleInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan MaxIdleWait = TimeSpan.FromSeconds(20);

    /// <summary>The CPU time of the primary endpoint; null without one.</summary>
    public double? ProxyCpuUs { get; init; }

    /// <summary>The part of it that was spent in the kernel.</summary>
    public double? ProxyKernelUs { get; init; }

    /// <summary>Reads the CPU times.</summary>
    public static ResourceUsage Read(LocalCluster cluster)
    {
        var nodes = cluster.Store.Processes;
        var proxy = cluster.Store == cluster ? null : cluster.Processes[0];
        return new(nodes[0].GetCpuTimeUs(), nodes.Skip(1).Sum(process => process.GetCpuTimeUs()))
        {
            ProxyCpuUs = proxy?.GetCpuTimeUs(),
            ProxyKernelUs = proxy?.GetKernelTimeUs(),
        };
    }

    /// <summary>Reads everything, once the store has done the work that it had put off, such as compactions.</summary>
    /// <remarks>The CPU times leave out the idle intervals after the first, which has the last apply.</remarks>
    public static async Task<ResourceUsage> ReadWhenIdleAsync(LocalCluster cluster, CancellationToken cancellationToken)
    {
        await cluster.Store.WaitForFollowersAsync(cancellationToken);
        var usage = Read(cluster);
        var previous = usage;
        var idleTime = TimeSpan.Zero;
        var minIdleTime = cluster.Store is KvStoreCluster ? CompactionDelay : IdleInterval;
        for (var waited = TimeSpan.Zero; idleTime < minIdleTime && waited < MaxIdleWait; waited += IdleInterval)
        {
            await Task.Delay(IdleInterval, cancellationToken);
            var current = Read(cluster);
            var (leaderUs, followersUs, _, _) = current.Subtract(previous, requests: 1);
            previous = current;
            idleTime += IdleInterval;
            if (waited == TimeSpan.Zero || leaderUs + followersUs >= IdleShare * IdleInterval.TotalMicroseconds)
            {
                usage = usage with
                {
                    LeaderCpuUs = usage.LeaderCpuUs + leaderUs,
                    FollowersCpuUs = usage.FollowersCpuUs + followersUs,
                };
                idleTime = TimeSpan.Zero;
            }
        }

        return await usage.WithAllocationsAsync(cluster, cancellationToken);
    }

    /// <summary>Adds what the leader and a follower have allocated so far.</summary>
    public async Task<ResourceUsage> WithAllocationsAsync(LocalCluster cluster, CancellationToken cancellationToken) =>
        this with
        {
            LeaderBytes = await cluster.Store.GetAllocatedBytesAsync(cluster.Store.Nodes[0], cancellationToken),
            FollowerBytes = await cluster.Store.GetAllocatedBytesAsync(cluster.Store.Nodes[^1], cancellationToken),
        };

    /// <summary>Returns the usage for each of the requests since an earlier reading.</summary>
    public ResourceUsage Subtract(in ResourceUsage earlier, long requests) => new(
        (LeaderCpuUs - earlier.LeaderCpuUs) / requests,
        (FollowersCpuUs - earlier.FollowersCpuUs) / requests,
        (LeaderBytes - earlier.LeaderBytes) / requests,
        (FollowerBytes - earlier.FollowerBytes) / requests)
    {
        ProxyCpuUs = (ProxyCpuUs - earlier.ProxyCpuUs) / requests,
        ProxyKernelUs = (ProxyKernelUs - earlier.ProxyKernelUs) / requests,
    };
}
