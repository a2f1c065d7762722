using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using KvStore.Client;
using KvStore.SystemTests.Crash;
using StackExchange.Redis;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Libraries;

/// <summary>Goes from two shards to four to three, under all cluster clients, while leaders are killed.</summary>
[Collection(ExclusiveTests.Name)]
[SuppressMessage("Design", "CA1001", Justification = "xunit calls DisposeAsync.")]
public sealed class ReshardingTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int KeyCount = 16;

    private readonly ShardedProcesses _shards = new(output, count: 4);
    private readonly ConcurrentQueue<Operation> _history = [];
    private readonly ConcurrentQueue<string> _phasesAtKills = [];
    private long _logicalClock;

    public Task InitializeAsync() => _shards.StartAsync(..2);

    public Task DisposeAsync() => _shards.DisposeAsync().AsTask();

    [Fact]
    public async Task Every_increment_and_job_counts_once_and_the_history_is_linearizable()
    {
        var seed = _shards.Primaries[0];
        await _shards.StartAsync(2..);
        await using var first = await ConnectionMultiplexer.ConnectAsync($"{seed.RedisAddress},asyncTimeout=60000");
        await using var second = await ConnectionMultiplexer.ConnectAsync($"{seed.RedisAddress},asyncTimeout=60000");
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
        await Task.WhenAll(
            resharding, RecordAsync(database, 1, resharding), RecordAsync(second.GetDatabase(), 2, resharding));

        await database.StringSetAsync("{c}stop", 1);
        Array.ForEach(await programs, output.WriteLine);
        output.WriteLine($"StackExchange.Redis made {_history.Count} operations.");
        output.WriteLine($"Leaders were killed while: {string.Join(", ", _phasesAtKills)}.");
        Assert.Equal(10, _phasesAtKills.Count);
        Assert.Contains(MoveInfo.Copying, _phasesAtKills);
        Assert.Contains(MoveInfo.HandingOver, _phasesAtKills);
        Assert.All(
            _history.GroupBy(operation => operation.Key),
            key => Assert.Null(LinearizabilityChecker.FindViolation(key)));
        Assert.Equal(
            ballast, await Task.WhenAll(ballast.Select(async key => $"{await database.HashGetAsync(key, "field")}")));
        Assert.Equal(0, (await _shards.CreateClient().GetShardAsync(_shards.Primaries[3].Address, default)).Keys);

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
