using KvStore.Node.Redis;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Redis;

/// <summary>Tests that whatever a Redis client makes a node hold counts toward the one memory budget.</summary>
[Trait(Speed.Trait, Speed.Slow)]
public sealed class ClientMemoryTests : IAsyncLifetime
{
    private const int Mb = 1 << 20;
    private const int LimitMb = 32;

    private readonly ClusterLog _log = new();
    private readonly List<RedisClient> _clients = [];
    private TestCluster _cluster = null!;

    private MemoryBudget Budget => _cluster.Leader.Services.GetRequiredService<MemoryBudget>();

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    // Nothing stays charged once the clients have gone, except for an idle HTTP connection.
    public async ValueTask DisposeAsync()
    {
        var budget = Budget;
        _clients.ForEach(client => client.Dispose());
        try
        {
            await Eventually.IsTrueAsync(
                "the budget to be free",
                () => Task.FromResult(budget.UsedBytes is >= 0 and <= MemoryBudget.ConnectionBytes));
        }
        finally
        {
            await _cluster.DisposeAsync();
            _log.Dispose();
        }
    }

    [Theory]
    [InlineData("")]
    [InlineData("runtime")]
    public async Task Unfinished_requests_are_evicted_and_others_are_served(string sockets)
    {
        var honest = await StartAsync(sockets);
        var request = RedisClient.Encode($"SET key {new string('x', 1_900_000)}");

        for (var i = 0; i < LimitMb; i++)
        {
            await SendUnlessClosedAsync(await ConnectAsync(), request.AsMemory(..^10));
        }

        await AssertEvictionAsync(honest, MemoryUse.Input);
    }

    // The node sends the proxy all settings of a session whenever one of them changes.
    [Fact]
    public async Task Pipelined_changes_of_a_session_with_large_settings_do_not_pile_up()
    {
        await StartAsync();
        await using var proxy = await _cluster.StartProxyAsync();
        using var client = await proxy.ConnectRedisAsync();
        var prefixes = string.Concat(Enumerable.Range(100, 400).Select(i => $" PREFIX {i}{new string('a', 1_000)}"));
        Assert.Equal("+OK", await client.ExecuteAsync($"CLIENT TRACKING ON BCAST{prefixes}"));

        var replies = await client.ExecutePipelineAsync(
            [.. Enumerable.Range(0, 6 * LimitMb).Select(i => $"CLIENT SETNAME {i}")]);

        Assert.All(replies, reply => Assert.Equal("+OK", reply));
        Assert.Equal(0, Budget.EvictionCount);
    }

    [Fact]
    public async Task An_unfinished_large_request_is_evicted_when_another_waits_for_its_memory()
    {
        var honest = await StartAsync();
        var request = RedisClient.Encode($"SET key {new string('x', 20 * Mb)}");
        await (await ConnectAsync()).SendAsync(request.AsMemory(..100));
        await Eventually.IsTrueAsync("the reservation", () => Task.FromResult(Budget.IsScarce));

        await honest.SendAsync(request);

        Assert.Equal("+OK", await honest.ReadReplyAsync());
        await AssertEvictionAsync(honest, MemoryUse.Request);
    }

