using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Stores;

/// <summary>The clusters of one run, which are disposed together.</summary>
internal sealed class ClusterList : List<LocalCluster>, IDisposable
{
    public void Dispose() => ForEach(cluster => cluster.Dispose());
}
