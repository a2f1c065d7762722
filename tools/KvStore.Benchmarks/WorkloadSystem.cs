using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>One column of the comparison: a store, with or without <c>WAIT</c>.</summary>
/// <param name="WaitReplicas">The replica count of the <c>WAIT</c> that follows each write, or 0 for none.</param>
internal sealed record WorkloadSystem(SystemRole Role, LocalCluster Cluster, int WaitReplicas = 0)
{
    /// <summary>The system's name in the results.</summary>
    public string Name => WaitReplicas == 0 ? Cluster.Name : $"{Cluster.Name}, WAIT {WaitReplicas}";
}

/// <summary>The part that a system plays in the ratios.</summary>
internal enum SystemRole
{
    /// <summary>The build of KvStore that is being measured.</summary>
    KvStore,

    /// <summary>The measured build, through its primary endpoint.</summary>
    Endpoint,

    /// <summary>Another build of KvStore.</summary>
    Baseline,

    /// <summary>Redis, to which <see cref="Workload.Target"/> refers.</summary>
    Redis,

    /// <summary>Redis with <c>WAIT</c>, to which <see cref="Workload.TargetWithWait"/> refers.</summary>
    RedisWithWait,

    /// <summary>A system that is only shown for comparison.</summary>
    Other,
}
