using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>Loads a data set into an empty cluster through its primary endpoint, and then reads it.</summary>
internal sealed class LargeDataRun(
    IAnsiConsole console, BenchSettings settings, LargeDataSet data, KvStoreCluster cluster, KvStoreProxy proxy)
{
    private const int ProgressSteps = 10;
    private const int MaxErrorLength = 200;

    // The other client's key is none of the data set's. It matches the pattern, so that KEYS always finds something.
    private const int OtherKey = 2_000_000_000;
    private const int OtherValueBytes = 100;

    // The pattern matches a few keys, and has no prefix that would limit the search.
    private const string KeysPattern = "*00000";

    private static readonly TimeSpan OtherWriteInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan DirectoryInterval = TimeSpan.FromSeconds(1);

    private ServerProcess Leader => cluster.Processes[0];

    private ServerProcess Follower => cluster.Processes[^1];

    /// <exception cref="AnalysisException">A request failed, or a node has exited.</exception>
    public async Task<LargeDataResult> RunAsync(CancellationToken cancellationToken)
    {
        if (data.IsOverwrite)
        {
            Load(seed: 1, cancellationToken);
            await WaitForCompactionsAsync(cancellationToken);
        }

        var term = await GetTermAsync(cancellationToken);
        var (leaderBefore, followerBefore) = (ProcessCounters.Read(Leader), ProcessCounters.Read(Follower));
        using var sampling = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var peakDirectoryBytes = FindPeakDirectoryBytesAsync(sampling.Token);
        try
        {
            var loading = RunOnThread(() => Load(seed: 2, cancellationToken));
            var writing = RunOnThread(() => WriteSingleKeys(until: loading, cancellationToken));
            await Task.WhenAll(loading, writing);
            var leaderCpuUs = ProcessCounters.Read(Leader).CpuUs - leaderBefore.CpuUs;
            var duration = TimeSpan.FromSeconds(settings.Seconds);
            var reads = Send(data.Read, Enumerable.Repeat(data.ItemCount, int.MaxValue), duration, cancellationToken);
            var keys = Send(SearchKeys, keys: [0], duration, cancellationToken);
            await WaitForCompactionsAsync(cancellationToken);
            await sampling.CancelAsync();

            var follower = ProcessCounters.Read(Follower) - followerBefore;
            var (firstHalf, secondHalf) = await loading;
            return new LargeDataResult
            {
                FirstHalfRate = data.ItemCount / 2.0 / firstHalf.TotalSeconds,
                SecondHalfRate = data.ItemCount / 2.0 / secondHalf.TotalSeconds,
                ReadRate = reads.Throughput * LargeDataSet.ItemsPerRead,
                LeaderCpuUs = leaderCpuUs / data.ItemCount,
                FollowerCpuUs = follower.CpuUs / data.ItemCount,
                CompactionShare = follower.CompactionCpuUs / Math.Max(1, follower.CpuUs),
                LeaderWriteAmplification = (ProcessCounters.Read(Leader) - leaderBefore).WrittenBytes / data.Bytes,
                FollowerWriteAmplification = follower.WrittenBytes / data.Bytes,
                OtherWrites = await writing,
                KeysSeconds = keys.MedianMs / 1000,
                PeakSpaceAmplification = (double)await peakDirectoryBytes / data.Bytes,
                PeakMemoryBytes = cluster.Processes.Max(process => process.GetPeakMemoryBytes() ?? 0),
                Elections = await GetTermAsync(cancellationToken) - term,
            };
        }
        finally
        {
            await sampling.CancelAsync();
        }
    }

    private static Task<T> RunOnThread<T>(Func<T> work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private static void SearchKeys(RequestWriter request, int _) => request.Command("KEYS", 1).Text(KeysPattern);

    // Writes every item once, in random order, and returns how long the two halves took.
    private (TimeSpan FirstHalf, TimeSpan SecondHalf) Load(int seed, CancellationToken cancellationToken)
    {
        int[] items = [.. Enumerable.Range(0, data.ItemCount)];
        new Random(seed).Shuffle(items);
        var target = CreateTarget((request, first) =>
            data.Write(request, items.AsSpan(first, Math.Min(data.ItemsPerWrite, items.Length - first))));
        var clock = Stopwatch.StartNew();
        var firstHalf = TimeSpan.Zero;
        Measurement.Preload(target, settings.Connections[0], GetFirstItems(), cancellationToken);
        return (firstHalf, clock.Elapsed - firstHalf);

        IEnumerable<int> GetFirstItems()
        {
            var first = 0;
            for (var step = 1; step <= ProgressSteps; step++)
            {
                for (; first < (long)items.Length * step / ProgressSteps; first += data.ItemsPerWrite)
                {
                    yield return first;
                }

                if (step == ProgressSteps / 2)
                {
                    firstHalf = clock.Elapsed;
                }

                console.WriteLine($"    {100 * step / ProgressSteps,3}% after {clock.Elapsed.TotalSeconds:0.0} s");
            }
        }
    }

    private Measurement WriteSingleKeys(Task until, CancellationToken cancellationToken)
    {
        return Send(Write, GetKeys(), TimeSpan.MaxValue, cancellationToken);

        static void Write(RequestWriter request, int key) =>
            request.WriteCommand("SET", 2).Name("key", key).RandomValue(OtherValueBytes);

        IEnumerable<int> GetKeys()
        {
            do
            {
                yield return OtherKey;
                Thread.Sleep(OtherWriteInterval);
            }
            while (!until.IsCompleted);
        }
    }

    // Sends one request after the other.
    private Measurement Send(
        Action<RequestWriter, int> write, IEnumerable<int> keys, TimeSpan duration, CancellationToken cancellationToken)
    {
        var result = Measurement.Run(CreateTarget(write), 1, keys, duration, cancellationToken, stopsOnError: true);
        return result.FirstError is { } error
            ? throw new AnalysisException($"A request failed: {error[..Math.Min(error.Length, MaxErrorLength)]}")
            : result;
    }

    private BenchTarget CreateTarget(Action<RequestWriter, int> write) =>
        new(cluster.Name, proxy, RedisProtocol.CreateFactory(write, wait: null, seed: 1));

    private async Task WaitForCompactionsAsync(CancellationToken cancellationToken)
    {
        await cluster.WaitForFollowersAsync(cancellationToken);
        double beforeUs;
        do
        {
            beforeUs = GetCompactionCpuUs();
            await Task.Delay(ResourceUsage.CompactionDelay, cancellationToken);
        }
        while (GetCompactionCpuUs() > beforeUs);

        double GetCompactionCpuUs() => cluster.Processes.Sum(process => ProcessCounters.Read(process).CompactionCpuUs);
    }

    private async Task<long> GetTermAsync(CancellationToken cancellationToken)
    {
        var url = KvStoreCluster.GetUrl(cluster.Nodes[0]);
        return (await KvStoreCluster.Client.GetReplicationAsync(url, isLoadBalancer: false, cancellationToken)).Term;
    }

    private async Task<long> FindPeakDirectoryBytesAsync(CancellationToken stop)
    {
        var directory = new DirectoryInfo(Leader.WorkingDirectory);
        var peakBytes = 0L;
        while (!stop.IsCancellationRequested)
        {
            // A file's length is read on its first use, and the node may have deleted it by then.
            var files = directory.EnumerateFiles("*", SearchOption.AllDirectories);
            peakBytes = Math.Max(peakBytes, files.Where(file => file.Exists).Sum(file => file.Length));
            await Task.Delay(DirectoryInterval, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return peakBytes;
    }
}
