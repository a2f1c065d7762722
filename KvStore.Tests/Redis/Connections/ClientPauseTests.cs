using System.Net;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Proxy;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Redis;

/// <summary>Tests <c>CLIENT PAUSE</c> and <c>CLIENT UNPAUSE</c>.</summary>
public sealed class ClientPauseTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>, IAsyncLifetime
{
    private const string PauseWrites = "CLIENT PAUSE 100000000 WRITE";

    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "arguments and the timeout", """
            CLIENT PAUSE x → -ERR timeout is not an integer or out of range
            CLIENT PAUSE -1 → -ERR timeout is negative
            CLIENT PAUSE 9223372036854775807 → -ERR timeout is out of range
            CLIENT PAUSE x foo → -ERR CLIENT PAUSE mode must be WRITE or ALL
            CLIENT PAUSE 1 ALL x → -ERR unknown subcommand or wrong number of arguments for 'PAUSE'. Try CLIENT HELP.
            CLIENT UNPAUSE → +OK
            CLIENT PAUSE 0 → +OK
            CLIENT PAUSE 20 → +OK
            PING → +PONG
            CLIENT PAUSE 9000000000000000000 WRITE → +OK
            GET k → $-1
            EVAL_RO "return 1" 0 → :1
            SET k → -ERR wrong number of arguments for 'set' command
            MULTI → +OK
            GET k → +QUEUED
            EXEC → *1 $-1
            CLIENT UNPAUSE → +OK
            SET k v → +OK
            """
        },
    };

    private TestNode Leader => cluster.Nodes.Leader;

    public async ValueTask InitializeAsync() => await Leader.ExecuteAsync("DEL k");

    // No command could end a pause of all commands.
    public async ValueTask DisposeAsync()
    {
        Resume(Leader);
        await WaitForBlockedClientsAsync(0);
    }

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public async Task Replies_are_those_of_Redis(string subject, string table)
    {
        using var client = await Leader.ConnectRedisAsync();
        foreach (var (command, reply) in ReplyTable.Parse(table))
        {
            var actual = await client.ExecuteAsync(command);
            Assert.Equal($"{subject}: {command} → {reply}", $"{subject}: {command} → {actual}");
        }
    }

    [Theory]
    [InlineData(false, "SET k v", "+OK")]
    [InlineData(true, "SET k v", "+OK")]
    [InlineData(false, "EVAL \"return redis.call('set', 'k', 'v')\" 0", "+OK")]
    [InlineData(false, "PUBLISH news a", ":0")]
    [InlineData(false, "FUNCTION FLUSH", "+OK")]
    public async Task A_write_waits_with_the_commands_behind_it(bool isProxied, string write, string reply)
    {
        var server = cluster.GetServer(isProxied);
        using var client = await server.ConnectRedisAsync();
        Assert.Equal("+OK", await server.ExecuteAsync(PauseWrites));
        Assert.Equal("+OK", await server.ExecuteAsync("CLIENT PAUSE 0 WRITE")); // This does not shorten it.

        await client.SendPipelineAsync("ECHO before", write, "ECHO after");

        Assert.Equal("$6 before", await client.ReadReplyAsync());
        await WaitForBlockedClientsAsync(1);
        Assert.Equal("$-1", await server.ExecuteAsync("GET k"));
        Assert.Equal("+OK", await server.ExecuteAsync("CLIENT UNPAUSE"));
        Assert.Equal([reply, "$5 after"], await client.ReadRepliesAsync(2));
    }

    [Fact]
    public async Task A_transaction_that_was_queued_before_the_pause_waits()
    {
        using var client = await Leader.ConnectRedisAsync();
        await client.ExecutePipelineAsync("MULTI", "SET k v");
        Assert.Equal("+OK", await Leader.ExecuteAsync(PauseWrites));

        await client.SendPipelineAsync("EXEC");

        await WaitForBlockedClientsAsync(1);
        await Leader.ExecuteAsync("CLIENT UNPAUSE");
        Assert.Equal("*1 +OK", await client.ReadReplyAsync());
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task The_write_of_a_client_that_is_gone_is_dropped(bool isProxied, bool isKilled)
    {
        using var client = await cluster.GetServer(isProxied).ConnectRedisAsync();
        var id = (await client.ExecuteAsync("CLIENT ID"))[1..];
        Assert.Equal("+OK", await Leader.ExecuteAsync(PauseWrites));
        await client.SendPipelineAsync("SET k v");
        await WaitForBlockedClientsAsync(1);

        if (isKilled)
        {
            await Leader.ExecuteAsync($"CLIENT KILL ID {id}");
            Assert.Null(await client.ReadReplyAsync());
        }

        client.Dispose();
        await WaitForBlockedClientsAsync(0);
        await Leader.ExecuteAsync("CLIENT UNPAUSE");
        Assert.Equal("+OK", await Leader.ExecuteAsync("SET k other NX"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_HTTP_write_waits_and_an_HTTP_read_does_not(bool isProxied)
    {
        var server = cluster.GetServer(isProxied);
        Assert.Equal("+OK", await server.ExecuteAsync("CLIENT PAUSE 100000000 ALL"));

        var writing = server.Client.PutKeyAsync("k", "v");

        for (var i = 0; i < 50; i++)
        {
            Assert.Equal(HttpStatusCode.NotFound, (await server.Client.FetchAsync("/keys/k?latest=true")).Status);
        }

        Assert.False(writing.IsCompleted);
        Resume(Leader);
        Assert.Equal(HttpStatusCode.OK, (await writing).Status);
    }

    [Fact]
    public async Task A_follower_whose_reads_are_paused_still_replicates()
    {
        var follower = cluster.Nodes.Followers[0];
        using var client = await follower.ConnectRedisAsync();
        await client.SendPipelineAsync("CLIENT PAUSE 100000000 ALL", "GET k");
        Assert.Equal("+OK", await client.ReadReplyAsync());

        Assert.Equal("+OK", await Leader.ExecuteAsync("SET k v"));
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        Resume(follower);

        Assert.Equal("$1 v", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_paused_client_of_a_proxy_moves_to_the_next_leader_and_back()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync(PauseWrites);
        await client.SendPipelineAsync("INCR n");
        await test.WaitForBlockedClientAsync();

        await test.TransferLeadershipAsync("follower1");
        Assert.Equal(":1", await client.ReadReplyAsync());
        await test.TransferLeadershipAsync("leader");
        Assert.Equal(":2", await client.ExecuteAsync("INCR n"));
    }

    [Fact]
    public async Task A_node_that_shuts_down_executes_no_waiting_write()
    {
        await using var single = await TestCluster.StartAsync(new() { Size = 1 });
        using var client = await single.Leader.ConnectRedisAsync();
        await client.ExecuteAsync(PauseWrites);
        await client.SendPipelineAsync("SET k v");
        var writing = single.Client.PutKeyAsync("k", "v");
        var editing = EditAsync(single.Leader);
        await WaitForBlockedClientsAsync(3, single.Leader);

        single.Leader.BeginShutdown();

        Assert.Null(await client.ReadReplyAsync());
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await writing).Status);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await editing).Status);
        Assert.Equal(HttpStatusCode.NotFound, (await single.Client.GetKeyAsync("k")).Status);
    }

    [Fact]
    public async Task The_waiting_writes_of_a_proxy_move_to_the_next_leader_at_a_shutdown()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync(PauseWrites);
        await client.SendPipelineAsync("INCR n");
        var writing = test.Proxy.Client.PutKeyAsync("k", "v");
        await WaitForBlockedClientsAsync(2, test.Cluster["leader"]);

        await test.Cluster.StopNodeAsync("leader");

        Assert.Equal(":1", await client.ReadReplyAsync());
        Assert.Equal(HttpStatusCode.OK, (await writing).Status);
    }

    [Fact]
    public async Task The_memory_budget_knows_for_how_long_a_client_is_paused()
    {
        using var client = await Leader.ConnectRedisAsync();
        var account = (await FindConnectionAsync(client)).Account;
        await client.ExecuteAsync(PauseWrites);

        await client.SendPipelineAsync("SET k v");

        await WaitForBlockedClientsAsync(1);
        Assert.True(account.IsPaused);
        Resume(Leader);
        Assert.Equal("+OK", await client.ReadReplyAsync());
        Assert.False(account.IsPaused);
    }

    // It is admitted with its command if there is room by then.
    [Fact]
    public async Task A_client_that_needs_no_password_waits_although_it_has_not_been_admitted()
    {
        using var client = await Leader.ConnectRedisAsync();
        var connection = await FindConnectionAsync(client);
        await client.ExecuteAsync(PauseWrites);
        connection.Ticket.RestrictToOperator();

        await client.SendPipelineAsync("SET k v");

        await WaitForBlockedClientsAsync(1);
    }

    [Fact]
    public async Task An_edit_waits_and_is_authorized_afterwards()
    {
        await using var own = await TestCluster.StartAsync(new() { Size = 2 });

        Assert.Equal(HttpStatusCode.NoContent, await EditDuringChangeAsync("+@all"));
        Assert.Equal(HttpStatusCode.Unauthorized, await EditDuringChangeAsync("-set"));

        async Task<HttpStatusCode> EditDuringChangeAsync(string rule)
        {
            await own.Leader.ExecuteAsync(PauseWrites);
            var editing = EditAsync(own.Leader);
            await WaitForBlockedClientsAsync(1, own.Leader);

            Assert.Equal("+OK", await own.Leader.ExecuteAsync($"ACL SETUSER default {rule}"));
            Resume(own.Leader);
            return (await editing).Status;
        }
    }

    [Fact]
    public void A_change_of_leader_does_not_lift_a_pause_that_began_after_it()
    {
        var time = new FakeTimeProvider();
        var pause = new ClientPause(time);
        var leaderKnownAt = time.GetTimestamp();
        time.Advance(TimeSpan.FromMilliseconds(1));
        pause.Begin(durationMs: 1_000, includesReads: false);

        pause.ResumeIfOlderThan(leaderKnownAt);
        Assert.True(pause.IsActive);

        pause.ResumeIfOlderThan(time.GetTimestamp());
        Assert.False(pause.IsActive);
    }

    [Fact]
    public async Task A_pause_holds_a_write_until_its_timeout()
    {
        var time = new FakeTimeProvider();
        var pause = new ClientPause(time);
        await using var own = await TestCluster.StartAsync(
            new() { Size = 2, ConfigureLeaderServices = services => services.AddSingleton(pause) });
        using var client = await own.Leader.ConnectRedisAsync();
        await client.ExecuteAsync("CLIENT PAUSE 1000 WRITE");
        await client.SendPipelineAsync("SET k v");

        time.Advance(TimeSpan.FromMilliseconds(999));
        await WaitForBlockedClientsAsync(1, own.Leader);
        Assert.True(pause.IsActive);
        time.Advance(TimeSpan.FromMilliseconds(1));

        Assert.Equal("+OK", await client.ReadReplyAsync());
    }

    // The sweep has a pause of its own here, so that the key can be written while the sweep is paused.
    [Fact]
    public async Task Expired_keys_are_not_deleted_during_a_pause()
    {
        var pause = new ClientPause(new FakeTimeProvider());
        pause.Begin(durationMs: 1, includesReads: false);
        var sweeps = new TimerCounter();
        await using var own = await TestCluster.StartAsync(new()
        {
            Size = 2,
            ConfigureLeaderServices = services => services.AddSingleton(
                provider => ActivatorUtilities.CreateInstance<LoopMaintenance>(provider, pause, sweeps)),
        });
        await own.Leader.ExecuteAsync("SET k v PX 1");
        var server = own.Leader.Services.GetRequiredService<RedisServer>();
        await Eventually.IsTrueAsync("the expiry", () => Task.FromResult(HasExpiredKey()));

        var count = sweeps.Count;
        await Eventually.IsTrueAsync("three sweeps", () => Task.FromResult(sweeps.Count >= count + 3));

        Assert.True(HasExpiredKey());
        pause.Resume();
        await Eventually.IsTrueAsync("the deletion", () => Task.FromResult(!HasExpiredKey()));

        bool HasExpiredKey() =>
            ActiveExpiration.FindExpired(server.Store.State.LogTail, server.Clock.NowMs, 1, out _).Count > 0;
    }

    private static void Resume(TestNode node) => node.Services.GetRequiredService<ClientPause>().Resume();

    private static Task<ApiResponse> EditAsync(TestNode node) => node.Client.PostRawAsync(
        "/admin/data/value", """{ "operation": "put", "type": "string", "key": "k", "name": "", "value": "v" }""");

    private async Task<RedisConnection> FindConnectionAsync(RedisClient client)
    {
        var id = await client.ExecuteAsync("CLIENT ID");
        return Leader.Services.GetRequiredService<RedisServer>().Connections.Single(found => $":{found.Id}" == id);
    }

    private Task<string> WaitForBlockedClientsAsync(int count, TestNode? node = null) => Eventually.WaitForAsync(
        () => (node ?? Leader).ExecuteAsync("INFO clients"),
        info => info.Contains($"blocked_clients:{count}", StringComparison.Ordinal),
        info => info,
        $"{count} blocked clients");

    private sealed class TimerCounter : TimeProvider
    {
        private int _count;

        public int Count => Volatile.Read(ref _count);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Interlocked.Increment(ref _count);
            return base.CreateTimer(callback, state, dueTime, period);
        }
    }
}