    [Theory]
    [InlineData("", 400_000)]
    [InlineData("runtime", 400_000)]
    [InlineData("", 5 * Mb)]
    public async Task Clients_that_pipeline_reads_and_read_late_are_slowed_down_and_get_every_reply(
        string sockets, int valueBytes)
    {
        var honest = await StartAsync(sockets);
        var value = new string('x', valueBytes);
        await honest.ExecuteAsync($"SET key {value}");
        var count = LimitMb * Mb / valueBytes;
        var readers = await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => ConnectAsync()));

        string[] pipeline = [.. Enumerable.Repeat("GET key", count)];
        await Task.WhenAll(readers.Select(reader => reader.SendPipelineAsync(pipeline)));
        await Eventually.IsTrueAsync("memory to be scarce", () => Task.FromResult(Budget.IsScarce));

        var writing = honest.ExecuteAsync("SET other value");
        await Task.WhenAll(readers.Select(async reader =>
        {
            for (var i = 0; i < count; i++)
            {
                Assert.StartsWith($"${valueBytes} x", await reader.ReadReplyAsync(), StringComparison.Ordinal);
            }
        }));
        Assert.Equal("+OK", await writing);
        Assert.Equal(0, Budget.EvictionCount);
    }

    [Theory]
    [InlineData("", false)]
    [InlineData("runtime", false)]
    [InlineData("", true)]
    public async Task A_pipeline_that_is_sent_before_any_reply_is_read_can_have_more_replies_than_the_budget(
        string sockets, bool usesProxy)
    {
        const int Count = 40_000;
        await StartAsync(sockets);
        await using var proxy = await _cluster.StartProxyAsync();
        using var client = await (usesProxy ? proxy.ConnectRedisAsync() : ConnectAsync());
        var key = new string('k', 200); // The requests exceed the kernel's buffers, and a sixteenth of the budget.
        await client.ExecuteAsync($"SET {key} {new string('x', 1_000)}");

        await client.SendPipelineAsync([.. Enumerable.Repeat($"GET {key}", Count)]);

        Assert.All(await client.ReadRepliesAsync(Count), reply => Assert.Equal(1_006, reply.Length));
    }

    [Theory]
    [InlineData("", false)]
    [InlineData("runtime", false)]
    [InlineData("", true)]
    public async Task A_blocked_client_that_closes_behind_a_long_pipeline_takes_no_element(
        string sockets, bool usesProxy)
    {
        var other = await StartAsync(sockets);
        await using var proxy = await _cluster.StartProxyAsync();
        using (var worker = await (usesProxy ? proxy.ConnectRedisAsync() : ConnectAsync()))
        {
            var behind = Enumerable.Repeat($"EXISTS {new string('k', 1_000)}", 1_000);
            await worker.SendPipelineAsync(["BRPOP jobs 0", .. behind]);
            await WaitForBlockedClientsAsync(1);
        }

        await WaitForBlockedClientsAsync(0);

        Assert.Equal([":1", ":1"], await other.ExecutePipelineAsync("LPUSH jobs job", "LLEN jobs"));

        Task WaitForBlockedClientsAsync(int count) => Eventually.IsTrueAsync(
            $"{count} blocked clients",
            async () => (await other.ExecuteAsync("INFO clients")).Contains($"blocked_clients:{count}"));
    }

    [Fact]
    public async Task A_large_request_behind_a_blocked_command_does_not_wait_for_its_own_input()
    {
        var other = await StartAsync();
        var worker = await ConnectAsync();
        var sending = worker.SendPipelineAsync("BRPOP jobs 0", $"SET key {new string('x', 20 * Mb)}");
        await Eventually.IsTrueAsync("the input", () => Task.FromResult(Budget.UsedBytes > 13 * Mb));

        await other.ExecuteAsync("LPUSH jobs job");

        await sending;
        Assert.Equal("+OK", (await worker.ReadRepliesAsync(2))[^1]);
    }

    [Fact]
    public async Task The_number_of_arguments_commands_and_listed_keys_is_limited_only_by_memory()
    {
        var client = await StartAsync();
        var keys = Enumerable.Range(0, 120_000).Select(i => $"{i}").ToList();
        foreach (var batch in keys.Chunk(30_000))
        {
            client.RenewDeadline();
            var replies = await client.ExecutePipelineAsync(["MULTI", .. batch.Select(key => $"SET {key} v"), "EXEC"]);
            Assert.StartsWith("*30000 +OK", replies[^1], StringComparison.Ordinal);
        }

        Assert.StartsWith("*120000 ", await client.ExecuteAsync("KEYS *"), StringComparison.Ordinal);
        var arguments = string.Join(' ', keys);
        Assert.StartsWith("*120000 $1 v ", await client.ExecuteAsync($"MGET {arguments}"), StringComparison.Ordinal);
        Assert.Equal(":120000", await client.ExecuteAsync($"DEL {arguments}"));
    }

    // Together, the scripts allocate more than the budget, and have more arguments than it allows other commands.
    [Fact]
    public async Task A_transaction_of_many_scripts_is_charged_only_for_what_it_keeps()
    {
        const int Count = 11_000;
        var client = await StartAsync();
        var script = "EVAL \"return redis.call('incrby', 'sum', #string.rep('x', 5000))\" 0"
            + string.Concat(Enumerable.Repeat(" argument", 20));

        var replies = await client.ExecutePipelineAsync(["MULTI", .. Enumerable.Repeat(script, Count), "EXEC"]);

        Assert.StartsWith($"*{Count} :5000 ", replies[^1], StringComparison.Ordinal);
        Assert.EndsWith($" :{Count * 5_000}", replies[^1], StringComparison.Ordinal);
    }

    // The requests are small, but each argument would become an item of the reply.
    [Theory]
    [InlineData(1, 300_000)]
    [InlineData(300, 1_000)]
    public async Task A_transaction_whose_arguments_exceed_the_budget_is_aborted(int commandCount, int argumentCount)
    {
        var client = await StartAsync();
        var reads = Enumerable.Repeat($"MGET{string.Concat(Enumerable.Repeat(" a", argumentCount))}", commandCount);

        var replies = await client.ExecutePipelineAsync(["MULTI", "SET aborted 1", .. reads, "EXEC", "GET aborted"]);

        Assert.Contains(replies, reply => reply.Contains("OOM ") && reply.Contains(MemoryBudget.Setting));
        Assert.StartsWith("-EXECABORT", replies[^2], StringComparison.Ordinal);
        Assert.Equal("$-1", replies[^1]);
    }

    [Fact]
    public async Task A_relayed_client_that_does_not_read_lets_go_of_its_session_when_it_has_to_move()
    {
        var other = await StartAsync();
        await other.ExecuteAsync($"SET key {new string('x', 100_000)}");
        await using var proxy = await _cluster.StartProxyAsync();
        using var client = await proxy.ConnectRedisAsync();
        await client.SendPipelineAsync([.. Enumerable.Repeat("GET key", 1_000)]);
        var server = _cluster.Leader.Services.GetRequiredService<RedisServer>();
        await Eventually.IsTrueAsync(
            "backpressure", () => Task.FromResult(server.Connections.Any(connection => connection.Output.IsBackedUp)));
        var relayed = server.Connections.Single(connection => connection.Relay is not null);

        relayed.RequestClose();

        await Eventually.IsTrueAsync("the handover", () => Task.FromResult(relayed.Relay!.HasFinishedCommands));
    }

    [Fact]
    public async Task A_client_that_sends_its_whole_pipeline_first_is_served_while_memory_is_scarce()
    {
        var client = await StartAsync();
        await client.ExecuteAsync($"SET key {new string('x', 100_000)}");
        using var other = Budget.Open(() => "another client", () => { });
        other.Add(MemoryUse.Commands, LimitMb * Mb / 2);
        var connection = _cluster.Leader.Services.GetRequiredService<RedisServer>().Connections.Single();
        await client.SendPipelineAsync([.. Enumerable.Repeat("GET key", 300)]);
        await Eventually.IsTrueAsync("backpressure", () => Task.FromResult(connection.Output.IsBackedUp));

        await client.SendPipelineAsync([.. Enumerable.Repeat($"EXISTS {new string('x', 1_000)}", 1_500)]);

        await Eventually.IsTrueAsync(
            "the input", () => Task.FromResult(connection.Account.GetBytes(MemoryUse.ReadAhead) >= 1_500_000));
        Assert.Equal(":0", (await client.ReadRepliesAsync(1_800))[^1]);
    }

    [Fact]
    public async Task Watched_keys_count_while_the_next_command_blocks()
    {
        var client = await StartAsync();
        var keys = Enumerable.Range(0, 50).Select(i => $"{i}".PadRight(60_000, 'x'));

        await client.ExecuteAsync("PING");
        await client.SendPipelineAsync($"WATCH {string.Join(' ', keys)}", "BLPOP list 0");

        var connection = _cluster.Leader.Services.GetRequiredService<RedisServer>().Connections.Single();
        await Eventually.IsTrueAsync("the client to block", () => Task.FromResult(connection.BlockedCommand != null));
        Assert.InRange(connection.Account.GetBytes(MemoryUse.State), 2 * Mb, 4 * Mb);
    }

    [Theory]
    [InlineData("SET key @")]
    [InlineData("MSET a @ b @ c @")]
    [InlineData("MULTI;SET a @;SET b @;SET c @;EXEC")]
    public async Task Large_writes_that_do_not_fit_together_take_turns(string commands)
    {
        await StartAsync();
        var requests = commands.Replace("@", new string('x', 3 * Mb), StringComparison.Ordinal).Split(';');

        var replies = await Task.WhenAll(
            Enumerable.Range(0, 12).Select(async _ => await (await ConnectAsync()).ExecutePipelineAsync(requests)));

        Assert.All(replies, reply => Assert.EndsWith("+OK", reply[^1], StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("SUBSCRIBE", 1_000, 1_000, MemoryUse.State)]
    [InlineData("WATCH", 20, 60_000, MemoryUse.State)]
    [InlineData("BLPOP", 10_000, 1, MemoryUse.Request)]
    public async Task What_stays_after_a_request_counts(string command, int count, int nameLength, MemoryUse use)
    {
        var honest = await StartAsync();
        var names = Enumerable.Range(0, count).Select(i => $"{i}".PadRight(nameLength, 'x'));
        var request = RedisClient.Encode($"{command} {string.Join(' ', names)} 0");

        for (var i = 0; i < 2 * LimitMb && Budget.EvictionCount == 0; i++)
        {
            var client = await ConnectAsync();
            await SendUnlessClosedAsync(client, request);
            if (command != "BLPOP")
            {
                await Record.ExceptionAsync(() => client.ReadRepliesAsync(command == "SUBSCRIBE" ? count + 1 : 1));
            }
        }

        await AssertEvictionAsync(honest, use: null);
        var connections = _cluster.Leader.Services.GetRequiredService<RedisServer>().Connections;
        Assert.Contains(connections, connection => connection.Account.GetBytes(use) > Mb);
    }

    [Fact]
    public async Task Open_transactions_count_and_are_shown_by_client_list()
    {
        var honest = await StartAsync();
        string[] commands = ["MULTI", .. Enumerable.Repeat($"SET key {new string('x', 100_000)}", 15)];
        await (await ConnectAsync()).ExecutePipelineAsync(commands);
        Assert.Matches(@"multi-mem=15\d{5} .* tot-mem=1[56]\d{5} ", await honest.ExecuteAsync("CLIENT LIST"));

        for (var i = 0; i < LimitMb; i++)
        {
            await SendUnlessClosedAsync(await ConnectAsync(), commands.SelectMany(RedisClient.Encode).ToArray());
        }

        await AssertEvictionAsync(honest, MemoryUse.Request);
    }

    [Fact]
    public async Task A_subscriber_that_does_not_read_is_disconnected_without_delaying_others()
    {
        var publisher = await StartAsync();
        var stalled = await ConnectAsync();
        var reader = await ConnectAsync();
        await stalled.ExecuteAsync("SUBSCRIBE flood");
        await reader.ExecuteAsync("SUBSCRIBE flood");
        var text = new string('x', Mb);

        for (var i = 0; await publisher.ExecuteAsync("PUBSUB NUMSUB flood") == "*2 $5 flood :2"; i++)
        {
            Assert.InRange(i, 0, 4 * LimitMb);
            Assert.Matches("^:[12]$", await publisher.ExecuteAsync($"PUBLISH flood {text}"));
            Assert.Equal($"*3 $7 message $5 flood ${text.Length} {text}", await reader.ReadReplyAsync());
        }

        Assert.Equal("*2 $5 flood :1", await publisher.ExecuteAsync("PUBSUB NUMSUB flood"));
    }

    [Fact]
    public async Task A_message_counts_once_however_many_subscribers_it_has()
    {
        var publisher = await StartAsync();
        var subscribers = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => ConnectAsync()));
        await Task.WhenAll(subscribers.Select(subscriber => subscriber.ExecuteAsync("SUBSCRIBE news")));

        Assert.Equal(":10", await publisher.ExecuteAsync($"PUBLISH news {new string('x', 8 * Mb)}"));

        foreach (var subscriber in subscribers)
        {
            Assert.InRange((await subscriber.ReadReplyAsync())!.Length, 8 * Mb, 9 * Mb);
        }
    }

    [Theory]
    [InlineData("SET key @", "-OOM The request needs")]
    [InlineData("MULTI;SET key x;SET a #;SET b #;SET c #;SET d #;EXEC", "-EXECABORT")]
    [InlineData("SETRANGE big 40000000 x;MULTI;SET key x;GETDEL big;EXEC", "-OOM The reply needs")]
    [InlineData("SETRANGE big 40000000 x;GET big", "-OOM The reply needs")]
    [InlineData(
        "EVAL \"redis.call('SET', 'key', 1) local t = {} for i = 1, 400 do t[i] = string.rep('x', 1e5) end\" 0",
        "The script needs")]
    public async Task A_command_that_needs_more_than_the_budget_fails_and_changes_nothing(string commands, string error)
    {
        var client = await StartAsync();
        var requests = commands
            .Replace("@", new string('x', LimitMb * Mb), StringComparison.Ordinal)
            .Replace("#", new string('x', LimitMb * Mb / 4), StringComparison.Ordinal);

        var replies = await client.ExecutePipelineAsync(requests.Split(';'));

        Assert.Contains(error, replies[^1], StringComparison.Ordinal);
        Assert.Contains(replies, reply => reply.Contains("CLIENT_MEMORY_MB", StringComparison.Ordinal));
        Assert.Equal(":0", await client.ExecuteAsync("EXISTS key"));
    }

    [Fact]
    public async Task A_script_borrows_from_the_cache_what_the_budget_lacks_and_gives_it_back()
    {
        var client = await StartAsync(cacheMb: 48);
        var value = new string('x', 50_000);
        await client.ExecutePipelineAsync([.. Enumerable.Range(0, 300).Select(i => $"SET key{i} {value}")]);
        await Eventually.IsTrueAsync("the keys to be cached", async () => await ReadAllAsync() == 0);

        // It keeps 40 MB alive, as UTF-16, and the cache can lend 27 MB once.
        for (var i = 0; i < 3; i++)
        {
            Assert.Equal(
                ":200",
                await client.ExecuteAsync(
                    "EVAL \"local t = {} for i = 1, 200 do t[i] = string.rep('x', 1e5) end return #t\" 0"));
        }

        Assert.InRange(await ReadAllAsync(), 100, long.MaxValue);
        await Eventually.IsTrueAsync("the keys to be cached again", async () => await ReadAllAsync() == 0);

        // Returns the number of misses.
        async Task<long> ReadAllAsync()
        {
            var before = await CountMissesAsync();
            await client.ExecutePipelineAsync([.. Enumerable.Range(0, 300).Select(i => $"GETRANGE key{i} 0 0")]);
            return await CountMissesAsync() - before;
        }

        async Task<long> CountMissesAsync() => long.Parse(
            (await client.ExecuteAsync("INFO cache")).Split("cache_misses:")[1].Split('\r')[0],
            CultureInfo.InvariantCulture);
    }

    [Fact]
    public async Task Two_scripts_that_exceed_the_budget_only_together_both_borrow()
    {
        var (first, second) = (await StartAsync(), await ConnectAsync());
        const string Script = "local t = {} for i = 1, 90 do t[i] = ('x'):rep(1e5) end while ARGV[1] do end return #t";
        await first.SendPipelineAsync($"EVAL \"{Script}\" 0 loop");
        await Eventually.IsTrueAsync("the first to borrow", () => Task.FromResult(Budget.UsedBytes > 11 * Mb));

        Assert.Equal(":90", await second.ExecuteAsync($"EVAL \"{Script}\" 0"));

        Assert.Equal("+OK", await second.ExecuteAsync("SCRIPT KILL"));
        Assert.StartsWith("-ERR Script killed", await first.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Tracked_keys_are_invalidated_when_they_take_too_much()
    {
        var client = await StartAsync();
        await client.ExecutePipelineAsync("HELLO 3", "CLIENT TRACKING ON");
        var reply = "_";

        for (var i = 0; reply == "_"; i++)
        {
            Assert.InRange(Budget.UsedBytes, 0, LimitMb * Mb / 2);
            reply = await client.ExecuteAsync($"GET {i}{new string('x', 60_000)}");
        }

        Assert.Equal(">2 $10 invalidate _", reply);
        Assert.Equal(0, Budget.EvictionCount);
    }

    [Fact]
    public async Task A_write_succeeds_although_its_lines_for_a_monitor_do_not_fit()
    {
        var client = await StartAsync();
        await (await ConnectAsync()).ExecuteAsync("MONITOR");

        // Each account is too small to be evicted for the lines, in which each byte of the key takes four.
        List<MemoryAccount> others = [];
        while (Budget.LimitBytes - Budget.UsedBytes > Mb / 2)
        {
            others.Add(Budget.Open(() => "another client", () => { }));
            new MemoryCharge(others[^1], MemoryUse.Commands).Set(Mb / 16);
        }

        var reply = await client.ExecuteAsync(
            "EVAL \"for i = 1, 1500 do redis.call('exists', ARGV[1]) end return redis.call('incr', 'n')\" 0 "
            + new string('\u0001', 100));
        others.ForEach(account => account.Dispose());

        Assert.Equal(":1", reply);
    }

    [Fact]
    public async Task A_denied_call_is_logged_although_the_reply_does_not_fit()
    {
        var client = await StartAsync();
        await client.ExecutePipelineAsync(
            "SETRANGE big 40000000 x", "ACL SETUSER ada on >pw ~big +@all", "AUTH ada pw");

        var replies = await client.ExecutePipelineAsync(
            "MULTI", "EVAL_RO \"redis.pcall('get', 'forbidden')\" 0", "GET big", "EXEC");

        Assert.StartsWith("-OOM The reply needs", replies[^1], StringComparison.Ordinal);
        Assert.Contains("forbidden", await client.ExecuteAsync("ACL LOG"), StringComparison.Ordinal);
    }

    private static async Task SendUnlessClosedAsync(RedisClient client, ReadOnlyMemory<byte> bytes)
    {
        try
        {
            await client.SendAsync(bytes);
        }
        catch (IOException)
        {
            // The client has been evicted.
        }
    }

    private async Task<RedisClient> StartAsync(string sockets = "", int? cacheMb = null)
    {
        _cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 1,
            Settings =
            {
                ["CLIENT_MEMORY_MB"] = $"{LimitMb}",
                ["CACHE_SIZE_MB"] = $"{cacheMb}",
                ["SOCKETS"] = sockets,
                ["Logging:LogLevel:KvStore.Transport"] = "Warning",
            },
            ConfigureLeaderServices = services => services.AddLogging(log => log.ClearProviders().AddProvider(_log)),
        });
        return await ConnectAsync();
    }

    private async Task<RedisClient> ConnectAsync()
    {
        var client = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        lock (_clients)
        {
            _clients.Add(client);
        }

        return client;
    }

    private async Task AssertEvictionAsync(RedisClient honest, MemoryUse? use)
    {
        await _log.WaitForAsync($"mostly for {use}");
        await Eventually.IsTrueAsync("the limit to hold", () => Task.FromResult(Budget.UsedBytes <= LimitMb * Mb));
        Assert.Equal("+OK", await honest.ExecuteAsync("SET other value"));
        var info = await honest.ExecuteAsync("INFO");
        Assert.Matches($@"maxmemory_clients:{LimitMb * Mb}\r\nmem_clients_normal:[1-9]", info);
        Assert.Matches("evicted_clients:[1-9]", info);
    }
}
