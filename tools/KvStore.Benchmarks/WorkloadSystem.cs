using System.Net;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks;

/// <summary>One column of the comparison: a store, with or without <c>WAIT</c>.</summary>
internal sealed record WorkloadSystem(SystemRole Role, LocalCluster Cluster, ReplicaWait? Wait = null)
{
    /// <summary>The system's name in the results.</summary>
    public string Name =>
        Cluster.Store.Name + Role switch
        {
            SystemRole.Direct => ", direct",
            SystemRole.Reader => ", reader",
            _ => Wait is null ? "" : $", {Wait}",
        };

    /// <summary>Where the clients connect.</summary>
    public IPEndPoint EndPoint =>
        Role == SystemRole.Reader ? ((KvStoreProxy)Cluster).ReaderEndPoint : Cluster.RedisEndPoint;

    /// <summary>Returns whether the system has a result of its own for a workload.</summary>
    public bool Runs(Workload workload) => (workload.Kind, Role) switch
    {
        (WorkloadKind.Http, _) => Role is SystemRole.KvStore or SystemRole.Baseline or SystemRole.Etcd,
        (WorkloadKind.Transfer, SystemRole.KvStore or SystemRole.Baseline) =>
            ExternalProgram.HasTool((KvStoreCluster)Cluster.Store),
        (WorkloadKind.Transfer, _) => Role == SystemRole.Redis,
        (_, SystemRole.Etcd) => false,
        _ => workload.HasWrites ? Role != SystemRole.Reader : Wait is null,
    };
}

/// <summary>The part that a system plays in the ratios.</summary>
internal enum SystemRole
{
    /// <summary>The build of KvStore that is being measured, through its primary endpoint.</summary>
    KvStore,

    /// <summary>The measured build, on its leader's port.</summary>
    Direct,

    /// <summary>The measured build, through its reader endpoint.</summary>
    Reader,

    /// <summary>Another build of KvStore.</summary>
    Baseline,

    /// <summary>Redis, to which <see cref="Workload.Target"/> refers.</summary>
    Redis,

    /// <summary>Redis with <c>WAIT</c>, to which <see cref="Workload.TargetWithWait"/> refers.</summary>
    RedisWithWait,

    /// <summary>etcd, which takes the place of Redis in the HTTP workloads.</summary>
    Etcd,

    /// <summary>A system that is only shown for comparison.</summary>
    Other,
}
