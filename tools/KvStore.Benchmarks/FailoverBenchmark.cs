using KvStore.Analysis.Common;
using KvStore.Benchmarks.Failover;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--failover</c>: fails the leaders of KvStore, etcd and Redis with Sentinel in turn, and measures how long their
/// clients wait and what is lost. Each round has a new cluster, so the next leader has never led before.
/// </summary>
internal sealed class FailoverBenchmark(IAnsiConsole console, BenchSettings settings)
{
    /// <summary>The row that needs root.</summary>
    public const string CutOff = "cut";

    private static readonly Row[] AllRows =
    [
        new("killed", "killed", "KILL"),
        new("frozen", "frozen", "STOP"),
        new("stopped", "stopped with SIGTERM", "TERM"),
        new(CutOff, "cut off", Signal: null),
        new("busy", "killed, 50 connections", "KILL", Connections: 50),
        new("tls", "killed, with TLS", "KILL", UsesTls: true),
    ];

    private delegate FailoverStore StoreFactory(Hosts hosts, bool usesTls);

    /// <summary>The names from which <c>--rows</c> selects.</summary>
    public static IReadOnlyList<string> Rows { get; } = Array.ConvertAll(AllRows, row => row.Id);

    /// <summary>The names from which <c>--systems</c> selects.</summary>
    public static IReadOnlyList<string> Systems { get; } = ["etcd", "redis"];

    /// <summary>Runs the benchmark, prints its table, and saves the rounds and the plot.</summary>
    /// <exception cref="AnalysisException">A cluster did not start, or did not fail over.</exception>
    public void Run(CancellationToken cancellationToken)
    {
        var basePath = OutputFiles.Prepare(settings.Output, $"failover-{settings.Followers + 1}");
        File.WriteAllText($"{basePath}.csv", "row,store,longest_wait_ms,retries,lost_writes\n");
        var stores = FindStores();
        List<(string Fault, string Store, FailoverRound.Result Result)> rounds = [];
        var rows = Array.FindAll(AllRows, IsSelected);
        try
        {
            foreach (var row in rows.SelectMany(row => Enumerable.Repeat(row, settings.Rounds)))
            {
                stores.ForEach(store => Measure(row, store.Name, store.Create));
            }
        }
        finally
        {
            // A whole run takes most of an hour, so a round that fails must not cost the earlier ones.
            if (rounds.Count > 0)
            {
                Report(rounds, basePath, isComplete: rounds.Count == rows.Length * settings.Rounds * stores.Count);
            }
        }

        void Measure(Row row, string name, StoreFactory create)
        {
            console.Write($"{row.Description}, {name}: ");
            var result = RunRound(row, create, cancellationToken);
            var steps = string.Concat(result.Steps.Select(step => $", {step.Name} {step.Ms:0}"));
            console.WriteLine($"{result.LongestWaitMs:N0} ms{steps}");
            File.AppendAllText(
                $"{basePath}.csv", $"{row.Id},{name},{result.LongestWaitMs:0.0},{result.Retries},{result.Lost}\n");
            rounds.Add((row.Description, name, result));
        }
    }

    private void Report(
        List<(string Fault, string Store, FailoverRound.Result Result)> rounds, string basePath, bool isComplete)
    {
        var title = $"A client's longest wait in {settings.Rounds} failovers of {settings.Followers + 1} nodes"
            + (isComplete ? "" : " (interrupted)");
        var table = new Table().Border(TableBorder.Rounded).Title(title)
            .AddColumns("the leader is", "store", "median, ms", "maximum, ms", "retries", "lost writes");
        List<FailoverPlot.Bar> bars = [];
        foreach (var cell in rounds.GroupBy(round => (round.Fault, round.Store), round => round.Result))
        {
            var (fault, store) = cell.Key;
            var waits = SampleStatistics.Compute(cell.Select(result => result.LongestWaitMs));
            var retries = cell.Sum(result => result.Retries);
            var lost = cell.Sum(result => result.Lost);
            table.AddRow(fault, store, $"{waits.Median:N0}", $"{waits.Max:N0}", $"{retries:N0}", $"{lost:N0}");
            bars.Add(new(fault, store, waits, lost));
        }

        console.Write(table);
        FailoverPlot.Save(title, bars, $"{basePath}.png");
        console.WriteLine($"Saved {basePath}.csv and {basePath}.png.");
    }

    private bool IsSelected(Row row)
    {
        if (row.Id == CutOff && settings.Rows is null && !Hosts.CanCreateNamespaces())
        {
            console.WriteLine("Leaving out the leader that is cut off, which needs root, ip and network namespaces.");
            return false;
        }

        return settings.IsSelected(row.Id);
    }

    private List<(string Name, StoreFactory Create)> FindStores()
    {
        List<(string, StoreFactory)> stores =
            [("KvStore", (hosts, tls) => new KvStoreFailover(hosts, tls, AppContext.BaseDirectory))];
        if (settings.Baseline is { } baseline)
        {
            stores.Add(("baseline", (hosts, tls) => new KvStoreFailover(hosts, tls, Path.GetFullPath(baseline))));
        }

        Add("etcd", "etcd", (hosts, tls) => new EtcdFailover(hosts, tls));
        Add("redis", "redis-server", (hosts, tls) => new SentinelFailover(hosts, tls));
        return stores;

        void Add(string id, string program, StoreFactory create)
        {
            if (settings.Alone || settings.Systems?.Split(',').Contains(id) == false)
            {
                return;
            }

            if (ServerProcess.GetNameAndVersion(program) is { } name)
            {
                stores.Add((name, create));
            }
            else
            {
                console.WriteLine($"Leaving out {program}, which is not on the PATH.");
            }
        }
    }

    private FailoverRound.Result RunRound(Row row, StoreFactory create, CancellationToken cancellationToken)
    {
        using var hosts = new Hosts(settings.Followers + 1, hasNamespaces: row.Signal is null);
        hosts.Create();
        using var store = create(hosts, row.UsesTls);

        // The shorter the timeout, the more exact the result, but a normal write or handshake must fit into it.
        var attemptTimeout = TimeSpan.FromMilliseconds(row is { Connections: 1, UsesTls: false } ? 25 : 100);
        return new FailoverRound(store, attemptTimeout, cancellationToken).Run(
            row.Connections,
            TimeSpan.FromSeconds(settings.Seconds),
            row.Signal is null ? hosts.CutOff : host => Hosts.Run($"kill -{row.Signal} {store.Processes[host].Id}"),
            exits: row.Signal == "TERM");
    }

    /// <param name="Signal">What the leader's process is sent; null if its host is cut off instead.</param>
    private sealed record Row(string Id, string Description, string? Signal, int Connections = 1, bool UsesTls = false);
}
