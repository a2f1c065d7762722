using KvStore.Analysis.Common;
using KvStore.Client;

namespace KvStore.Benchmarks.Failover;

/// <summary>One failover of a new cluster, while clients write one new key after another.</summary>
internal sealed class FailoverRound(FailoverStore store, TimeSpan attemptTimeout, CancellationToken cancellationToken)
{
    private static readonly TimeSpan WaitTimeout = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(5);

    // Polls would compete with a fast failover for the CPU. No sentinel acts this early.
    private static readonly TimeSpan UndisturbedTime = TimeSpan.FromMilliseconds(500);

    private volatile Phase _phase;

    private enum Phase
    {
        WarmingUp,
        Failing,
        FailedOver,
        Aborted,
    }

    /// <summary>Starts the cluster, and fails its leader after the clients have written for a while.</summary>
    /// <param name="fail">Is given the leader's host.</param>
    /// <param name="exits">Whether the round lasts until the old leader's process has ended.</param>
    /// <exception cref="AnalysisException">The cluster did not start, or did not fail over.</exception>
    public Result Run(int connections, TimeSpan warmUpTime, Action<int> fail, bool exits)
    {
        store.Start();
        int? leader = null;
        WaitUntil(() => (leader = store.FindReadyLeader()) is not null, "did not start");
        var writers = Enumerable.Range(0, connections).Select(StartWriter).ToArray();
        try
        {
            // The fault must not be in step with the store's timers.
            cancellationToken.WaitHandle.WaitOne(warmUpTime + TimeSpan.FromSeconds(Random.Shared.NextDouble()));
            if (Try(store.HasFailedOver))
            {
                throw new AnalysisException("The leader has changed without a fault. Is the machine overloaded?");
            }

            cancellationToken.WaitHandle.WaitOne(PollInterval);
            _phase = Phase.Failing;
            fail(leader!.Value);
            cancellationToken.WaitHandle.WaitOne(UndisturbedTime);
            WaitUntil(store.HasFailedOver, "did not fail over", leader);
            WaitUntil(() => !exits || store.Processes[leader.Value].HasExited, "kept its old leader running", leader);
            _phase = Phase.FailedOver;
            WaitUntil(() => Array.TrueForAll(writers, writer => writer.IsCompleted), "accepted no write", leader);
        }
        finally
        {
            _phase = Phase.Aborted;
            Task.WaitAll(writers, CancellationToken.None);
        }

        var histories = Array.ConvertAll(writers, writer => writer.Result);
        return new Result(
            histories.Max(history => history.LongestWaitMs),
            histories.Sum(history => history.Retries),
            histories.SelectMany(history => history.Acknowledged).Except(store.ReadKeys()).Count(),
            [.. store.ReadSteps()]);
    }

    private static bool Try(Func<bool> request)
    {
        try
        {
            return request();
        }
        catch (Exception e) when (e is NodeException or OperationCanceledException || NodeClient.IsNetworkFailure(e))
        {
            return false;
        }
    }

    private Task<History> StartWriter(int number)
    {
        var write = store.CreateWriter(attemptTimeout);
        return Task.Factory.StartNew(
            () => SetKeys(number, write),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
    }

    // Ends with the first write that has begun after the failover.
    private History SetKeys(int number, Func<string, bool> write)
    {
        var history = new History();
        for (var isLast = false; !isLast;)
        {
            isLast = _phase >= Phase.FailedOver;
            var key = $"{number}:{history.Acknowledged.Count}";
            var wait = Stopwatch.StartNew();
            while (_phase != Phase.Aborted && !Try(() => write(key)))
            {
                history.Retries += _phase == Phase.WarmingUp ? 0 : 1;
                Thread.Sleep(RetryDelay);
            }

            history.Acknowledged.Add(key);
            if (_phase != Phase.WarmingUp)
            {
                history.LongestWaitMs = Math.Max(history.LongestWaitMs, wait.Elapsed.TotalMilliseconds);
            }
        }

        return history;
    }

    private void WaitUntil(Func<bool> condition, string failure, int? failedHost = null)
    {
        for (var waiting = Stopwatch.StartNew(); !Try(condition); Thread.Sleep(PollInterval))
        {
            cancellationToken.ThrowIfCancellationRequested();
            foreach (var process in store.Processes.Where((_, index) => index != failedHost))
            {
                process.ThrowIfExited();
            }

            if (waiting.Elapsed > WaitTimeout)
            {
                throw new AnalysisException($"The cluster {failure} within {WaitTimeout.TotalSeconds} s.");
            }
        }
    }

    /// <param name="LongestWaitMs">The longest that any client has waited for one key, including its retries.</param>
    /// <param name="Retries">The attempts that failed or timed out.</param>
    /// <param name="Lost">The acknowledged writes that the new leader lacks.</param>
    public sealed record Result(double LongestWaitMs, int Retries, int Lost, List<(string Name, double Ms)> Steps);

    private sealed class History
    {
        public List<string> Acknowledged { get; } = [];

        public double LongestWaitMs { get; set; }

        public int Retries { get; set; }
    }
}
