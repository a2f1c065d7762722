using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>One column of the comparison: a store, with or without <c>WAIT</c>.</summary>
internal sealed record WorkloadSystem(SystemRole Role, LocalCluster Cluster, ReplicaWait? Wait = null)
{
    /// <summary>The system's name in the results.</summary>
    public string Name =>
        Cluster.Store.Name + (Role == SystemRole.Direct ? ", direct" : Wait is null ? "" : $", {Wait}");
}

/// <summary>The part that a system plays in the ratios.</summary>
internal enum SystemRole
{
    /// <summary>The build of KvStore that is being measured, through its primary endpoint.</summary>
    KvStore,

    /// <summary>The measured build, on its leader's port.</summary>
    Direct,

    /// <summary>Another build of KvStore.</summary>
    Baseline,

    /// <summary>Redis, to which <see cref="Workload.Target"/> refers.</summary>
    Redis,

    /// <summary>Redis with <c>WAIT</c>, to which <see cref="Workload.TargetWithWait"/> refers.</summary>
    RedisWithWait,

    /// <summary>A system that is only shown for comparison.</summary>
    Other,
}
