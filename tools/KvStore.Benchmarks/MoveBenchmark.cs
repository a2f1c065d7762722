using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using KvStore.Client;
using Spectre.Console;
using StackExchange.Redis;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--move</c>: gives all keys of a shard to a new follower, and then to another shard, both without clients. It then
/// moves a tenth back while clients write to both shards.
/// </summary>
internal sealed class MoveBenchmark(IAnsiConsole console, BenchSettings settings, ShardPair pair)
{
    private const string CounterKey = $"{ShardPair.TenthTag}count";
    private const int OrderRounds = 8;

    private static readonly TimeSpan BaselineTime = TimeSpan.FromSeconds(15);

    /// <summary>Runs the benchmark, and prints its results.</summary>
    /// <exception cref="AnalysisException">A request failed, or a node has exited.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        await pair.StartAsync(cancellationToken);
        await using var redis =
            await ConnectionMultiplexer.ConnectAsync($"{pair.Shards[0].RedisEndPoint},syncTimeout=60000");
        await MeasureOrderAsync(redis.GetDatabase(), cancellationToken);
        console.WriteLine($"Loading {settings.Keys:N0} keys of {settings.ValueBytes:N0} bytes");
        var watch = Stopwatch.StartNew();
        pair.Load(cancellationToken);
        console.WriteLine($"Writing them with MSET takes {watch.Elapsed.TotalSeconds:0.0} s.");

        await pair.SettleAsync(cancellationToken);
        var follower = await AddFollowersAsync(count: 1, cancellationToken);
        if (settings.Followers > 0)
        {
            // The nodes share this machine, so this is what a move would take if it sent each a snapshot.
            var all = await AddFollowersAsync(settings.Followers + 1, cancellationToken);
            console.WriteLine($"That is {all / follower:0.00} times as long as one.");
        }

        await pair.SettleAsync(cancellationToken);
        var describeSource = MeasureCpu(pair.Shards[pair.Owner]);
        var describeTarget = MeasureCpu(pair.Shards[1 - pair.Owner]);
        var move = await pair.MoveAsync(ShardPair.LoadedSlots, cancellationToken);
        console.WriteLine(
            $"A move to {settings.Followers + 1} nodes takes {move.TotalSeconds:0.0} s, {move / follower:0.00} times "
            + $"as long. CPU time of the source: {describeSource()}; of the target: {describeTarget()}.");
        var deletion = await pair.WaitForDeletionAsync(cancellationToken);
        console.WriteLine($"The deletion takes {deletion.TotalSeconds:0.0} s.");

