using KvStore.Analysis.Common;
using KvStore.Client;

namespace KvStore.Analysis.Quorum;

/// <summary>Sends a batch of writes with each write quorum, and waits for the replicas to converge after it.</summary>
/// <param name="nodeUrls">The URLs of all nodes, leader first. No other client may write during the experiment.</param>
/// <param name="writesPerQuorum">The size of each batch.</param>
internal sealed class QuorumExperiment(IReadOnlyList<Uri> nodeUrls, int writesPerQuorum)
{
    /// <summary>The number of writes in flight.</summary>
    public const int Concurrency = 10;

    private const int KeyCount = 10;

    // Tiered compilation optimizes a method only after many calls, and competes with the writes for CPU while it does.
    // The warm-up has two passes, so that it also absorbs the compilation caused by the first convergence check.
    private const int WarmUpPasses = 2;
    private const int BatchesPerWarmUpPass = 5;

    private static readonly TimeSpan ConvergenceTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(5);

    private static NodeClient Client => KvStoreCluster.Client;

    private Uri LeaderUrl => nodeUrls[0];

    /// <summary>Runs the experiment, then restores the cluster's original write quorum.</summary>
    /// <param name="onResult">Called as soon as each write quorum has been measured.</param>
    /// <param name="cancellationToken">Cancels the experiment. The write quorum is still restored.</param>
    public async Task<IReadOnlyList<QuorumResult>> RunAsync(
        Action<QuorumResult> onResult, CancellationToken cancellationToken)
    {
        var originalQuorum = (await Client.GetWriteQuorumAsync(LeaderUrl, cancellationToken)).Quorum;
        var status = await Client.GetReplicationAsync(LeaderUrl, isLoadBalancer: false, cancellationToken);
        try
        {
            await WarmUpAsync(cancellationToken);
            var results = new List<QuorumResult>();
            for (var quorum = 1; quorum < nodeUrls.Count; quorum++)
            {
                await Client.SetWriteQuorumAsync(LeaderUrl, quorum, cancellationToken);
                var writes = await SendWritesAsync(writesPerQuorum, cancellationToken);
                var convergenceMs = await WaitForConvergenceAsync(cancellationToken);
                var result = new QuorumResult(quorum, writes, convergenceMs);
                results.Add(result);
                onResult(result);
            }

            return results;
        }
        finally
        {
            if (status.WriteQuorumIsDefault is true)
            {
                await Client.ResetWriteQuorumAsync(LeaderUrl, CancellationToken.None);
            }
            else
            {
                await Client.SetWriteQuorumAsync(LeaderUrl, originalQuorum, CancellationToken.None);
            }
        }
    }

    private async Task WarmUpAsync(CancellationToken cancellationToken)
    {
        await Client.SetWriteQuorumAsync(LeaderUrl, 1, cancellationToken);
        for (var pass = 0; pass < WarmUpPasses; pass++)
        {
            await SendWritesAsync(BatchesPerWarmUpPass * writesPerQuorum, cancellationToken);
            await WaitForConvergenceAsync(cancellationToken);
        }
    }

    private async Task<IReadOnlyList<MeasuredWrite>> SendWritesAsync(int count, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var writes = new List<MeasuredWrite>();
        var options = new ParallelOptions
        {
            MaxDegreeOfParallelism = Concurrency,
            CancellationToken = cancellationToken,
        };
        await Parallel.ForAsync(0, count, options, WriteAsync);
        return writes;

        async ValueTask WriteAsync(int number, CancellationToken token)
        {
            var sentAfter = Stopwatch.GetElapsedTime(start);
            var write = new WriteBody($"experiment-{number % KeyCount}", $"{number}");
            var outcome = MeasuredWrite.Success;
            try
            {
                await Client.WriteAsync(LeaderUrl, write, traceId: null, token);
            }
            catch (NodeException e) when (e.Outcome is { } failure)
            {
                outcome = failure;
            }

            var latency = Stopwatch.GetElapsedTime(start) - sentAfter;
            lock (writes)
            {
                writes.Add(new MeasuredWrite(sentAfter.TotalMilliseconds, latency.TotalMilliseconds, outcome));
            }
        }
    }

    // Returns the milliseconds until the leader's whole log is visible on every follower; null if the replicas do not
    // converge. The digests are only a check: they cover the applied state, which trails what readers see.
    private async Task<double?> WaitForConvergenceAsync(CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var lastIndex = 0L;
        if (!await PollAsync(IsVisibleEverywhereAsync, cancellationToken))
        {
            return null;
        }

        var elapsed = Stopwatch.GetElapsedTime(start);
        return await PollAsync(AreDigestsEqualAsync, cancellationToken) ? elapsed.TotalMilliseconds : null;

        async Task<bool> IsVisibleEverywhereAsync()
        {
            var status = await Client.GetReplicationAsync(LeaderUrl, isLoadBalancer: false, cancellationToken);
            lastIndex = status.LastIndex;
            return status.Followers?.All(follower => follower.VisibleIndex >= lastIndex) == true;
        }

        async Task<bool> AreDigestsEqualAsync()
        {
            var digests = await Task.WhenAll(nodeUrls.Select(url => Client.GetDigestAsync(url, cancellationToken)));
            return digests.Distinct().Count() == 1 && digests[0].Index >= lastIndex;
        }
    }

    // Returns whether the condition became true before the timeout.
    private static async Task<bool> PollAsync(Func<Task<bool>> condition, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        while (!await condition())
        {
            if (Stopwatch.GetElapsedTime(start) >= ConvergenceTimeout)
            {
                return false;
            }

            await Task.Delay(PollInterval, cancellationToken);
        }

        return true;
    }
}
