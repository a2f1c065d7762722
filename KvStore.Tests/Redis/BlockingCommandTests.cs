namespace KvStore.Tests.Redis;

/// <summary>Who waits for an element of a list gets it, in turn, and nothing is lost on the way.</summary>
[Collection(FlushableCluster.Name)]
public sealed class BlockingCommandTests(FlushableCluster cluster) : IAsyncLifetime
{
    private readonly List<RedisClient> _clients = [];
    private RedisClient _other = null!;

    public async Task InitializeAsync()
    {
        _other = await ConnectAsync();
        await _other.ExecuteAsync("FLUSHALL");
    }

    public Task DisposeAsync()
    {
        _clients.ForEach(client => client.Dispose());
        return WaitingAreAsync(0); // They take nothing from the next test.
    }

    [Fact]
    public async Task Who_came_first_is_served_first_and_a_writer_of_several_elements_serves_as_many()
    {
        var first = await WaitAsync("BLPOP a b 0");
        var second = await WaitAsync("BRPOP b 0");
        var third = await WaitAsync("BLMPOP 0 1 b LEFT COUNT 9");

        Assert.Equal(":4", await _other.ExecuteAsync("RPUSH b 1 2 3 4"));

        Assert.Equal("*2 $1 b $1 1", await first.ReadReplyAsync());
        Assert.Equal("*2 $1 b $1 4", await second.ReadReplyAsync());
        Assert.Equal("*2 $1 b *2 $1 2 $1 3", await third.ReadReplyAsync());
        Assert.Equal(":0", await _other.ExecuteAsync("EXISTS b"));
    }

    [Fact]
    public async Task What_one_moves_serves_the_next()
    {
        var last = await WaitAsync("BLPOP c 0");
        var second = await WaitAsync("BRPOPLPUSH b c 0");
        var first = await WaitAsync("BLMOVE a b LEFT LEFT 0");

        await _other.ExecuteAsync("RPUSH a 1");

        Assert.Equal("$1 1", await first.ReadReplyAsync());
        Assert.Equal("$1 1", await second.ReadReplyAsync());
        Assert.Equal("*2 $1 c $1 1", await last.ReadReplyAsync());
    }

    [Fact]
    public async Task Members_of_sorted_sets_are_waited_for_too()
    {
        var list = await WaitAsync("BLPOP a 0");
        var least = await WaitAsync("BZPOPMIN z a 0");
        var most = await WaitAsync("BZMPOP 0 1 a MAX");

        await _other.ExecuteAsync("ZADD a 1 x 2 y");
        await _other.ExecuteAsync("DEL a");
        await _other.ExecuteAsync("RPUSH a 3");

        Assert.Equal("*3 $1 a $1 x $1 1", await least.ReadReplyAsync());
        Assert.Equal("*2 $1 a *1 *2 $1 y $1 2", await most.ReadReplyAsync());
        Assert.Equal("*2 $1 a $1 3", await list.ReadReplyAsync());
    }

    [Fact]
    public async Task What_is_no_list_when_a_transaction_ends_wakes_nobody()
    {
        var client = await WaitAsync("BLPOP l 0");

        string[] commands =
            ["MULTI", "RPUSH l a", "DEL l", "SET l text", "EXEC", "DEL l", "RPUSH other b", "RENAME other l"];
        foreach (var command in commands)
        {
            await _other.ExecuteAsync(command);
        }

        Assert.Equal("*2 $1 l $1 b", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task What_is_sent_behind_it_is_answered_behind_it()
    {
        var client = await ConnectAsync();
        string[] commands = ["SET n 1", "PING", "BLPOP l 0", "INCR n", "BLPOP l 0", "PING"];
        await client.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal("+OK", await client.ReadReplyAsync());
        Assert.Equal("+PONG", await client.ReadReplyAsync());
        await WaitingAreAsync(1);
        Assert.Equal("$1 1", await _other.ExecuteAsync("GET n"));
        await _other.ExecuteAsync("RPUSH l a b");
        foreach (var reply in (string[])["*2 $1 l $1 a", ":2", "*2 $1 l $1 b", "+PONG"])
        {
            Assert.Equal(reply, await client.ReadReplyAsync());
        }
    }

    [Fact]
    public async Task Who_is_gone_takes_nothing_and_nothing_behind_it_is_done()
    {
        var client = await ConnectAsync();
        await client.SendAsync(
            ((string[])["BLPOP l 0", "SET n 1", "BLPOP l 0"]).SelectMany(RedisClient.Encode).ToArray());
        await WaitingAreAsync(1);

        client.Dispose();
        await WaitingAreAsync(0);

        Assert.Equal(":1", await _other.ExecuteAsync("RPUSH l a"));
        Assert.Equal(":1", await _other.ExecuteAsync("LLEN l"));
        Assert.Equal(":0", await _other.ExecuteAsync("EXISTS n"));
    }

    [Fact]
    public async Task Others_can_end_a_wait()
    {
        var client = await ConnectAsync();
        var id = (await client.ExecuteAsync("CLIENT ID"))[1..];
        const string Error = "-UNBLOCKED client unblocked via CLIENT UNBLOCK";
        foreach (var (reason, reply) in new[] { ("", "*-1"), (" TIMEOUT", "*-1"), (" ERROR", Error) })
        {
            await client.SendAsync(RedisClient.Encode("BLPOP l 0"));
            await WaitingAreAsync(1);

            Assert.Equal(":1", await _other.ExecuteAsync($"CLIENT UNBLOCK {id}{reason}"));
            Assert.Equal(reply, await client.ReadReplyAsync());
        }

        Assert.Equal(":0", await _other.ExecuteAsync($"CLIENT UNBLOCK {id}"));
    }

    [Fact]
    public async Task Every_element_comes_to_one_of_many_who_wait_while_others_write()
    {
        const int Elements = 1_000;
        var workers = Enumerable.Range(0, 8).Select(async _ =>
        {
            var client = await ConnectAsync();
            var taken = new List<string>();
            while ((await client.ExecuteAsync("BLPOP jobs 0")).Split(' ')[^1] is var element and not "end")
            {
                taken.Add(element);
            }

            return taken;
        }).ToList();

        for (var i = 0; i < Elements; i++)
        {
            await _other.SendAsync(RedisClient.Encode($"RPUSH jobs {i}"));
        }

        await _other.SendAsync(
            RedisClient.Encode($"RPUSH jobs{string.Concat(Enumerable.Repeat(" end", workers.Count))}"));
        var all = (await Task.WhenAll(workers)).SelectMany(taken => taken).Select(int.Parse).Order();

        Assert.Equal(Enumerable.Range(0, Elements), all);
    }

    [Fact]
    public async Task A_follower_sends_who_would_wait_to_the_leader()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));

        Assert.StartsWith("-READONLY", await client.ExecuteAsync("BLPOP l 0"), StringComparison.Ordinal);
    }

    private async Task<RedisClient> ConnectAsync()
    {
        var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        lock (_clients)
        {
            _clients.Add(client);
        }

        return client;
    }

    // Sends a command that waits, and returns when it does.
    private async Task<RedisClient> WaitAsync(string command)
    {
        var client = await ConnectAsync();
        await client.SendAsync(RedisClient.Encode(command));
        await WaitingAreAsync(_clients.Count - 1);
        return client;
    }

    private async Task WaitingAreAsync(int count)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await Eventually.IsTrueAsync(
            $"{count} clients wait",
            async () => (await client.ExecuteAsync("INFO clients"))
                .Contains($"blocked_clients:{count}\r\n", StringComparison.Ordinal));
    }
}
