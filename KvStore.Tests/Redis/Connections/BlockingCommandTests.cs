namespace KvStore.Tests.Redis;

/// <summary>Tests that blocked clients are served in order, and that no element is lost.</summary>
public sealed class BlockingCommandTests(BlockingCommandTests.FlushablePair cluster)
    : IClassFixture<BlockingCommandTests.FlushablePair>, IAsyncLifetime
{
    private readonly List<RedisClient> _clients = [];
    private RedisClient _writer = null!;

    public async ValueTask InitializeAsync()
    {
        _writer = await ConnectAsync();
        await _writer.ExecuteAsync("FLUSHALL");
    }

    public async ValueTask DisposeAsync()
    {
        _clients.ForEach(client => client.Dispose());
        await WaitForBlockedCountAsync(0); // A client that is still blocked could pop the next test's elements.
    }

    [Fact]
    public async Task One_push_serves_several_blocked_clients_in_arrival_order()
    {
        var first = await BlockAsync("BLPOP a b 0");
        var second = await BlockAsync("BRPOP b 0");
        var third = await BlockAsync("BLMPOP 0 1 b LEFT COUNT 9");

        Assert.Equal(":4", await _writer.ExecuteAsync("RPUSH b 1 2 3 4"));

        Assert.Equal("*2 $1 b $1 1", await first.ReadReplyAsync());
        Assert.Equal("*2 $1 b $1 4", await second.ReadReplyAsync());
        Assert.Equal("*2 $1 b *2 $1 2 $1 3", await third.ReadReplyAsync());
        Assert.Equal(":0", await _writer.ExecuteAsync("EXISTS b"));
    }

    [Fact]
    public async Task An_element_moved_by_one_blocked_client_serves_the_next()
    {
        var last = await BlockAsync("BLPOP c 0");
        var second = await BlockAsync("BRPOPLPUSH b c 0");
        var first = await BlockAsync("BLMOVE a b LEFT LEFT 0");

        await _writer.ExecuteAsync("RPUSH a 1");

        Assert.Equal("$1 1", await first.ReadReplyAsync());
        Assert.Equal("$1 1", await second.ReadReplyAsync());
        Assert.Equal("*2 $1 c $1 1", await last.ReadReplyAsync());
    }

    [Fact]
    public async Task A_blocked_client_is_served_only_by_the_data_type_that_it_waits_for()
    {
        var list = await BlockAsync("BLPOP a 0");
        var min = await BlockAsync("BZPOPMIN z a 0");
        var max = await BlockAsync("BZMPOP 0 1 a MAX");

        await _writer.ExecuteAsync("ZADD a 1 x 2 y");
        await _writer.ExecuteAsync("DEL a");
        await _writer.ExecuteAsync("RPUSH a 3");

        Assert.Equal("*3 $1 a $1 x $1 1", await min.ReadReplyAsync());
        Assert.Equal("*2 $1 a *1 *2 $1 y $1 2", await max.ReadReplyAsync());
        Assert.Equal("*2 $1 a $1 3", await list.ReadReplyAsync());
    }

    [Fact]
    public async Task A_list_that_does_not_outlive_its_transaction_wakes_no_client()
    {
        var client = await BlockAsync("BLPOP l 0");

        string[] commands =
            ["MULTI", "RPUSH l a", "DEL l", "SET l text", "EXEC", "DEL l", "RPUSH other b", "RENAME other l"];
        foreach (var command in commands)
        {
            await _writer.ExecuteAsync(command);
        }

        Assert.Equal("*2 $1 l $1 b", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task Commands_pipelined_behind_a_blocked_one_wait_for_it()
    {
        var client = await ConnectAsync();
        string[] commands = ["SET n 1", "PING", "BLPOP l 0", "INCR n", "BLPOP l 0", "PING"];
        await client.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal("+OK", await client.ReadReplyAsync());
        Assert.Equal("+PONG", await client.ReadReplyAsync());
        await WaitForBlockedCountAsync(1);
        Assert.Equal("$1 1", await _writer.ExecuteAsync("GET n"));
        await _writer.ExecuteAsync("RPUSH l a b");
        foreach (var reply in (string[])["*2 $1 l $1 a", ":2", "*2 $1 l $1 b", "+PONG"])
        {
            Assert.Equal(reply, await client.ReadReplyAsync());
        }
    }

    [Fact]
    public async Task A_disconnected_client_pops_nothing_and_its_later_commands_are_dropped()
    {
        var client = await ConnectAsync();
        await client.SendAsync(
            ((string[])["BLPOP l 0", "SET n 1", "BLPOP l 0"]).SelectMany(RedisClient.Encode).ToArray());
        await WaitForBlockedCountAsync(1);

        client.Dispose();
        await WaitForBlockedCountAsync(0);

        Assert.Equal(":1", await _writer.ExecuteAsync("RPUSH l a"));
        Assert.Equal(":1", await _writer.ExecuteAsync("LLEN l"));
        Assert.Equal(":0", await _writer.ExecuteAsync("EXISTS n"));
    }

    [Fact]
    public async Task CLIENT_UNBLOCK_unblocks_another_client()
    {
        var client = await ConnectAsync();
        var id = (await client.ExecuteAsync("CLIENT ID"))[1..];
        const string Error = "-UNBLOCKED client unblocked via CLIENT UNBLOCK";
        foreach (var (reason, reply) in new[] { ("", "*-1"), (" TIMEOUT", "*-1"), (" ERROR", Error) })
        {
            await client.SendAsync(RedisClient.Encode("BLPOP l 0"));
            await WaitForBlockedCountAsync(1);

            Assert.Equal(":1", await _writer.ExecuteAsync($"CLIENT UNBLOCK {id}{reason}"));
            Assert.Equal(reply, await client.ReadReplyAsync());
        }

        Assert.Equal(":0", await _writer.ExecuteAsync($"CLIENT UNBLOCK {id}"));
    }

    [Fact]
    public async Task A_client_is_unblocked_once_and_takes_nothing_that_is_pushed_afterwards()
    {
        var client = await ConnectAsync();
        var id = (await client.ExecuteAsync("CLIENT ID"))[1..];
        await client.SendAsync(RedisClient.Encode("BLPOP l 0"));
        await WaitForBlockedCountAsync(1);

        var replies = await _writer.ExecutePipelineAsync(
            $"CLIENT UNBLOCK {id}", $"CLIENT UNBLOCK {id} ERROR", "RPUSH l a", "LLEN l");

        Assert.Equal([":1", ":0", ":1", ":1"], replies);
        Assert.Equal("*-1", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task CLIENT_UNBLOCK_reports_what_it_did_to_a_client_that_is_logging_a_new_consumer()
    {
        var client = await ConnectAsync();
        var unblock = $"CLIENT UNBLOCK {(await client.ExecuteAsync("CLIENT ID"))[1..]} ERROR";
        await _writer.ExecuteAsync("XGROUP CREATE s g $ MKSTREAM");
        for (var consumer = 0; consumer < 500; consumer++)
        {
            _clients.ForEach(each => each.RenewDeadline());
            await client.SendAsync(RedisClient.Encode($"XREADGROUP GROUP g {consumer} BLOCK 0 STREAMS s >"));
            var reply = client.ReadReplyAsync();

            // The attempts fall at any point of the write and of the wait that follows it.
            await _writer.ExecuteAsync($"SET other {consumer}");
            while (await _writer.ExecuteAsync(unblock) == ":0")
            {
                Assert.False(reply.IsCompleted);
            }

            Assert.StartsWith("-UNBLOCKED", await reply, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Each_element_goes_to_exactly_one_of_many_blocked_clients()
    {
        const int Elements = 1_000;
        var workers = Enumerable.Range(0, 8).Select(async _ =>
        {
            var client = await ConnectAsync();
            var popped = new List<string>();
            while (true)
            {
                var element = (await client.ExecuteAsync("BLPOP jobs 0")).Split(' ')[^1];
                if (element == "end")
                {
                    return popped;
                }

                popped.Add(element);
            }
        }).ToList();

        for (var i = 0; i < Elements; i++)
        {
            await _writer.SendAsync(RedisClient.Encode($"RPUSH jobs {i}"));
        }

        await _writer.SendAsync(
            RedisClient.Encode($"RPUSH jobs{string.Concat(Enumerable.Repeat(" end", workers.Count))}"));
        var all = (await Task.WhenAll(workers)).SelectMany(popped => popped).Select(int.Parse).Order();

        Assert.Equal(Enumerable.Range(0, Elements), all);
    }

    [Fact]
    public async Task A_follower_rejects_blocking_commands_as_writes()
    {
        using var client = await RedisClient.ConnectAsync(cluster.Nodes.GetRedisPort("follower1"));

        Assert.StartsWith("-READONLY", await client.ExecuteAsync("BLPOP l 0"), StringComparison.Ordinal);
    }

    private async Task<RedisClient> ConnectAsync()
    {
        var client = await RedisClient.ConnectAsync(cluster.Nodes.GetRedisPort("leader"));
        lock (_clients)
        {
            _clients.Add(client);
        }

        return client;
    }

    // Sends a blocking command on a new connection, and returns once the client is blocked.
    private async Task<RedisClient> BlockAsync(string command)
    {
        var client = await ConnectAsync();
        await client.SendAsync(RedisClient.Encode(command));
        await WaitForBlockedCountAsync(_clients.Count - 1);
        return client;
    }

    private async Task WaitForBlockedCountAsync(int count)
    {
        using var client = await RedisClient.ConnectAsync(cluster.Nodes.GetRedisPort("leader"));
        await Eventually.IsTrueAsync(
            $"{count} blocked clients",
            async () => (await client.ExecuteAsync("INFO clients"))
                .Contains($"blocked_clients:{count}\r\n", StringComparison.Ordinal));
    }

    /// <summary>Two nodes that allow <c>FLUSHALL</c>. More would only repeat these tests' many writes.</summary>
    public sealed class FlushablePair : IAsyncLifetime
    {
        public TestCluster Nodes { get; } = new() { Size = 2, Settings = { ["ALLOW_FLUSH"] = "true" } };

        public ValueTask InitializeAsync() => Nodes.InitializeAsync();

        public ValueTask DisposeAsync() => Nodes.DisposeAsync();
    }
}
