using KvStore.Analysis.Common;
using Spectre.Console;
using Spectre.Console.Cli;

namespace KvStore.Analysis.Bench;

/// <summary>Measures KvStore and other stores in turn, since a machine is not the same from minute to minute.</summary>
internal sealed class BenchCommand(IAnsiConsole console) : AsyncCommand<BenchSettings>
{
    private const int Rounds = 5;
    private const int FillConnections = 64;

    public override async Task<int> ExecuteAsync(
        CommandContext context, BenchSettings settings, CancellationToken cancellationToken)
    {
        if (new DriveInfo(Path.GetTempPath()).DriveFormat == "tmpfs")
        {
            console.WriteLine(
                $"{Path.GetTempPath()} is in memory, where an fsync costs nothing. Name a folder on a disk: TMPDIR=…");
        }

        var stores = new List<LocalCluster>();
        try
        {
            AddOthers(stores, settings);
            stores.Add(new KvStoreCluster(maxDelayMs: 0, settings.Followers));
            foreach (var store in stores)
            {
                await store.StartAsync(cancellationToken);
                console.WriteLine($"{store.Name}: writing {settings.Keys:N0} keys first");
                if (settings.CatchUp)
                {
                    var took = await store.CatchUpAsync(
                        () => Fill(store, settings, cancellationToken), cancellationToken);
                    console.WriteLine(
                        $"{store.Name}: a follower without them has them {took.TotalSeconds:0.0} s after its start");
                }
                else
                {
                    Fill(store, settings, cancellationToken);
                }
            }

            if (!settings.CatchUp)
            {
                Compete(stores, settings, cancellationToken);
            }

            foreach (var store in stores)
            {
                var what = await store.CompareAsync(cancellationToken);
                console.WriteLine($"{store.Name}: all {store.Nodes.Count} nodes hold the same, {what}");
            }

            return 0;
        }
        finally
        {
            stores.ForEach(store => store.Dispose());
        }
    }

    private static void Fill(LocalCluster store, BenchSettings settings, CancellationToken cancellationToken)
    {
        var writer = Contenders(store, reads: false, settings.ValueBytes).First();
        Measurement.Take(
            writer, FillConnections, Enumerable.Range(0, settings.Keys), TimeSpan.MaxValue, cancellationToken);
    }

    private void Compete(List<LocalCluster> stores, BenchSettings settings, CancellationToken cancellationToken)
    {
        var contenders = stores.SelectMany(store => Contenders(store, settings.Reads, settings.ValueBytes)).ToList();
        var results = Measure(contenders, settings, cancellationToken);
        if (settings.Plot is not null)
        {
            stores.ForEach(store => store.KillFollower());
            BenchPlot.Save(results, Measure(contenders, settings, cancellationToken), settings);
            console.WriteLine($"Written: {settings.Plot}");
        }
    }

    private void AddOthers(List<LocalCluster> stores, BenchSettings settings)
    {
        var followers = settings.Followers;
        foreach (var program in settings.Alone ? [] : new[] { "redis-server", "valkey-server", "etcd" })
        {
            var name = ServerProcess.Identify(program);
            if (name is null)
            {
                console.WriteLine($"{program} is not on the PATH, and is left out.");
            }
            else if (stores.All(store => store.Name != name)) // Valkey may be installed under both names.
            {
                stores.Add(
                    program == "etcd"
                        ? new EtcdCluster(name, followers)
                        : new RedisReplicationGroup(program, name, followers));
            }
        }
    }

    // The results of each number of connections.
    private List<List<BenchResult>> Measure(
        List<BenchTarget> contenders, BenchSettings settings, CancellationToken cancellationToken)
    {
        // Code is compiled in its last form only after a while: this one does not count.
        Round(0, settings.Connections.Max());
        var what = $"{(settings.Reads ? "Reads" : "Writes")} of {settings.ValueBytes:N0} bytes; "
            + $"followers: {contenders[0].Store.Nodes.Count - 1}; rounds: {Rounds} of {settings.Seconds} s";
        return [.. settings.Connections.Select(connections =>
        {
            var rounds = Enumerable.Range(1, Rounds).Select(number => Round(number, connections)).ToList();
            var results = contenders
                .Select((contender, i) => new BenchResult(contender.Name, rounds.ConvertAll(turns => turns[i])))
                .ToList();
            BenchTables.Write(console, $"{what}; connections: {connections}", results);
            return results;
        })];

        // The same keys for every contender of a round.
        List<Measurement> Round(int number, int connections) => contenders.ConvertAll(contender => Measurement.Take(
            contender,
            connections,
            RandomKeys(number, settings.Keys),
            TimeSpan.FromSeconds(settings.Seconds),
            cancellationToken));
    }

    private static IEnumerable<BenchTarget> Contenders(LocalCluster store, bool reads, int valueBytes)
    {
        var waiting = reads ? RedisProtocol.Reads() : RedisProtocol.Writes(store.WriteQuorum, valueBytes);
        if (store is not KvStoreCluster kvStore)
        {
            yield return new(store.Name, store, store.Nodes[0], store is RedisReplicationGroup ? waiting
                : reads ? HttpProtocol.EtcdReads() : HttpProtocol.EtcdWrites(valueBytes));
            yield break;
        }

        yield return new(
            "KvStore, RESP", store, kvStore.RedisAddress, reads ? waiting : RedisProtocol.Writes(0, valueBytes));
        if (!reads)
        {
            yield return new("KvStore, RESP with WAIT", store, kvStore.RedisAddress, waiting);
        }

        yield return new(
            "KvStore, HTTP", store, store.Nodes[0], reads ? HttpProtocol.Reads() : HttpProtocol.Writes(valueBytes));
    }

    private static IEnumerable<int> RandomKeys(int seed, int count)
    {
        var random = new Random(seed);
        while (true)
        {
            yield return random.Next(count);
        }
    }
}
