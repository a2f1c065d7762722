using System.Collections.Concurrent;
using KvStore.Client;
using KvStore.SystemTests.Crash;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Goes from two shards to four to three, under all cluster clients, while leaders are killed.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ReshardingTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int KeyCount = 16;

    private readonly ShardedProcesses _shards = new(output, count: 4);
    private readonly ConcurrentQueue<Operation> _history = [];
    private readonly ConcurrentQueue<string> _phasesAtKills = [];
    private long _logicalClock;

    public async ValueTask InitializeAsync() => await _shards.StartAsync(..2);

    public ValueTask DisposeAsync() => _shards.DisposeAsync();

    [Fact]
    public async Task Every_increment_and_job_counts_once_and_the_history_is_linearizable()
    {
        var seed = _shards.Primaries[0];
        await _shards.StartAsync(2..);
        await using var first = await ConnectionMultiplexer.ConnectAsync($"{seed.RedisAddress},syncTimeout=60000");
        await using var second = await ConnectionMultiplexer.ConnectAsync($"{seed.RedisAddress},syncTimeout=60000");
        var database = first.GetDatabase();
        var ballast = Enumerable.Range(0, 20_000).Select(number => $"ballast{number}").ToList();
        await Task.WhenAll(ballast.Select(
            key => database.HashSetAsync(key, [new("field", key), new("padding", new byte[2_000])])));
        string[] clients = ["ioredis", "node-redis", "glide", "bullmq"];
        var programs = Task.WhenAll(
            [.. clients.Select(client => RunAsync("Shards/clients.js", client)), RunAsync("Shards/clients.py")]);
        await await Task.WhenAny(
            programs, Eventually.IsTrueAsync("all to start", async () => await database.StringGetAsync("c") == 5));

        var resharding = ReshardAsync();
        var readers = Task.WhenAll(_shards.ReaderPorts.Select((port, i) => RecordReaderAsync(port, i, resharding)));
        await Task.WhenAll(
            resharding, RecordAsync(database, 1, resharding), RecordAsync(second.GetDatabase(), 2, resharding));

        var keysByShard = await readers;
        await database.StringSetAsync("{c}stop", 1);
        Array.ForEach(await programs, output.WriteLine);
        output.WriteLine($"The history has {_history.Count} operations.");
        output.WriteLine($"Leaders were killed while: {string.Join(", ", _phasesAtKills)}.");
        Assert.Equal(10, _phasesAtKills.Count);
        Assert.Contains(MoveInfo.Copying, _phasesAtKills);
        Assert.Contains(MoveInfo.HandingOver, _phasesAtKills);

        // Each reader endpoint has served a key that another one has served too, before or after a move.
        Assert.All(keysByShard, keys => Assert.Contains(keysByShard, other => other != keys && other.Overlaps(keys)));
        var followerCalls = await Task.WhenAll(
            _shards.Primaries.Select((_, i) => FollowerCalls.CountAsync(_shards.GetNodes(i), "mget")));
        Assert.Contains(followerCalls, calls => calls > 0);
        Assert.All(
            _history.GroupBy(operation => operation.Key),
            key => Assert.Null(LinearizabilityChecker.FindViolation(key)));
        Assert.Equal(
            ballast, await Task.WhenAll(ballast.Select(async key => $"{await database.HashGetAsync(key, "field")}")));
        Assert.Equal(0, (await _shards.CreateClient().GetShardAsync(_shards.Primaries[3].Address, TestRun.Token)).Keys);

        Task<string> RunAsync(string file, params string[] arguments) =>
            ExternalScript.RunToEndAsync(file, arguments, $"redis://{seed.RedisAddress}", TimeSpan.FromMinutes(10));
    }

    private async Task ReshardAsync()
    {
        var client = _shards.CreateClient();
        var urls = _shards.Primaries.ToDictionary(primary => primary.Id, primary => primary.Address);
        await RunAsync(leaving: []);
        await RunAsync(leaving: ["shard4"]);

        // The tool stops as soon as it has started a move, and is run again after the kills.
        async Task RunAsync(string[] leaving)
        {
            while (await new ShardRebalancer(client, urls, leaving).PlanAsync(default) is [var move, ..])
            {
                using var stop = new CancellationTokenSource();
                var tool = new ShardRebalancer(client, urls, leaving)
                {
                    OnProgress = (status, _) => StopIfMoving(status, stop),
                };
                await Assert.ThrowsAnyAsync<OperationCanceledException>(() => tool.RunAsync(stop.Token));
                await KillLeadersAsync(move, async () => (await client.GetShardAsync(urls[move.Source], default)).Move);
            }

            await new ShardRebalancer(client, urls, leaving).RunAsync(default);
        }

        static void StopIfMoving(string status, CancellationTokenSource stop)
        {
            if (status.StartsWith("Slots", StringComparison.Ordinal))
            {
                stop.Cancel();
            }
        }
    }

    // Kills one leader in the copy and the other at the handover, or both at once.
    private async Task KillLeadersAsync(PlannedMove move, Func<Task<MoveInfo?>> getMove)
    {
        var round = _phasesAtKills.Count / 2;
        string[] victims = round % 2 == 0 ? [move.Source, move.Target] : [move.Target, move.Source];
        var early = round == 2 ? Task.CompletedTask : KillAsync(victims[0], await getMove());
        var late = await Eventually.WaitForAsync(
            getMove, info => info is not { Phase: MoveInfo.Copying }, info => $"{info}", "the handover");
        await Task.WhenAll(round == 2 ? KillAsync(victims[0], late) : early, KillAsync(victims[1], late));
        await Eventually.IsTrueAsync("the move to end", async () => await getMove() is null);

        Task KillAsync(string shard, MoveInfo? seen)
        {
            _phasesAtKills.Enqueue(seen?.Phase ?? "idle");
            return _shards.KillLeaderAsync(shard);
        }
    }

    // Asks one reader endpoint for every key, and returns those that it has served. A cluster client would follow the
    // first MOVED, and so miss a follower that serves a slot too early or for too long.
    private async Task<HashSet<string>> RecordReaderAsync(int port, int seed, Task until)
    {
        var random = new Random(seed);
        var served = new HashSet<string>();
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(5));
        using var redis = await RedisClient.ConnectAsync(port);
        Assert.Equal("+OK", await redis.ExecuteAsync("READONLY"));
        while (!until.IsCompleted && await pace.WaitForNextTickAsync())
        {
            redis.RenewDeadline();
            var key = $"counter{random.Next(KeyCount)}";
            var invokedAt = Interlocked.Increment(ref _logicalClock);
            var reply = await redis.ExecuteAsync($"MGET {key}");
            var completedAt = Interlocked.Increment(ref _logicalClock);
            if (reply.Split(' ') is ["*1", _, .. var value])
            {
                _history.Enqueue(new(key, OperationKind.Read, value.SingleOrDefault(), null, invokedAt, completedAt));
                served.Add(key);
            }
            else
            {
                // A shard that has not joined yet knows no owner.
                Assert.Matches("^-(MOVED|CLUSTERDOWN) ", reply);
            }
        }

        return served;
    }

    private async Task RecordAsync(IDatabase database, int seed, Task until)
    {
        var random = new Random(seed);
        while (!until.IsCompleted)
        {
            var key = $"counter{random.Next(KeyCount)}";
            var kind = random.Next(2) == 0 ? OperationKind.Read : OperationKind.Increment;
            var invokedAt = Interlocked.Increment(ref _logicalClock);
            var value = kind == OperationKind.Read
                ? await database.StringGetAsync(key)
                : await database.StringIncrementAsync(key);
            _history.Enqueue(
                new Operation(key, kind, value, null, invokedAt, Interlocked.Increment(ref _logicalClock)));
        }
    }
}
