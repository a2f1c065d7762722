using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>The result of comparing the digests of the replicas once.</summary>
/// <param name="Digests">Of the nodes that have answered.</param>
/// <param name="UnknownIds">The other nodes.</param>
internal sealed record ReplicaComparison(IReadOnlyList<DigestInfo> Digests, IReadOnlyList<string> UnknownIds)
{
    private readonly long _takenAt = Stopwatch.GetTimestamp();

    public TimeSpan Age => Stopwatch.GetElapsedTime(_takenAt);

    /// <summary>Asks every node but the learners.</summary>
    public static async Task<ReplicaComparison> RunAsync(
        NodeClient client, ClusterStatus view, CancellationToken cancellationToken)
    {
        var nodes = view.Nodes.Where(node => !node.IsLearner).ToList();
        var digests = await Task.WhenAll(nodes.Select(TryGetDigestAsync));
        var unknown = nodes.Where((_, i) => digests[i] is null);
        return new([.. digests.OfType<DigestInfo>()], [.. unknown.Select(node => node.Id)]);

        async Task<DigestInfo?> TryGetDigestAsync(PolledNode node)
        {
            try
            {
                return node.Status is null ? null : await client.GetDigestAsync(node.Address, cancellationToken);
            }
            catch (NodeException)
            {
                return null;
            }
        }
    }

    /// <summary>Returns the result, with node names between backticks.</summary>
    public override string ToString()
    {
        // Digests of different log indexes can differ. Convergence requires those of the same index to be equal.
        var distinctCount = Digests.Distinct().Count();
        var unknown = $"Unknown for {string.Join(", ", UnknownIds.Select(id => $"`{id}`"))}, which did not answer.";
        var result = distinctCount switch
        {
            _ when distinctCount > Digests.DistinctBy(digest => digest.Index).Count() =>
                "The replicas have diverged. This is a bug; please report it.",
            > 1 => "Some replicas were behind. Compare again after writes stop.",
            1 when UnknownIds is [] => $"All replicas were identical at index {Digests[0].Index:N0}.",
            _ when Digests.Count > 1 => $"{Digests.Count} replicas were identical at index {Digests[0].Index:N0}.",
            _ => "Too few replicas answered.",
        };
        return UnknownIds is [] ? result : $"{result} {unknown}";
    }
}
