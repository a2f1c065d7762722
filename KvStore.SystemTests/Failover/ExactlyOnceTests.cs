using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Failover;

/// <summary>
/// Clients that never retry use the primary endpoint while one leader after another is killed or frozen, for
/// <c>KVSTORE_FAILOVER_ROUNDS</c> (100). None may get an error, lose its connection, or see a result twice.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class ExactlyOnceTests(ITestOutputHelper output)
{
    private const int ClientsPerKind = 10;
    private const int PipelineDepth = 100;
    private const string LastJob = "last";

    private readonly ConcurrentDictionary<string, bool> _jobs = []; // Whether each has been popped.
    private readonly ConcurrentDictionary<string, bool> _sharedCounts = [];
    private long _roundTrips;
    private volatile bool _isStopping;

    [Fact]
    public async Task Every_command_takes_effect_once_and_gets_its_reply()
    {
        var rounds = int.Parse(
            Environment.GetEnvironmentVariable("KVSTORE_FAILOVER_ROUNDS") ?? "100", CultureInfo.InvariantCulture);
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();
        Func<RedisClient, int, long, Task>[] kinds = [IncrementAsync, PushAsync, RunScriptAsync, PipelineAsync];
        var ids = Enumerable.Range(0, ClientsPerKind).ToList();
        var workers = ids.ConvertAll(_ => PopAsync(cluster.Proxy));
        List<Task> writers = [.. from kind in kinds from id in ids select RepeatAsync(cluster.Proxy, kind, id)];
        writers.Add(UseHttpAsync(cluster.Proxy));
        var firstExit = Task.WhenAny([.. writers, .. workers]);

        for (var round = 0; round < rounds && !firstExit.IsCompleted; round++)
        {
            var target = Interlocked.Read(ref _roundTrips) + (10 * writers.Count);
            await Eventually.IsTrueAsync(
                "progress", () => Task.FromResult(Interlocked.Read(ref _roundTrips) > target || firstExit.IsCompleted));
            await cluster.FailLeaderAsync(freezes: round % 2 == 1, failsSuccessor: round % 5 == 4);
        }

        _isStopping = true;
        output.WriteLine(await cluster.DescribeRecoveriesAsync());
        await Task.WhenAll(writers);
        await cluster.Proxy.ExecuteAsync($"LPUSH jobs {string.Join(' ', ids.Select(_ => LastJob))}");
        await Task.WhenAll(workers);

        output.WriteLine($"{rounds} rounds, {_roundTrips} round trips, {_jobs.Count} jobs.");
        Assert.DoesNotContain(_jobs, job => !job.Value);
        Assert.Equal($":{_sharedCounts.Count + 1}", await cluster.Proxy.ExecuteAsync("INCR shared"));
    }

    // This prints the pauses, which depend on the machine.
    [Fact]
    public async Task Writes_resume_after_the_leader_has_frozen()
    {
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();
        using var client = await cluster.Proxy.ConnectRedisAsync();
        for (var round = 1; round <= 5; round++)
        {
            // The node that has just been resumed claims to lead until it hears of its successor.
            var leader = await cluster.Nodes.WaitForStableLeaderAsync();
            await leader.PauseAsync();
            var pause = Stopwatch.StartNew();
            Assert.Equal($":{round}", await client.ExecuteAsync("INCR n"));
            output.WriteLine($"The write took {pause.Elapsed.TotalSeconds:0.00} s.");
            await leader.ResumeAsync();
        }
    }

    // Frozen followers stay connected, so the confirmation times out long before the leader counts them as inactive.
    [Theory]
    [InlineData("GET missing")]
    [InlineData("DEL missing")]
    public async Task A_request_that_the_leader_cannot_confirm_waits_until_the_proxys_timeout(string request)
    {
        await using var cluster = new ProcessCluster(output)
        {
            Size = 3,
            WriteTimeoutMs = 2_000,
            Settings = { ["ELECTION_TIMEOUT_MS"] = "600000", ["LEADER_TIMEOUT_MS"] = "3000" },
        };
        await cluster.StartAsync();
        await using var proxy = await cluster.StartProxyAsync();
        await Task.WhenAll(cluster.Followers.Select(follower => follower.PauseAsync()));
        await Eventually.IsTrueAsync(
            "the lease to lapse", async () => (await cluster.Leader.ExecuteAsync(request)).StartsWith('-'));

        Assert.StartsWith("-TRYAGAIN No leader", await proxy.ExecuteAsync(request), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Ten_minutes_of_saturating_load_cause_no_election()
    {
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();
        var leader = await cluster.Nodes.WaitForLeaderAsync();
        var term = (await leader.GetStatusAsync()).GetInt64("term");
        Func<RedisClient, int, long, Task>[] kinds = [RunScriptAsync, PipelineAsync, OverwriteAsync];
        using var duration = new CancellationTokenSource(TimeSpan.FromMinutes(10));
        duration.Token.Register(() => _isStopping = true);

        await Task.WhenAll(
            from kind in kinds from id in Enumerable.Range(0, 20) select RepeatAsync(cluster.Proxy, kind, id));

        var status = await leader.GetStatusAsync();
        output.WriteLine($"{status.GetInt64("last_index")} writes.");
        Assert.Equal(term, status.GetInt64("term"));
    }

    // The values are incompressible, so that the nodes also apply and compact all the time.
    private static async Task OverwriteAsync(RedisClient client, int id, long count)
    {
        var random = new Random((int)(count * 100) + id);
        var writes = Enumerable.Range(0, PipelineDepth)
            .Select(_ => $"SET key{random.Next(1_000_000)} {random.GetHexString(200)}");
        Assert.All(await client.ExecutePipelineAsync([.. writes]), reply => Assert.Equal("+OK", reply));
    }

    private static string Bulk(long number) => $"${$"{number}".Length} {number}";

    private static async Task RunScriptAsync(RedisClient client, int id, long count)
    {
        const string Script = "\"return {redis.call('INCR', KEYS[1]), redis.call('HINCRBY', 'scripts', KEYS[1], 1)}\"";
        Assert.Equal($"*2 :{count} :{count}", await client.ExecuteAsync($"EVAL {Script} 1 script{id}"));
        Assert.Equal(
            $"*1 :{count}", (await client.ExecutePipelineAsync("MULTI", $"INCR transaction{id}", "EXEC"))[^1]);
    }

    private static async Task PipelineAsync(RedisClient client, int id, long count)
    {
        var pairs = Enumerable.Range(1, PipelineDepth / 2).ToList();
        var replies = await client.ExecutePipelineAsync(
            [.. pairs.SelectMany(_ => new[] { $"INCR pipeline{id}", $"GET pipeline{id}" })]);
        var values = pairs.Select(pair => ((count - 1) * pairs.Count) + pair);
        Assert.Equal(values.SelectMany(value => new[] { $":{value}", Bulk(value) }), replies);
    }

    private async Task IncrementAsync(RedisClient client, int id, long count)
    {
        Assert.Equal($":{count}", await client.ExecuteAsync($"INCR counter{id}"));
        var shared = await client.ExecuteAsync("INCR shared");
        Assert.True(shared.StartsWith(':') && _sharedCounts.TryAdd(shared, true), shared);
    }

    private async Task PushAsync(RedisClient client, int id, long count)
    {
        var job = $"job{id}.{count}";
        _jobs[job] = false;
        Assert.StartsWith(":", await client.ExecuteAsync($"LPUSH jobs {job}"), StringComparison.Ordinal);
    }

    private async Task PopAsync(ProcessNode proxy)
    {
        using var client = await proxy.ConnectRedisAsync();
        while (await client.ExecuteAsync("BRPOP jobs 0") is var reply
            && !reply.EndsWith(LastJob, StringComparison.Ordinal))
        {
            Assert.True(_jobs.TryUpdate(reply.Split(' ')[^1], true, comparisonValue: false), reply);
            client.RenewDeadline();
        }
    }

    // A repeated DELETE would find no key.
    private async Task UseHttpAsync(ProcessNode proxy)
    {
        while (!_isStopping)
        {
            (await proxy.Client.PutKeyAsync("http", "value")).AssertOk();
            (await proxy.Client.RequestAsync(HttpMethod.Delete, "/keys/http")).AssertOk();
        }
    }

    private async Task RepeatAsync(ProcessNode proxy, Func<RedisClient, int, long, Task> step, int id)
    {
        using var client = await proxy.ConnectRedisAsync();
        for (var count = 1L; !_isStopping; count++)
        {
            await step(client, id, count);
            Interlocked.Increment(ref _roundTrips);
            client.RenewDeadline();
        }
    }
}
