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
internal sealed class MoveBenchmark(IAnsiConsole console, BenchSettings settings)
{
    private const string MovingSlots = "12288-16383";
    private const string ReturningSlots = "15400-16383";
    private const string BulkTag = "{e}"; // Slot 15363.
    private const string MovingTag = "{a}"; // Slot 15495.
    private const int KeysPerWrite = 200;
    private const int ClientKeys = 10_000;
    private const int OrderRounds = 8;

    private static readonly string[] StayingTags = ["{b}", "{d}"]; // One on each shard.
    private static readonly TimeSpan BaselineTime = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    private readonly KvStoreProxy[] _shards =
    [
        new(new KvStoreCluster(0, settings.Followers, "shard1")),
        new(new KvStoreCluster(0, settings.Followers, "shard2")),
    ];

    private readonly NodeClient _nodes = new(new HttpMessageInvoker(NodeClient.CreateHandler(certificates: null)))
    {
        Credentials = new("Bearer", $"{Guid.NewGuid():N}"),
        StatusTimeout = TimeSpan.FromSeconds(100),
    };

    private int _owner = 1;

    /// <summary>Runs the benchmark, and prints its results.</summary>
    /// <exception cref="AnalysisException">A request failed, or a node has exited.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using ClusterList clusters = [.. _shards.Select(shard => shard.Store), .. _shards];
        await StartAsync(cancellationToken);
        await using var redis =
            await ConnectionMultiplexer.ConnectAsync($"{_shards[0].RedisEndPoint},asyncTimeout=60000");
        await MeasureOrderAsync(redis.GetDatabase(), cancellationToken);
        Load(cancellationToken);

        await SettleAsync(cancellationToken);
        var follower = await AddFollowersAsync(count: 1, cancellationToken);
        if (settings.Followers > 0)
        {
            // The nodes share this machine, so this is what a move would take if it sent each a snapshot.
            var all = await AddFollowersAsync(settings.Followers + 1, cancellationToken);
            console.WriteLine($"That is {all / follower:0.00} times as long as one.");
        }

        await SettleAsync(cancellationToken);
        var (describeSource, describeTarget) = (MeasureCpu(_shards[_owner]), MeasureCpu(_shards[1 - _owner]));
        var move = await MoveAsync(MovingSlots, cancellationToken);
        console.WriteLine(
            $"A move to {settings.Followers + 1} nodes takes {move.TotalSeconds:0.0} s, {move / follower:0.00} times "
            + $"as long. CPU time of the source: {describeSource()}; of the target: {describeTarget()}.");
        console.WriteLine($"The deletion takes {(await WaitForDeletionAsync(cancellationToken)).TotalSeconds:0.0} s.");

