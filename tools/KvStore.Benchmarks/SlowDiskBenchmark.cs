using System.ComponentModel;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using KvStore.Client;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--slow-disk</c>: delays the fsyncs of real nodes, and measures what one client of the primary endpoint notices
/// and how often the leader changes. Each row gets a new cluster.
/// </summary>
internal sealed class SlowDiskBenchmark(IAnsiConsole console, BenchSettings settings)
{
    private const int HangMs = 3_600_000;
    private const int LoadConnections = 4;
    private const int KeysPerLoadRequest = 500;

    // A write that takes longer is not back to normal.
    private static readonly TimeSpan NormalLatency = TimeSpan.FromMilliseconds(150);

    private static readonly TimeSpan WarmUpTime = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan StallInterval = TimeSpan.FromMinutes(1);

    private static readonly Row[] AllRows =
    [
        new("follower", "a follower's fsyncs take 1 s", node => node == 1 ? 1_000 : 0),
        new("leader-200", "the leader's take 200 ms", node => node == 0 ? 200 : 0),
        new("leader-1000", "the leader's take 1 s", node => node == 0 ? 1_000 : 0),
        new("hang", "the leader's disk hangs", node => node == 0 ? HangMs : 0),
        new("shared", "all take 2 s", _ => 2_000),
        new("shared-load", "all take 2 s, under a bulk load", _ => 2_000) { HasLoad = true },
        new("double", "the leader's take 100 ms, the others' 50", node => node == 0 ? 100 : 50),
        new("stall", "one of the leader's a minute takes 1 s", _ => 0) { HasStalls = true },
        new("load", "none, but a bulk load on busy cores", _ => 0) { HasLoad = true },
    ];

    private int _loadErrorCount; // Of the current row.

    /// <summary>The names from which <c>--rows</c> selects.</summary>
    public static IReadOnlyList<string> Rows { get; } = Array.ConvertAll(AllRows, row => row.Id);

    /// <summary>Runs the benchmark and prints its table.</summary>
    /// <exception cref="AnalysisException">There is no C compiler, or a cluster did not start.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var table = new Table()
            .Border(TableBorder.Rounded)
            .Title($"One writer on {settings.Followers + 1} nodes, for {settings.Seconds} s from the start of a fault")
            .Caption($"normal: no later write took more than {NormalLatency.TotalMilliseconds} ms")
            .AddColumns("fsyncs", "build", "longest wait, ms", "normal after, s", "median at the end, ms", "errors")
            .AddColumns("new terms", "last reason");
        (string Name, string? Directory)[] builds =
            [("this", AppContext.BaseDirectory), ("baseline", settings.Baseline)];
        var directory = Directory.CreateTempSubdirectory("kvstore-slow-fsync-");
        try
        {
            var library = await CompileAsync(directory.FullName, cancellationToken);
            foreach (var row in AllRows.Where(row => settings.IsSelected(row.Id)))
            {
                foreach (var (name, path) in builds.Where(build => build.Directory is not null))
                {
                    console.WriteLine($"{row.Description}: {name} build");
                    var cells = await MeasureAsync(row, Path.GetFullPath(path!), library, cancellationToken);
                    table.AddRow([row.Description, name, .. cells.Select(Markup.Escape)]);
                }
            }
        }
        finally
        {
            directory.Delete(recursive: true);
        }

