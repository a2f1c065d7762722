using KvStore.Analysis.Common;

namespace KvStore.Analysis.Quorum;

/// <summary>Writes with each write quorum in turn, and compares the replicas after each.</summary>
/// <param name="nodes">The addresses of all nodes, the leader first. Nobody else writes to them.</param>
internal sealed class QuorumExperiment(IReadOnlyList<string> nodes, int writes)
{
    /// <summary>How many writes are in flight at a time.</summary>
    public const int Concurrency = 10;

    private const int Keys = 10;

    // Uncounted writes for each that counts, before and after a comparison: code is compiled to its last form only once
    // it has run often, that of a comparison too, and while it is compiled writes wait for the processor.
    private const int WarmUps = 5;

    private static readonly TimeSpan ConvergesWithin = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    /// <summary>Runs it, and puts the cluster's write quorum back.</summary>
    public async Task<IReadOnlyList<QuorumStep>> RunAsync(
        Action<QuorumStep> measured, CancellationToken cancellationToken)
    {
        var before = (await NodeApi.AskAsync($"{nodes[0]}/config/quorum", null, cancellationToken))
            .GetProperty("quorum")
            .GetInt32();
        var steps = new List<QuorumStep>();
        try
        {
            await SetQuorumAsync(1, cancellationToken);
            for (var half = 0; half < 2; half++)
            {
                await WriteAllAsync(WarmUps * writes, cancellationToken);
                await CompareAsync(cancellationToken);
            }

            for (var quorum = 1; quorum < nodes.Count; quorum++)
            {
                await SetQuorumAsync(quorum, cancellationToken);
                var answers = await WriteAllAsync(writes, cancellationToken);
                steps.Add(new(quorum, answers, await CompareAsync(cancellationToken)));
                measured(steps[^1]);
            }

            return steps;
        }
        finally
        {
            await SetQuorumAsync(before, CancellationToken.None);
        }
    }

    private async Task SetQuorumAsync(int quorum, CancellationToken cancellationToken) =>
        await NodeApi.AskAsync($"{nodes[0]}/config/quorum", new { quorum }, cancellationToken);

    // Always as many in flight as there may be.
    private async Task<IReadOnlyList<MeasuredWrite>> WriteAllAsync(int count, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var answers = new List<MeasuredWrite>();
        var options =
            new ParallelOptions { MaxDegreeOfParallelism = Concurrency, CancellationToken = cancellationToken };
        await Parallel.ForAsync(0, count, options, async (number, token) =>
        {
            var sentAfter = Stopwatch.GetElapsedTime(start);
            var write = new { key = $"experiment-{number % Keys}", value = $"{number}" };
            var answer = await NodeApi.AskAsync($"{nodes[0]}/keys", write, token);
            var latency = Stopwatch.GetElapsedTime(start) - sentAfter;
            var outcome = answer.TryGetProperty("outcome", out var failure)
                ? failure.GetString()!
                : MeasuredWrite.Success;
            lock (answers)
            {
                answers.Add(new(sentAfter.TotalMilliseconds, latency.TotalMilliseconds, outcome));
            }
        });
        return answers;
    }

    // Equal digests at one index mean equal stores. Gives how long it took, or null when they did not become so.
    private async Task<double?> CompareAsync(CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var last = (await NodeApi.AskAsync($"{nodes[0]}/replication", null, cancellationToken))
            .GetProperty("last_index")
            .GetInt64();
        while (Stopwatch.GetElapsedTime(start) is var elapsed && elapsed < ConvergesWithin)
        {
            var digests = await Task.WhenAll(
                nodes.Select(node => NodeApi.AskAsync($"{node}/replication/digest", null, cancellationToken)));
            if (digests[0].GetProperty("index").GetInt64() >= last
                && digests.DistinctBy(digest => $"{digest}").Count() == 1)
            {
                return elapsed.TotalMilliseconds;
            }

            await Task.Delay(Pause, cancellationToken);
        }

        return null;
    }
}
