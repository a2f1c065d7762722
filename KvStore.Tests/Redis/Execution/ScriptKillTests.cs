using KvStore.Node.Redis;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary><c>SCRIPT KILL</c>, <c>FUNCTION KILL</c> and <c>CLIENT KILL</c> end a running script.</summary>
public sealed class ScriptKillTests(ScriptKillTests.ImpatientCluster cluster)
    : IClassFixture<ScriptKillTests.ImpatientCluster>, IAsyncLifetime
{
    private const int MaxAttempts = 5;
    private const string Killed = "-ERR Script killed by user";
    private const string Write = "redis.call('set', 'written', 1) ";
    private const string ExceedTimeLimit = "for i = 1, 1e9 do end ";
    private const string Eval = $"EVAL \"{Write}{ExceedTimeLimit}\" 0";
    private const string FCall = "FCALL slow 0";

    private TestNode Leader => cluster.Nodes.Leader;

    public async ValueTask InitializeAsync()
    {
        const string Library =
            $"#!lua name=library\nredis.register_function('slow', function() {Write}{ExceedTimeLimit} end)";
        Assert.Equal("$7 library", await Leader.ExecuteAsync($"FUNCTION LOAD REPLACE \"{Library}\""));
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Theory]
    [InlineData("leader", Eval, "SCRIPT KILL")]
    [InlineData("leader", FCall, "FUNCTION KILL")]
    [InlineData("follower1", $"EVAL_RO \"{ExceedTimeLimit}\" 0", "SCRIPT KILL")]
    public async Task A_killed_script_fails_and_writes_nothing(string nodeId, string call, string kill)
    {
        var node = cluster.Nodes[nodeId];

        // On a busy machine, a script can reach its time limit before a kill arrives.
        var (reply, killReplies) = await KillUntilDoneAsync(node, call, kill);
        for (var attempt = 1; attempt < MaxAttempts && !reply.StartsWith(Killed, StringComparison.Ordinal); attempt++)
        {
            (reply, killReplies) = await KillUntilDoneAsync(node, call, kill);
        }

        Assert.StartsWith(Killed, reply, StringComparison.Ordinal);
        Assert.Contains("+OK", killReplies);
        Assert.Equal(":0", await Leader.ExecuteAsync("EXISTS written"));
        Assert.StartsWith("-NOTBUSY", await node.ExecuteAsync(kill), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(FCall, "SCRIPT KILL")]
    [InlineData(Eval, "FUNCTION KILL")]
    public async Task Scripts_and_functions_are_killed_only_by_their_own_command(string call, string kill)
    {
        var (reply, killReplies) = await KillUntilDoneAsync(Leader, call, kill);

        Assert.Matches("^-ERR .*time limit", reply);
        Assert.All(killReplies, killReply => Assert.StartsWith("-", killReply, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("SCRIPT KILL")]
    [InlineData("FUNCTION KILL")]
    public async Task A_kill_without_a_running_script_fails_and_spares_the_next_one(string kill)
    {
        using var client = await Leader.ConnectRedisAsync();

        Assert.StartsWith("-NOTBUSY", await client.ExecuteAsync(kill), StringComparison.Ordinal);
        Assert.StartsWith("-ERR", await client.ExecuteAsync($"{kill} now"), StringComparison.Ordinal);

        Assert.Equal(":1", await client.ExecuteAsync("EVAL \"for i = 1, 1e6 do end return 1\" 0"));
    }

    [Fact]
    public async Task CLIENT_KILL_keeps_the_commands_behind_the_ended_script_from_running()
    {
        using var victim = await Leader.ConnectRedisAsync();
        using var killer = await Leader.ConnectRedisAsync();
        var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];
        await victim.SendPipelineAsync("EVAL \"while true do end\" 0", "SET behind 1");
        await Eventually.IsTrueAsync("both commands to arrive", async () =>
            (await killer.ExecuteAsync($"CLIENT LIST ID {id}")).Contains("cmd=set", StringComparison.Ordinal));

        Assert.Equal(":1", await killer.ExecuteAsync($"CLIENT KILL ID {id}"));

        // The time limit can end the script first, and then the next command does run.
        var replies = await victim.ReadRepliesAsync(2);
        var wasKilled = replies[0] == "-ERR The client was killed. Nothing was changed.";
        Assert.True(!wasKilled || replies[1] == replies[0], replies[1]);
        Assert.Equal(replies[1] == "+OK" ? ":1" : ":0", await killer.ExecuteAsync("DEL behind"));
    }

    [Fact]
    public async Task CLIENT_KILL_ends_the_script_of_that_client_which_writes_nothing()
    {
        using var victim = await Leader.ConnectRedisAsync();
        using var killer = await Leader.ConnectRedisAsync();
        var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];

        // The script writes only if it outlives the kill, so one that has finished before the kill passes too.
        const string Compute = "for i = 1, 2e7 do end ";
        const string Script = Compute + "if redis.call('exists', 'killed') == 1 then redis.call('set', 'late', 1) end";
        var reply = victim.ExecuteAsync($"EVAL \"{Script}\" 0");
        await Eventually.IsTrueAsync("the script to start", async () =>
            (await killer.ExecuteAsync($"CLIENT LIST ID {id}")).Contains("cmd=eval", StringComparison.Ordinal));

        Assert.Equal(":1", await killer.ExecuteAsync($"CLIENT KILL ID {id}"));
        Assert.Equal("+OK", await killer.ExecuteAsync("SET killed 1"));

        await reply;
        Assert.Null(await victim.ReadReplyAsync());

        // A script that had outlived its connection would finish before twice as much work does.
        await killer.ExecuteAsync($"EVAL \"{Compute}\" 0");
        await killer.ExecuteAsync($"EVAL \"{Compute}\" 0");
        Assert.Equal(":0", await killer.ExecuteAsync("EXISTS late"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_node_that_stops_ends_a_long_script()
    {
        await using var own = await TestCluster.StartAsync(new TestCluster { Size = 1 });
        var node = own.Leader;
        using var client = await node.ConnectRedisAsync();
        var budget = node.Services.GetRequiredService<MemoryBudget>();
        await client.SendPipelineAsync("EVAL \"local kept = ('x'):rep(2e6) while true do end\" 0");
        await Eventually.IsTrueAsync("the script to run", () => Task.FromResult(budget.UsedBytes > 4_000_000));

        await own.StopNodeAsync("leader");

        Assert.StartsWith("-TRYAGAIN The node is stopping", await client.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_node_that_stops_also_ends_a_command_whose_few_steps_take_long()
    {
        await using var own = await TestCluster.StartAsync(new TestCluster { Size = 1 });
        using var client = await own.Leader.ConnectRedisAsync();
        await client.ExecuteAsync("PING");
        var server = own.Leader.Services.GetRequiredService<RedisServer>();
        var aborts = server.Connections.Single().Aborts;

        server.Lifetime.StopApplication();

        var error = await Eventually.WaitForAsync(
            () => Task.FromResult(Record.Exception(() => aborts.ThrowIfAborted(steps: 1))),
            exception => exception is not null,
            _ => "no error",
            "the command to be aborted");
        Assert.StartsWith("TRYAGAIN The node is stopping", error?.Message, StringComparison.Ordinal);
    }

    private static async Task<(string Reply, List<string> KillReplies)> KillUntilDoneAsync(
        TestNode node, string call, string kill)
    {
        using var client = await node.ConnectRedisAsync();
        using var killer = await node.ConnectRedisAsync();
        var reply = client.ExecuteAsync(call);
        var killReplies = new List<string>();
        await Eventually.IsTrueAsync("the script to end", async () =>
        {
            killReplies.Add(await killer.ExecuteAsync(kill));
            return reply.IsCompleted;
        });
        return (await reply, killReplies);
    }

    /// <summary>Two nodes that end a script after a second.</summary>
    public sealed class ImpatientCluster : IAsyncLifetime
    {
        public TestCluster Nodes { get; } = new() { Size = 2, Settings = { ["COMMAND_TIMEOUT_MS"] = "1000" } };

        public ValueTask InitializeAsync() => Nodes.InitializeAsync();

        public ValueTask DisposeAsync() => Nodes.DisposeAsync();
    }
}
