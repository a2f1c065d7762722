using KvStore.Analysis.Common;
using KvStore.Client;

namespace KvStore.Analysis.Quorum;

/// <summary>
/// The <c>quorum</c> command. It measures the write latency of each write quorum, and exits with 1 if a mean disagrees
/// with <see cref="DelayTheory"/> or the replicas do not converge.
/// </summary>
internal sealed class QuorumCommand(TextWriter console)
{
    private const int MaxDelayMs = 1000;

    public async Task<int> RunAsync(QuorumSettings settings, CancellationToken cancellationToken)
    {
        var basePath = OutputFiles.Prepare(settings.Output, "quorum_vs_latency");
        var csvPath = $"{basePath}.csv";
        var plotPath = $"{basePath}.png";
        using var localCluster = settings.Leader is null ? new KvStoreCluster(MaxDelayMs) : null;
        if (localCluster is not null)
        {
            console.WriteLine("Starting a cluster");
            await localCluster.StartAsync(cancellationToken);
        }

        var leaderUrl = ParseUrl(settings.Leader ?? $"http://{localCluster!.Nodes[0]}");
        var nodeUrls = await DiscoverNodesAsync(leaderUrl, cancellationToken);
        var lag = await KvStoreCluster.Client.GetLagAsync(leaderUrl, cancellationToken);
        var theory = new DelayTheory(Followers: nodeUrls.Count - 1, lag.MinDelayMs, lag.MaxDelayMs);

        console.WriteLine("Warming up");
        var experiment = new QuorumExperiment(nodeUrls, settings.Writes);
        var results = await experiment.RunAsync(result => PrintResult(result, theory), cancellationToken);

        var subtitle = $"{settings.Writes} writes per W, {QuorumExperiment.Concurrency} in flight, "
            + $"{theory.Followers} followers, lag {theory.MinDelayMs} to {theory.MaxDelayMs} ms";
        QuorumPlot.Save(results, theory, subtitle, plotPath);
        await File.WriteAllLinesAsync(csvPath, FormatCsv(results), cancellationToken);
        if (settings.Explain)
        {
            console.WriteLine(Explain(results, theory));
        }

        console.WriteLine($"Saved {plotPath} and {csvPath}");
        var failures = results.SelectMany(result => result.GetFailures(theory)).ToList();
        if (failures.Count > 0)
        {
            console.WriteLine(string.Join('\n', failures));
            return 1;
        }

        console.WriteLine($"All {nodeUrls.Count} replicas are identical, and every mean agrees with the theory.");
        return 0;
    }

    private static Uri ParseUrl(string text) => NodeAddress.ParseUrl(text)
        ?? throw new AnalysisException($"'{text}' is not a node's URL, such as http://localhost:8000.");

    // Returns the URLs of all nodes, leader first.
    private static async Task<List<Uri>> DiscoverNodesAsync(Uri leaderUrl, CancellationToken cancellationToken)
    {
        var info = await KvStoreCluster.Client.GetInfoAsync(leaderUrl, isLoadBalancer: false, cancellationToken);
        return info.Followers is { } followers
            ? [leaderUrl, .. followers.Select(ParseUrl)]
            : throw new AnalysisException($"{leaderUrl} is not the leader. Its response to GET / names the leader.");
    }

    private static string Explain(IReadOnlyList<QuorumResult> results, DelayTheory theory)
    {
        var followers = theory.Followers;
        var first = results[0];
        var last = results[^1];
        var expectedIncreaseMs = (theory.MaxDelayMs - theory.MinDelayMs) / (followers + 1);
        var measuredIncreasesMs = results.Zip(
            results.Skip(1), (previous, next) => Math.Round(next.Latency.Mean - previous.Latency.Mean));
        return $"""
            The leader sends each write to all {followers} followers at once, and each delays it by a random lag.
            The leader responds on the W-th acknowledgement, so a write takes as long as the W-th fastest follower.
            The mean latency was {first.Latency.Mean:0} ms with W=1, and {last.Latency.Mean:0} ms with W={followers}.
            In theory, each additional acknowledgement adds (max − min) / (n + 1) = {expectedIncreaseMs:0} ms.
            The measured increases were {string.Join(", ", measuredIncreasesMs)} ms.
            A small quorum only postpones the wait: until the replicas converge, a read from a follower can be stale.
            Convergence took {first.ConvergenceMs:0} ms with W=1, and {last.ConvergenceMs:0} ms with W={followers}.
            """;
    }

    private static IEnumerable<string> FormatCsv(IEnumerable<QuorumResult> results)
    {
        yield return "write_quorum,sent_after_ms,latency_ms,outcome";
        foreach (var result in results)
        {
            foreach (var write in result.Writes)
            {
                yield return $"{result.WriteQuorum},{write.SentAfterMs:0.000},{write.LatencyMs:0.000},{write.Outcome}";
            }
        }
    }

    private void PrintResult(QuorumResult result, DelayTheory theory) => console.WriteLine(
        $"W={result.WriteQuorum}: mean {result.Latency.Mean:0} ms (theory {theory.MeanMs(result.WriteQuorum):0} ms), "
        + $"p95 {result.Latency.P95:0} ms, converged after {result.ConvergenceMs:0} ms");
}
