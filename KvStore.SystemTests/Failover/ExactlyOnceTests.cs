using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using KvStore.Tests.Proxy;

namespace KvStore.SystemTests.Failover;

/// <summary>
/// Clients that never retry use the primary endpoint while one leader after another is killed or frozen, for
/// <c>KVSTORE_FAILOVER_ROUNDS</c> (100), and for a quarter as many faults of the link. None may get an error, lose its
/// connection, or see a result twice.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class ExactlyOnceTests(ITestOutputHelper output)
{
    private const int ClientsPerKind = 10;
    private const int PipelineDepth = 100;
    private const string LastJob = "last";

    private static readonly string Padding = new Random(1).GetHexString(1 << 20);

    private readonly ConcurrentDictionary<string, bool> _jobs = []; // Whether each has been popped.
    private readonly ConcurrentDictionary<string, bool> _sharedCounts = [];
    private long _roundTrips;
    private long _messageCount;
    private volatile bool _isStopping;

    private static int Rounds => int.Parse(
        Environment.GetEnvironmentVariable("KVSTORE_FAILOVER_ROUNDS") ?? "100", CultureInfo.InvariantCulture);

    [Fact]
    public async Task Every_command_takes_effect_once_and_gets_its_reply()
    {
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();

        await RunClientsAsync(
            cluster.Proxy,
            Rounds,
            round => cluster.FailLeaderAsync(freezes: round % 2 == 1, failsSuccessor: round % 5 == 4));
    }

    [Fact]
    public async Task Every_command_takes_effect_once_when_only_the_link_to_the_leader_fails()
    {
        await using var test = await RelayScenario.StartAsync();
        Func<Task> deliverLate = () => Task.CompletedTask;

        await RunClientsAsync(test.Proxy, Rounds / 4, async round =>
        {
            _ = deliverLate();
            if (round % 2 == 0)
            {
                test.ResetLinks();
                return;
            }

            // The sessions leave the stalled tunnels by themselves. The next round delivers what is in those.
            var count = Interlocked.Read(ref _messageCount);
            deliverLate = test.RedisLink.StallConnections();
            await Eventually.IsTrueAsync(
                "messages", () => Task.FromResult(Interlocked.Read(ref _messageCount) > count + 100 || _isStopping));
        });
    }

    [Fact]
    public async Task A_rolling_restart_of_proxies_leaves_no_executed_command_without_its_reply()
    {
        await using var cluster = new ProcessCluster(output) { Size = 3, Settings = { ["PREFERRED_LEADER"] = "none" } };
        await cluster.StartAsync();
        ProcessNode[] proxies = [await cluster.StartProxyAsync(), await cluster.StartProxyAsync()];
        try
        {
            await proxies[0].ExecuteAsync($"SET padding {new string('x', 10_000)}");
            List<Task> clients = [.. Enumerable.Range(0, ClientsPerKind).Select(id => CountAcrossAsync(proxies, id))];
            var firstExit = Task.WhenAny(clients);
            for (var round = 0; round < Rounds / 4 && !firstExit.IsCompleted; round++)
            {
                await WaitForRoundTripsAsync(10 * clients.Count, firstExit);

                // As when a machine is drained, the leader stops too in half of the rounds.
                var leader = round / 2 % 2 == 1 ? await cluster.WaitForStableLeaderAsync() : null;
                await using var stopped = proxies[round % 2];
                Assert.Contains("redis_clients", await FailoverCluster.DescribeRecoveriesAsync(stopped));
                await Task.WhenAll(leader?.StopAsync() ?? Task.CompletedTask, stopped.StopAsync());
                await cluster.StartAndWaitAsync(leader is null ? [] : [leader]);
                proxies[round % 2] = await cluster.StartProxyAsync();
            }

            _isStopping = true;
            await Task.WhenAll(clients);
            output.WriteLine($"{_roundTrips} round trips.");
        }
        finally
        {
            _isStopping = true;
            await Task.WhenAll(proxies.Select(proxy => proxy.DisposeAsync().AsTask()));
        }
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
    [InlineData("PUBLISH news hello")]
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
            "the lease to lapse", async () => (await cluster.Leader.ExecuteAsync("GET missing")).StartsWith('-'));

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

    private static async Task ReadLargeAsync(RedisClient client, int id, long count)
    {
        var value = $"{Padding.AsSpan(0, 200_000)}{count}";
        var replies = await client.ExecutePipelineAsync($"SET taken {value}", "GET taken", "DEL taken");
        Assert.True(replies.SequenceEqual(["+OK", $"${value.Length} {value}", ":1"]), replies[^1]);
    }

    private static async Task PublishAsync(RedisClient client, int id, long count) =>
        Assert.StartsWith(":", await client.ExecuteAsync($"PUBLISH counts {count}"), StringComparison.Ordinal);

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

    private async Task RunClientsAsync(NodeEndpoint proxy, int rounds, Func<int, Task> injectFault)
    {
        Func<RedisClient, int, long, Task>[] kinds = [IncrementAsync, PushAsync, RunScriptAsync, PipelineAsync];
        var ids = Enumerable.Range(0, ClientsPerKind).ToList();
        using var subscriber = await proxy.ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE counts");
        List<Task> workers = [.. ids.Select(_ => PopAsync(proxy)), ReceiveInOrderAsync(subscriber)];
        List<Task> writers = [.. from kind in kinds from id in ids select RepeatAsync(proxy, kind, id)];
        writers.Add(UseHttpAsync(proxy));
        writers.Add(RepeatAsync(proxy, PushLargeAsync, id: 0));
        writers.Add(RepeatAsync(proxy, ReadLargeAsync, id: 0));
        writers.Add(RepeatAsync(proxy, PublishAsync, id: 0));
        writers.Add(RepeatAsync(proxy, EditDocumentAsync, id: 0));
        var firstExit = Task.WhenAny([.. writers, .. workers]);

        for (var round = 0; round < rounds && !firstExit.IsCompleted; round++)
        {
            await WaitForRoundTripsAsync(10 * writers.Count, firstExit);
            await Task.WhenAny(injectFault(round), firstExit).Unwrap();
        }

        _isStopping = true;
        output.WriteLine(await FailoverCluster.DescribeRecoveriesAsync(proxy));
        await Task.WhenAll(writers);
        await proxy.ExecuteAsync($"LPUSH jobs {string.Join(' ', ids.Select(_ => LastJob))}");
        await proxy.ExecuteAsync($"PUBLISH counts {long.MaxValue}");
        await Task.WhenAll(workers);

        var largeCount = _jobs.Keys.Count(job => job.StartsWith("large", StringComparison.Ordinal));
        output.WriteLine(
            $"{rounds} rounds, {_roundTrips} round trips, {_jobs.Count} jobs, of which {largeCount} had 1 MiB, "
            + $"{_messageCount} messages.");
        Assert.DoesNotContain(_jobs, job => !job.Value);
        Assert.Equal($":{_sharedCounts.Count + 1}", await proxy.ExecuteAsync("INCR shared"));
    }

    private Task WaitForRoundTripsAsync(int count, Task firstExit)
    {
        var target = Interlocked.Read(ref _roundTrips) + count;
        return Eventually.IsTrueAsync(
            "progress", () => Task.FromResult(Interlocked.Read(ref _roundTrips) > target || firstExit.IsCompleted));
    }

    // A count that skips a number shows that a command was executed and not answered.
    private async Task CountAcrossAsync(ProcessNode[] proxies, int id)
    {
        string[] pipeline = [.. Enumerable.Range(0, 20).SelectMany(_ => new[] { $"INCR counter{id}", "GET padding" })];
        var count = 0;
        for (var turn = id; !_isStopping; turn++)
        {
            try
            {
                using var client = await proxies[turn % 2].ConnectRedisAsync();
                await client.SendPipelineAsync(pipeline);
                for (var i = 0; !_isStopping && await client.ReadReplyAsync() is { } reply; i++)
                {
                    if (reply.StartsWith("-TRYAGAIN", StringComparison.Ordinal))
                    {
                        break;
                    }

                    Assert.StartsWith(i % 2 == 0 ? $":{++count}" : "$10000 ", reply, StringComparison.Ordinal);
                    if (i % pipeline.Length == 0)
                    {
                        await Task.WhenAny(client.SendPipelineAsync(pipeline)); // It can fail, unlike the reads.
                        Interlocked.Increment(ref _roundTrips);
                        client.RenewDeadline();
                    }
                }
            }
            catch (Exception e) when (e is IOException or SocketException)
            {
                // The proxy has stopped.
            }
        }
    }

    // The document soon needs several parts.
    private static async Task EditDocumentAsync(RedisClient client, int id, long count)
    {
        if (count == 1)
        {
            Assert.Equal("+OK", await client.ExecuteAsync("JSON.SET document $ [[],0] NX"));
        }

        var item = $"[{string.Join(',', Enumerable.Repeat(count, 200))}]";
        Assert.Equal($":{count}", await client.ExecuteAsync($"JSON.ARRAPPEND document [0] {item}"));
        Assert.Equal($"${item.Length} {item}", await client.ExecuteAsync("JSON.GET document [0][-1]"));
        var total = await client.ExecuteAsync("JSON.NUMINCRBY document [1] 1");
        Assert.EndsWith($" {count}", total, StringComparison.Ordinal);
    }

    private async Task PushLargeAsync(RedisClient client, int id, long count)
    {
        var job = $"large{count}";
        _jobs[job] = false;
        Assert.StartsWith(":", await client.ExecuteAsync($"LPUSH jobs {Padding}/{job}"), StringComparison.Ordinal);
    }

    private async Task ReceiveInOrderAsync(RedisClient subscriber)
    {
        for (var previous = 0L; previous < long.MaxValue; subscriber.RenewDeadline())
        {
            var message = await subscriber.ReadReplyAsync();
            Assert.NotNull(message);
            var number = long.Parse(message.Split(' ')[^1], CultureInfo.InvariantCulture);
            Assert.True(number > previous, $"Message {number} came after {previous}.");
            previous = number;
            Interlocked.Increment(ref _messageCount);
        }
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

    private async Task PopAsync(NodeEndpoint proxy)
    {
        using var client = await proxy.ConnectRedisAsync();
        while (await client.ExecuteAsync("BRPOP jobs 0") is var reply
            && !reply.EndsWith(LastJob, StringComparison.Ordinal))
        {
            var job = reply[(reply.LastIndexOfAny([' ', '/']) + 1)..];
            Assert.True(job[0] != 'l' || reply.EndsWith($" {Padding}/{job}", StringComparison.Ordinal), job);
            Assert.True(_jobs.TryUpdate(job, true, comparisonValue: false), job);
            client.RenewDeadline();
        }
    }

    // A repeated DELETE would find no key.
    private async Task UseHttpAsync(NodeEndpoint proxy)
    {
        while (!_isStopping)
        {
            (await proxy.Client.PutKeyAsync("http", "value")).AssertOk();
            (await proxy.Client.RequestAsync(HttpMethod.Delete, "/keys/http")).AssertOk();
        }
    }

    private async Task RepeatAsync(NodeEndpoint proxy, Func<RedisClient, int, long, Task> step, int id)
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