        await pair.SettleAsync(cancellationToken);
        await MeasureClientsAsync(redis.GetDatabase(), cancellationToken);
    }

    private static async Task<TimeSpan> MeasurePauseAsync(IDatabase database, Task until)
    {
        var longest = TimeSpan.Zero;
        while (!until.IsCompleted)
        {
            var watch = Stopwatch.StartNew();
            await database.StringIncrementAsync(CounterKey);
            if (watch.Elapsed > longest)
            {
                longest = watch.Elapsed;
            }
        }

        return longest;
    }

    private static Func<string> MeasureCpu(KvStoreProxy shard)
    {
        var before = ResourceUsage.Read(shard.Store);
        return () =>
        {
            var (leaderUs, followersUs, _, _) = ResourceUsage.Read(shard.Store).Subtract(before, requests: 1);
            return $"leader {leaderUs / 1e6:0.0} s, followers {followersUs / 1e6:0.0} s";
        };
    }

    private async Task<TimeSpan> AddFollowersAsync(int count, CancellationToken cancellationToken)
    {
        var cluster = (KvStoreCluster)pair.Shards[pair.Owner].Store;
        var nodes = Enumerable.Range(0, count).Select(_ => cluster.StartSpareNode()).ToList();
        var members = nodes.ConvertAll(node => new MemberBody(KvStoreCluster.GetSpareId(node), $"http://{node}"));
        var client = new ClusterClient(pair.Nodes, [KvStoreCluster.GetUrl(cluster.Nodes[0])]);
        await cluster.WaitUntilAsync(AreListeningAsync, "a new node did not start", cancellationToken);
        await pair.SettleAsync(cancellationToken);
        var describeCpu = MeasureCpu(pair.Shards[pair.Owner]);
        var watch = Stopwatch.StartNew();
        foreach (var member in members)
        {
            await pair.Nodes.AddMemberAsync(pair.GetUrl(pair.Owner), member, cancellationToken);
        }

        await Task.WhenAll(members.Select(member => client.WaitForVoterAsync(member.Id, cancellationToken)));
        watch.Stop();
        var subject = count == 1 ? "A new follower takes" : $"{count} new followers at once take";
        console.WriteLine($"{subject} {watch.Elapsed.TotalSeconds:0.0} s. CPU time: {describeCpu()}.");
        foreach (var member in Enumerable.Reverse(members))
        {
            await client.RemoveMemberAsync(member.Id, cancellationToken);
            cluster.KillLastFollower();
        }

        return watch.Elapsed;

        async Task<bool> AreListeningAsync(CancellationToken token)
        {
            await Task.WhenAll(nodes.Select(node => cluster.PingAsync(node, token)));
            return true;
        }
    }

    // The replies to INCR tell in which order the writes have taken effect.
    private async Task MeasureOrderAsync(IDatabase database, CancellationToken cancellationToken)
    {
        var reorderedCount = 0;
        for (var round = 0; round < OrderRounds; round++)
        {
            var writes = new List<Task<long>>();
            var moving = pair.MoveAsync(ShardPair.LoadedSlots, cancellationToken);
            while (!moving.IsCompleted)
            {
                writes.AddRange(Enumerable.Range(0, 4).Select(_ => database.StringIncrementAsync(CounterKey)));
                await Task.Delay(1, cancellationToken);
            }

            await moving;
            await pair.WaitForDeletionAsync(cancellationToken);
            var counts = await Task.WhenAll(writes);
            reorderedCount += counts.SequenceEqual(counts.Order()) ? 0 : 1;
        }

        console.WriteLine(
            $"Writes that were sent without waiting were reordered in {reorderedCount} of {OrderRounds} moves.");
    }

    private async Task MeasureClientsAsync(IDatabase database, CancellationToken cancellationToken)
    {
        await RunClientsAsync(Task.Delay(BaselineTime, cancellationToken)); // A warm-up.
        var (before, _) = await RunClientsAsync(Task.Delay(BaselineTime, cancellationToken));
        await ReportAsync("moving a tenth", pair.MoveAsync(ShardPair.TenthSlots, cancellationToken));
        await ReportAsync("deleting it", pair.WaitForDeletionAsync(cancellationToken));

        async Task ReportAsync(string name, Task<TimeSpan> phase)
        {
            var (during, pause) = await RunClientsAsync(phase);
            console.WriteLine(
                $"With clients, {name} takes {(await phase).TotalSeconds:0.0} s, "
                + $"and the slowest write to it {pause.TotalMilliseconds:0} ms.");
            foreach (var (shard, (normal, slowed)) in before.Zip(during).Index())
            {
                var role = shard == pair.Owner ? "target" : "source";
                console.WriteLine(
                    $"  Other slots of the {role}: p99 {normal.P99Ms:0.0} ms before "
                    + $"and {slowed.P99Ms:0.0} ms during ({slowed.P99Ms / normal.P99Ms:0.00}), at "
                    + $"{slowed.Throughput / normal.Throughput:0.00} of the throughput, with {slowed.Errors} errors.");
            }
        }

        async Task<(Measurement[] Others, TimeSpan Pause)> RunClientsAsync(Task until)
        {
            var others = Task.WhenAll(Enumerable.Range(0, pair.Shards.Length)
                .Select(shard => pair.WriteAsync(shard, settings.Connections[0], until, cancellationToken)));
            var longest = await MeasurePauseAsync(database, until);
            return (await others, longest);
        }
    }
}