        console.Write(table);
    }

    private static async Task<string> CompileAsync(string directory, CancellationToken cancellationToken)
    {
        var source = Path.Combine(AppContext.BaseDirectory, "slow-fsync.c");
        var library = Path.Combine(directory, "slow-fsync.so");
        try
        {
            string[] arguments = ["-shared", "-fPIC", "-O2", "-o", library, source];
            var compiler = await Process.RunAsync("cc", arguments, cancellationToken: cancellationToken);
            cancellationToken.ThrowIfCancellationRequested();
            return compiler.ExitCode == 0 ? library : throw new AnalysisException($"cc could not compile {source}.");
        }
        catch (Win32Exception e)
        {
            throw new AnalysisException("--slow-disk needs the C compiler cc on the PATH. Install gcc.", e);
        }
    }

    // The node must not read a file that is half written.
    private static void SetDelay(ServerProcess node, string fileName, int ms)
    {
        var path = Path.Combine(node.WorkingDirectory, fileName);
        File.WriteAllText($"{path}.new", $"{ms}");
        File.Move($"{path}.new", path, overwrite: true);
    }

    // The last node is slow only if all are.
    private static Task<ReplicationInfo> GetStatusAsync(KvStoreCluster cluster, CancellationToken cancellationToken) =>
        KvStoreCluster.Client.GetReplicationAsync(
            KvStoreCluster.GetUrl(cluster.Nodes[^1]), isLoadBalancer: false, cancellationToken);

    private static Task RunOnThread(Action action) => Task.Factory.StartNew(
        action, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private static void KeepCoreBusy(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            Thread.SpinWait(1_000);
        }
    }

    private static void Stall(ServerProcess node, CancellationToken stop)
    {
        do
        {
            SetDelay(node, "fsync-stall-ms", 1_000);
        }
        while (!stop.WaitHandle.WaitOne(StallInterval));
    }

    private async Task<string[]> MeasureAsync(
        Row row, string buildDirectory, string library, CancellationToken cancellationToken)
    {
        using var cluster = new KvStoreCluster(maxDelayMs: 0, settings.Followers) { BuildDirectory = buildDirectory };
        cluster.Settings.Add(("LD_PRELOAD", library));
        await cluster.StartAsync(cancellationToken);
        if (!File.ReadAllText($"/proc/{cluster.Processes[0].Id}/maps").Contains(library, StringComparison.Ordinal))
        {
            throw new AnalysisException($"The nodes cannot load {library}. Set TMPDIR to a directory without noexec.");
        }

        using var proxy = new KvStoreProxy(cluster);
        await proxy.StartAsync(cancellationToken);
        using var writer = new SequentialWriter(proxy.RedisEndPoint);
        _ = await Task.Run(() => writer.Run(WarmUpTime, cancellationToken), cancellationToken);
        var before = await GetStatusAsync(cluster, cancellationToken);

        foreach (var (index, node) in cluster.Processes.Index())
        {
            SetDelay(node, "fsync-delay-ms", row.GetDelayMs(index));
        }

        _loadErrorCount = 0;
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var background = StartBackgroundWork(row, cluster, proxy, stop.Token);
        var duration = TimeSpan.FromSeconds(settings.Seconds);
        List<SequentialWriter.Write> writes = [];
        await RunOnThread(() => writes = writer.Run(duration, cancellationToken));
        await stop.CancelAsync();
        await Task.WhenAll(background);
        cancellationToken.ThrowIfCancellationRequested();

        // A node exits once its disk has hung for 10 s. Any other exit would make the run look better than it was.
        foreach (var node in cluster.Processes.Where((_, index) => row.GetDelayMs(index) != HangMs))
        {
            node.ThrowIfExited();
        }

        var after = await GetStatusAsync(cluster, cancellationToken);
        var normalAfter = writes.FindLast(write => write.Latency > NormalLatency || write.IsError).EndedAt;
        var lastMs = writes.Where(write => write.EndedAt >= duration * 2 / 3)
            .Select(write => write.Latency.TotalMilliseconds)
            .Order()
            .ToList();
        return
        [
            $"{writes.Max(write => write.Latency).TotalMilliseconds:N0}",
            normalAfter >= duration ? "never" : $"{normalAfter.TotalSeconds:0.0}",
            $"{lastMs.ElementAtOrDefault(lastMs.Count / 2):N1}",
            $"{writes.Count(write => write.IsError) + _loadErrorCount}",
            $"{after.Term - before.Term}",
            after.Term > before.Term ? after.LeaderChange?.Description ?? "" : "",
        ];
    }

    private List<Task> StartBackgroundWork(Row row, KvStoreCluster cluster, KvStoreProxy proxy, CancellationToken stop)
    {
        List<Task> tasks = [];
        if (row.HasStalls)
        {
            tasks.Add(RunOnThread(() => Stall(cluster.Processes[0], stop)));
        }

        if (row.HasLoad)
        {
            var cores = Enumerable.Range(0, Environment.ProcessorCount);
            tasks.AddRange(cores.Select(_ => RunOnThread(() => KeepCoreBusy(stop))));
            tasks.AddRange(Enumerable.Range(0, LoadConnections).Select(seed => RunOnThread(() => Load(seed))));
        }

        return tasks;

        void Load(int seed)
        {
            var random = new Random(seed);
            using var loader = new SequentialWriter(proxy.RedisEndPoint);
            var requestCount = 0L;
            while (!stop.IsCancellationRequested)
            {
                var pairs = Enumerable.Range(0, KeysPerLoadRequest).SelectMany(_ =>
                    (string[])[$"key:{random.Next(settings.Keys)}", random.GetHexString(settings.ValueBytes)]);
                if (loader.TrySend(["MSET", .. pairs]))
                {
                    requestCount++;
                }
                else
                {
                    Interlocked.Increment(ref _loadErrorCount);
                }
            }

            console.WriteLine($"    a connection has loaded {requestCount * KeysPerLoadRequest:N0} values");
        }
    }

    /// <param name="GetDelayMs">Returns the delay of each fsync on a node. Node 0 is the preferred leader.</param>
    private sealed record Row(string Id, string Description, Func<int, int> GetDelayMs)
    {
        public bool HasStalls { get; init; }

        public bool HasLoad { get; init; }
    }
}
