using System.Net.Security;
using System.Runtime.CompilerServices;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests that a node accounts for the memory of large replies, and releases it.</summary>
public sealed class LargeReplyTests(TwoNodeCluster shared) : IClassFixture<TwoNodeCluster>
{
    private const int HeldBytes = 900_000;
    private const int HeldCount = 200;
    private const int ValueBytes = 32 << 20;

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task A_reply_that_a_TLS_client_does_not_read_counts_towards_the_budget()
    {
        using var authority = new TestCertificateAuthority("authority");
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Scheme = "https", Settings = authority.IssueNodeSettings("127.0.0.1") });
        var tls = new SslClientAuthenticationOptions
        {
            TargetHost = "127.0.0.1",
            RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null,
        };
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"), tls);

        var connection = await SendWithoutReadingAsync(cluster, client, "GET zeros");

        Assert.InRange(connection.Account.GetBytes(MemoryUse.Output), ValueBytes / 2, 2 * ValueBytes);
        Assert.StartsWith($"${ValueBytes} ", await client.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_suppressed_reply_does_not_count_towards_the_budget()
    {
        using var client = await shared.Nodes.Leader.ConnectRedisAsync();

        var connection = await SendWithoutReadingAsync(shared.Nodes, client, "CLIENT REPLY OFF", "GET zeros");

        await Eventually.IsTrueAsync(
            "the budget to be free", () => Task.FromResult(connection.Account.Bytes == MemoryBudget.ConnectionBytes));
    }

    [Fact]
    public async Task A_large_reply_holds_up_its_pipeline_and_is_not_kept_once_it_is_sent()
    {
        using var client = await shared.Nodes.Leader.ConnectRedisAsync();
        var connection = await FindConnectionAsync(shared.Nodes, client);

        // While the client is blocked, its request loop leaves the reply queue to this test.
        await client.SendPipelineAsync("BRPOP nothing 0");
        await Eventually.IsTrueAsync("the block", () => Task.FromResult(connection.BlockedCommand is not null));
        connection.Replies.DisableReplies();

        var command = SubmitLargeRead(connection);
        await connection.Replies.OldestCompletion;
        Assert.True(connection.Replies.IsFull);
        await connection.Replies.WriteOldestAsync();

        await Eventually.IsTrueAsync("the command to be collected", () =>
        {
            GC.Collect();
            return Task.FromResult(!command.IsAlive);
        });
    }

    [Fact]
    public async Task Pipelined_writes_with_large_replies_wait_for_a_client_that_reads_late()
    {
        await using var cluster = await StartWithLittleMemoryAsync();
        using var client = await cluster.Leader.ConnectRedisAsync();

        await SendUntilHeldBackAsync(cluster, client);

        for (var i = 0; i < HeldCount; i++)
        {
            Assert.StartsWith($"${HeldBytes} ", await client.ReadReplyAsync(), StringComparison.Ordinal);
        }

        Assert.Equal("+OK", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task The_writes_that_wait_for_a_client_do_not_run_once_it_is_killed()
    {
        await using var cluster = await StartWithLittleMemoryAsync();
        using var client = await cluster.Leader.ConnectRedisAsync();
        var connection = await SendUntilHeldBackAsync(cluster, client);

        Assert.Equal(":1", await cluster.Leader.ExecuteAsync($"CLIENT KILL ID {connection.Id}"));

        await Eventually.IsTrueAsync("its commands to end", () => Task.FromResult(connection.IsDisposed));
        Assert.Equal(":0", await cluster.Leader.ExecuteAsync("EXISTS last"));
    }

    [Fact]
    public async Task The_reply_of_a_monitored_script_waits_for_memory_and_its_commands_are_reported_once()
    {
        const int Bytes = 3 << 20;
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Settings = { ["CLIENT_MEMORY_MB"] = "64" } });
        using var monitor = await cluster.Leader.ConnectRedisAsync();
        using var client = await cluster.Leader.ConnectRedisAsync();
        await client.ExecuteAsync($"SETRANGE big {Bytes - 1} x");
        await monitor.ExecuteAsync("MONITOR");
        var budget = cluster.Leader.GetBudget();

        using (var other = budget.Open(() => "another client", () => { }))
        {
            Assert.True(await other.TryReserveAsync(MemoryUse.Request, 40 << 20, CancellationToken.None));
            other.Move(MemoryUse.Request, MemoryUse.Commands, 40 << 20);
            await client.SendPipelineAsync("EVAL_RO \"return redis.call('get', 'big')\" 0");
            await Eventually.IsTrueAsync("the reply to wait", () => Task.FromResult(budget.HasWaitingReservations));
        }

        Assert.StartsWith($"${Bytes} ", await client.ReadReplyAsync(), StringComparison.Ordinal);
        await client.ExecuteAsync("PING");
        Assert.Collection(
            await monitor.ReadRepliesAsync(3),
            line => Assert.Contains("] \"EVAL_RO\"", line, StringComparison.Ordinal),
            line => Assert.EndsWith(" [0 lua] \"get\" \"big\"", line, StringComparison.Ordinal),
            line => Assert.EndsWith("] \"PING\"", line, StringComparison.Ordinal));
    }

    [Fact]
    public async Task The_MONITOR_lines_of_a_write_count_towards_the_budget_until_it_is_answered()
    {
        using var client = await shared.Nodes.Leader.ConnectRedisAsync();
        var connection = await FindConnectionAsync(shared.Nodes, client);
        var call = Arguments.Create([.. Enumerable.Repeat(Encoding.ASCII.GetBytes(new string('x', 1_000)), 100)]);
        var command = new SubmittedCommand(connection, "eval", isWrite: true, key: default, RunScript, call);

        command.Submit();
        await command.Completion;

        Assert.InRange(connection.Account.GetBytes(MemoryUse.Commands), 99_000, 1 << 20);
        await command.GetReplyAsync();
        Assert.Equal(0, connection.Account.GetBytes(MemoryUse.Commands));

        Reply RunScript(Transaction txn, Arguments request)
        {
            CallerEffects.GetOrCreate(txn, connection).AddScriptCall(request, txn);
            return Reply.Ok;
        }
    }

    private static Task<TestCluster> StartWithLittleMemoryAsync() =>
        TestCluster.StartAsync(new TestCluster { Size = 2, Settings = { ["CLIENT_MEMORY_MB"] = "64" } });

    private static async Task<RedisConnection> SendUntilHeldBackAsync(TestCluster cluster, RedisClient client)
    {
        var connection = await FindConnectionAsync(cluster, client);
        await client.ExecuteAsync($"SETRANGE big {HeldBytes - 1} x");
        await client.SendPipelineAsync([.. Enumerable.Repeat("GETEX big EX 1000", HeldCount), "SET last 1"]);
        await Eventually.IsTrueAsync("the output to back up", () => Task.FromResult(connection.Output.IsBackedUp));
        await Eventually.IsTrueAsync(
            "the pipeline to wait",
            () => cluster.Leader.Services.GetRequiredService<ReplicationLoop>().QueryAsync(
                _ => connection.Replies.Pipeline.Current?.Wait.Reason == WaitReason.Client));
        return connection;
    }

    private static async Task<RedisConnection> FindConnectionAsync(TestCluster cluster, RedisClient client)
    {
        var id = await client.ExecuteAsync("CLIENT ID");
        var server = cluster.Leader.Services.GetRequiredService<RedisServer>();
        return server.Connections.Single(found => $":{found.Id}" == id);
    }

    // Returns once the node has executed the commands.
    private static async Task<RedisConnection> SendWithoutReadingAsync(
        TestCluster cluster, RedisClient client, params string[] commands)
    {
        var connection = await FindConnectionAsync(cluster, client);
        Assert.Equal($":{ValueBytes}", await client.ExecuteAsync($"SETRANGE zeros {ValueBytes - 1} x"));
        await client.SendAsync(commands.Append("CLIENT SETNAME done").SelectMany(RedisClient.Encode).ToArray());
        await Eventually.IsTrueAsync("the last command to run", () => Task.FromResult(connection.Name == "done"));
        return connection;
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static WeakReference SubmitLargeRead(RedisConnection connection)
    {
        var command = new SubmittedCommand(connection, "get", isWrite: false, key: default, Read, request: default);
        connection.Replies.Submit(command);
        return new WeakReference(command);

        static Reply Read(Transaction txn, Arguments request)
        {
            // The window grows with the quorum's round trip, so on a slow machine it can be at its widest.
            var value = new byte[ReplyQueue.MaxWindowFactor * ReplyQueue.MaxPendingBytes];
            txn.Budget.RemainingReadBytes -= value.Length;
            return value;
        }
    }
}
