using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Runs the cluster clients of several libraries against three shards whose leaders are killed.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ClusterClientTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int KillRounds = 10; // Each kills three leaders.

    private readonly ShardedProcesses _shards = new(output);

    private NodeEndpoint Seed => _shards.Primaries[1];

    public async ValueTask InitializeAsync() => await _shards.StartAsync(..);

    public ValueTask DisposeAsync() => _shards.DisposeAsync();

    [Fact]
    public async Task Counters_on_all_shards_have_no_error_gap_or_closed_connection_through_30_kills()
    {
        await using var redis = await ConnectionMultiplexer.ConnectAsync($"{Seed.RedisAddress},syncTimeout=60000");
        var failureCount = 0;
        redis.ConnectionFailed += (_, _) => Interlocked.Increment(ref failureCount);
        var kills = KillAsync();

        var counts = await Task.WhenAll("abc".Select(key => CountAsync($"{key}")));

        await kills;
        Assert.Equal(0, failureCount);
        output.WriteLine($"The counters reached {string.Join(", ", counts)}.");

        async Task<long> CountAsync(string key)
        {
            var count = 0L;
            while (!kills.IsCompleted)
            {
                Assert.Equal(++count, await redis.GetDatabase().StringIncrementAsync(key));
            }

            return count;
        }

        async Task KillAsync()
        {
            for (var round = 0; round < KillRounds; round++)
            {
                await _shards.KillLeadersAsync();
            }
        }
    }

    [Fact]
    public async Task The_clients_for_Node_js_and_Python_and_BullMQ_notice_no_failover()
    {
        string[] clients = ["ioredis", "node-redis", "glide", "bullmq"];
        var programs = Task.WhenAll(
            [.. clients.Select(client => RunAsync("Shards/clients.js", client)), RunAsync("Shards/clients.py")]);
        await Task.WhenAny(
            programs, Eventually.IsTrueAsync("all to start", async () => await Seed.ExecuteAsync("GET c") == "$1 5"));

        await _shards.KillLeadersAsync();
        await Seed.ExecuteAsync("SET {c}stop 1");

        Array.ForEach(await programs, output.WriteLine);

        Task<string> RunAsync(string file, params string[] arguments) =>
            ExternalScript.RunToEndAsync(file, arguments, $"redis://{Seed.RedisAddress}", TimeSpan.FromMinutes(3));
    }

    [Fact]
    public async Task The_tools_of_Redis_follow_the_slots()
    {
        Assert.Equal("OK", await RunAsync("redis-cli", "-c SET a 1"));
        Assert.Equal("1", await RunAsync("redis-cli", "-c GET a"));

        await RunAsync("redis-benchmark", "--cluster -t set,get,hset -n 3000 -r 1000 -q");

        var keyCounts = await Task.WhenAll(_shards.Primaries.Select(CountKeysAsync));
        Assert.All(keyCounts, count => Assert.InRange(count, 100, 6_000));

        static async Task<int> CountKeysAsync(NodeEndpoint primary) =>
            int.Parse((await primary.ExecuteAsync("DBSIZE"))[1..], CultureInfo.InvariantCulture);

        async Task<string> RunAsync(string program, string arguments)
        {
            var result = await ChildProcess.RunAsync(
                Prerequisites.FindProgram(program), $"-p {Seed.RedisPort} {arguments}".Split(' '), Eventually.Deadline);
            return result.EnsureSuccess().Output.Trim();
        }
    }
}
