using System.Text.Json;
using System.Text.RegularExpressions;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore slowlog</c>, on a cluster in which every write takes at least 100 ms to replicate.</summary>
public sealed class SlowLogCommandTests : IAsyncLifetime
{
    private const long LagUs = 95_000; // A timer can fire slightly early.

    private readonly TestCluster _cluster = new()
    {
        Size = 3,
        Settings = new() { ["MIN_DELAY_MS"] = "100", ["MAX_DELAY_MS"] = "100" },
    };

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Theory]
    [InlineData("PING")]
    [InlineData("CLIENT TRACKING ON")] // The script then runs alone, and not in a pipeline.
    public async Task A_write_is_logged_with_the_time_that_its_client_has_waited(string setup)
    {
        using var redis = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        await redis.ExecutePipelineAsync("CONFIG SET slowlog-log-slower-than 0", setup);
        await redis.ExecuteAsync("EVAL \"return redis.call('INCR', 'n')\" 0");
        var reply = await redis.ExecuteAsync("SLOWLOG GET");

        var eval = Assert.Single(await ListAsync(), slow => GetArguments(slow)[0] == "EVAL");

        Assert.InRange(eval.GetProperty("replicating_us").GetInt64(), LagUs, long.MaxValue);
        var loggedUs = long.Parse(Regex.Match(reply, @":(\d+) \*3 \$4 EVAL").Groups[1].Value, provider: null);
        Assert.InRange(loggedUs - eval.GetProperty("total_us").GetInt64(), 0, 3); // Each part is rounded down.
    }

    [Fact]
    public async Task The_commands_of_all_nodes_are_listed_and_a_lost_node_is_named()
    {
        using var leader = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(_cluster.GetRedisPort("follower1"));
        await leader.ExecuteAsync("CONFIG SET slowlog-log-slower-than 0");
        await follower.ExecuteAsync("CONFIG SET slowlog-log-slower-than 0");
        await leader.ExecuteAsync("SET k \e[2J");
        await follower.ExecuteAsync("GET k");
        await _cluster.StopNodeAsync("follower2");

        var result = (await RunAsync("--count", "100")).AssertSuccess();

        Assert.Single(Regex.Matches(result.Output, @"Z +leader .* SET k \\x1b\[2J"));
        Assert.Matches(@"Z +follower1 .* GET k", result.Output);
        Assert.Contains("follower2 is left out", result.Error);
    }

    private static string[] GetArguments(JsonElement slow) => slow.GetProperty("arguments").Deserialize<string[]>()!;

    private async Task<List<JsonElement>> ListAsync() =>
        [.. (await RunAsync("--json")).AssertSuccess().Json.GetProperty("commands").EnumerateArray()];

    private Task<CliResult> RunAsync(params string[] arguments) =>
        KvStoreCli.RunAsync(["slowlog", .. arguments, "--node", _cluster.GetUrl("leader")]);
}