        await SettleAsync(cancellationToken);
        await MeasureClientsAsync(redis.GetDatabase(), cancellationToken);
    }

    private static async Task<TimeSpan> MeasurePauseAsync(IDatabase database, Task until)
    {
        var longest = TimeSpan.Zero;
        while (!until.IsCompleted)
        {
            var watch = Stopwatch.StartNew();
            await database.StringIncrementAsync($"{MovingTag}count");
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

    private Uri GetUrl(int shard) => KvStoreCluster.GetUrl(_shards[shard].Nodes[0]);

    private Task<ShardInfo> GetAsync(int shard, CancellationToken cancellationToken) =>
        new ShardClient(_nodes).GetShardAsync(GetUrl(shard), cancellationToken);

    private async Task SettleAsync(CancellationToken cancellationToken) =>
        await Task.WhenAll(_shards.Select(shard => ResourceUsage.ReadWhenIdleAsync(shard.Store, cancellationToken)));

    private async Task StartAsync(CancellationToken cancellationToken)
    {
        var list = string.Join(
            ',', _shards.Select((shard, i) => $"{shard.Store.Name}={shard.RedisEndPoint} {GetUrl(i)}"));
        foreach (var shard in _shards)
        {
            ((KvStoreCluster)shard.Store).Settings.AddRange(
                ("SHARD", shard.Store.Name), ("SHARDS", list), ("CLUSTER_SECRET", _nodes.Credentials!.Parameter!));
            await shard.Store.StartAsync(cancellationToken);
            await shard.StartAsync(cancellationToken);
        }

        await _shards[1].WaitUntilAsync(
            async token => await GetAsync(1, token) is { Problem: null }, "the shard got no slots", cancellationToken);
    }

    // The order is random, because keys that are written in order leave files that are cheaper to read.
    private void Load(CancellationToken cancellationToken)
    {
        console.WriteLine($"Loading {settings.Keys:N0} keys of {settings.ValueBytes:N0} bytes");
        var batchSize = Math.Clamp((1 << 20) / settings.ValueBytes, 1, KeysPerWrite);
        var batches = Enumerable.Range(0, settings.Keys).Shuffle().Chunk(batchSize).ToList();
        var watch = Stopwatch.StartNew();
        Measurement.Preload(
            CreateTarget(_owner, Write), connections: 4, Enumerable.Range(0, batches.Count), cancellationToken);
        console.WriteLine($"Writing them with MSET takes {watch.Elapsed.TotalSeconds:0.0} s.");

        void Write(RequestWriter request, int batch)
        {
            request.WriteCommand("MSET", 2 * batches[batch].Length);
            var tag = batch % 10 == 0 ? MovingTag : BulkTag;
            Array.ForEach(batches[batch], key => request.Name(tag, key).RandomValue(settings.ValueBytes));
        }
    }

    private BenchTarget CreateTarget(int shard, Action<RequestWriter, int> write) => new(
        _shards[shard].Store.Name,
        _shards[shard].Store,
        _shards[shard].RedisEndPoint,
        RedisProtocol.CreateFactory(write, wait: null, seed: shard));

    private async Task<TimeSpan> AddFollowersAsync(int count, CancellationToken cancellationToken)
    {
        var cluster = (KvStoreCluster)_shards[_owner].Store;
        var nodes = Enumerable.Range(0, count).Select(_ => cluster.StartSpareNode()).ToList();
        var members = nodes.ConvertAll(node => new MemberBody(KvStoreCluster.GetSpareId(node), $"http://{node}"));
        var client = new ClusterClient(_nodes, [KvStoreCluster.GetUrl(cluster.Nodes[0])]);
        await cluster.WaitUntilAsync(AreListeningAsync, "a new node did not start", cancellationToken);
        await SettleAsync(cancellationToken);
        var describeCpu = MeasureCpu(_shards[_owner]);
        var watch = Stopwatch.StartNew();
        foreach (var member in members)
        {
            await _nodes.AddMemberAsync(GetUrl(_owner), member, cancellationToken);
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

    // Returns when the target owns the slots.
    private async Task<TimeSpan> MoveAsync(string slots, CancellationToken cancellationToken)
    {
        _owner = 1 - _owner;
        var target = _shards[_owner].Store.Name;
        await new ShardClient(_nodes).StartMoveAsync(GetUrl(1 - _owner), target, slots, cancellationToken);
        return await WaitForSourceAsync(move => move is null or { Phase: MoveInfo.Deleting }, cancellationToken);
    }

    private Task<TimeSpan> WaitForDeletionAsync(CancellationToken cancellationToken) =>
        WaitForSourceAsync(move => move is null, cancellationToken);

    private async Task<TimeSpan> WaitForSourceAsync(Predicate<MoveInfo?> isReached, CancellationToken cancellationToken)
    {
        var watch = Stopwatch.StartNew();
        ShardInfo info;
        while (!isReached((info = await GetAsync(1 - _owner, cancellationToken)).Move))
        {
            await Task.Delay(PollInterval, cancellationToken);
        }

        return info.CancelReason is null ? watch.Elapsed : throw new AnalysisException(info.CancelReason);
    }

    // The replies to INCR tell in which order the writes have taken effect.
    private async Task MeasureOrderAsync(IDatabase database, CancellationToken cancellationToken)
    {
        var reorderedCount = 0;
        for (var round = 0; round < OrderRounds; round++)
        {
            var writes = new List<Task<long>>();
            var moving = MoveAsync(MovingSlots, cancellationToken);
            while (!moving.IsCompleted)
            {
                writes.AddRange(Enumerable.Range(0, 4).Select(_ => database.StringIncrementAsync($"{MovingTag}count")));
                await Task.Delay(1, cancellationToken);
            }

            await moving;
            await WaitForDeletionAsync(cancellationToken);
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
        await ReportAsync("moving a tenth", MoveAsync(ReturningSlots, cancellationToken));
        await ReportAsync("deleting it", WaitForDeletionAsync(cancellationToken));

        async Task ReportAsync(string name, Task<TimeSpan> phase)
        {
            var (during, pause) = await RunClientsAsync(phase);
            console.WriteLine(
                $"With clients, {name} takes {(await phase).TotalSeconds:0.0} s, "
                + $"and the slowest write to it {pause.TotalMilliseconds:0} ms.");
            foreach (var (shard, (normal, slowed)) in before.Zip(during).Index())
            {
                console.WriteLine(
                    $"  Other slots of the {(shard == _owner ? "target" : "source")}: p99 {normal.P99Ms:0.0} ms before "
                    + $"and {slowed.P99Ms:0.0} ms during ({slowed.P99Ms / normal.P99Ms:0.00}), at "
                    + $"{slowed.Throughput / normal.Throughput:0.00} of the throughput, with {slowed.Errors} errors.");
            }
        }

        async Task<(Measurement[] Others, TimeSpan Pause)> RunClientsAsync(Task until)
        {
            var keys = Enumerable.Repeat(0, int.MaxValue).TakeWhile(_ => !until.IsCompleted);
            var others = Task.WhenAll(StayingTags.Select((tag, shard) => Task.Factory.StartNew(
                () => Measurement.Run(
                    CreateTarget(shard, (request, _) =>
                        request.WriteCommand("SET", 2).RandomName(tag, ClientKeys).RandomValue(100)),
                    settings.Connections[0],
                    keys,
                    TimeSpan.MaxValue,
                    cancellationToken),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default)));
            var longest = await MeasurePauseAsync(database, until);
            return (await others, longest);
        }
    }
}
