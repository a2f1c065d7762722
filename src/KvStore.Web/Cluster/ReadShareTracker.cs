using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>
/// Derives each node's share of the recent reads from the nodes' counters. One thread updates it, and any can read it.
/// </summary>
internal sealed class ReadShareTracker
{
    /// <summary>How long a read counts as recent.</summary>
    public static readonly TimeSpan Window = TimeSpan.FromSeconds(10);

    private readonly Queue<(DateTimeOffset At, string NodeId, long Reads)> _increases = [];
    private ClusterStatus? _previous;
    private volatile Dictionary<string, long> _recentReads = [];

    /// <summary>Returns a node's share, from 0 to 1; null if no node has served a read recently.</summary>
    public double? GetShare(string nodeId)
    {
        var reads = _recentReads;
        return reads.Count == 0 ? null : (double)reads.GetValueOrDefault(nodeId) / reads.Values.Sum();
    }

    /// <summary>Adds the reads since the previous view, and forgets those before the <see cref="Window"/>.</summary>
    public void Update(ClusterStatus view, DateTimeOffset now)
    {
        foreach (var node in view.Nodes)
        {
            // The difference is negative after a restart, and null unless the node is reachable in both views.
            var increase = node.Status?.ClientReads - _previous?.Find(node.Id)?.Status?.ClientReads;
            if (increase > 0)
            {
                _increases.Enqueue((now, node.Id, increase.Value));
            }
        }

        while (_increases.TryPeek(out var oldest) && now - oldest.At >= Window)
        {
            _increases.Dequeue();
        }

        _previous = view;
        _recentReads = _increases
            .GroupBy(increase => increase.NodeId, increase => increase.Reads)
            .ToDictionary(reads => reads.Key, reads => reads.Sum());
    }
}
