namespace KvStore.Tests.Redis;

/// <summary>Tests the behavior of a connection that is independent of individual commands.</summary>
[Collection(FlushableCluster.Name)]
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ConnectionTests(FlushableCluster cluster)
{
    [Fact]
    public async Task Pipelined_commands_execute_and_reply_in_order()
    {
        const int Rounds = 1_500; // More than can be in flight at once.
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("DEL n text");

        string[] commands = ["INCR n", "GET n", "PING", "MGET n none", "SET text {0}", "STRLEN text"];
        var requests =
            from round in Enumerable.Range(1, Rounds)
            from command in commands
            select command.Replace("{0}", new string('x', round));
        await client.SendAsync(requests.SelectMany(RedisClient.Encode).ToArray());

        for (var round = 1; round <= Rounds; round++)
        {
            var number = $"${round.ToString().Length} {round}";
            foreach (var reply in (string[])[$":{round}", number, "+PONG", $"*2 {number} $-1", "+OK", $":{round}"])
            {
                Assert.Equal(reply, await client.ReadReplyAsync());
            }
        }
    }

    [Fact]
    public async Task A_transaction_becomes_visible_atomically()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await writer.ExecuteAsync("MSET x 0 y 0");
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        var isDone = false;
        var readers = ((string[])["leader", "follower1", "follower2"]).Select(async node =>
        {
            using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort(node));
            while (!Volatile.Read(ref isDone))
            {
                var tokens = (await reader.ExecuteAsync("MGET x y")).Split(' ');
                Assert.Equal(tokens[2], tokens[4]);
            }
        }).ToList();

        for (var i = 1; i <= 300; i++)
        {
            await writer.SendAsync(
                ((string[])["MULTI", "INCR x", "INCR y", "EXEC"]).SelectMany(RedisClient.Encode).ToArray());
            foreach (var reply in (string[])["+OK", "+QUEUED", "+QUEUED", $"*2 :{i} :{i}"])
            {
                Assert.Equal(reply, await writer.ReadReplyAsync());
            }
        }

        Volatile.Write(ref isDone, true);
        await Task.WhenAll(readers);
    }

    [Fact]
    public async Task A_follower_serves_reads_and_names_the_leader_for_writes()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        await leader.ExecuteAsync("SET city Iaşi");
        Assert.Equal(":5", await leader.ExecuteAsync("WAIT 5 60000"));

        Assert.Equal("$5 Iaşi", await follower.ExecuteAsync("GET city"));
        Assert.Equal(
            "-READONLY You can't write against a read only replica. "
            + $"The leader is 127.0.0.1:{cluster.GetRedisPort("leader")}.",
            await follower.ExecuteAsync("SET city Orhei"));
        await follower.SendAsync(
            ((string[])["SET city Orhei", "GET city", "MULTI", "GET city", "EXEC"])
                .SelectMany(RedisClient.Encode)
                .ToArray());
        Assert.StartsWith("-READONLY", await follower.ReadReplyAsync(), StringComparison.Ordinal);
        foreach (var reply in (string[])["$5 Iaşi", "+OK", "+QUEUED", "*1 $5 Iaşi"])
        {
            Assert.Equal(reply, await follower.ReadReplyAsync());
        }
    }

    [Fact]
    public async Task INFO_and_ROLE_report_the_leader_as_the_master()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        var port = cluster.GetRedisPort("leader");

        var info = await leader.ExecuteAsync("INFO replication");
        Assert.Contains(
            "role:master\r\nconnected_slaves:5\r\nslave0:ip=127.0.0.1,port=", info, StringComparison.Ordinal);
        Assert.StartsWith("*3 $6 master :", await leader.ExecuteAsync("ROLE"), StringComparison.Ordinal);
        info = await follower.ExecuteAsync("INFO");
        Assert.Contains(
            $"role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:{port}\r\nmaster_link_status:up\r\n",
            info,
            StringComparison.Ordinal);
        Assert.StartsWith(
            $"*5 $5 slave $9 127.0.0.1 :{port} $9 connected :",
            await follower.ExecuteAsync("ROLE"),
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("leader")]
    [InlineData("follower1")]
    public async Task Every_node_is_a_sentinel_that_knows_the_leader(string node)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort(node));
        var port = $"{cluster.GetRedisPort("leader")}";
        var address = $"$9 127.0.0.1 ${port.Length} {port}";

        Assert.Equal($"*2 {address}", await client.ExecuteAsync("SENTINEL get-master-addr-by-name mymaster"));
        Assert.Equal("*-1", await client.ExecuteAsync("SENTINEL get-master-addr-by-name other"));
        var master = await client.ExecuteAsync("SENTINEL master mymaster");
        Assert.StartsWith(
            $"*40 $4 name $8 mymaster $2 ip $9 127.0.0.1 $4 port ${port.Length} {port} $5 runid $32 ",
            master,
            StringComparison.Ordinal);
        Assert.Contains(" $5 flags $6 master ", master, StringComparison.Ordinal);
        Assert.StartsWith(
            "*1 *40 $4 name $8 mymaster ", await client.ExecuteAsync("SENTINEL masters"), StringComparison.Ordinal);
        Assert.StartsWith(
            "+OK 6 usable Sentinels.",
            await client.ExecuteAsync("SENTINEL ckquorum mymaster"),
            StringComparison.Ordinal);
        Assert.Equal("-ERR No such master with that name", await client.ExecuteAsync("SENTINEL master other"));

        var replicas = await client.ExecuteAsync("SENTINEL replicas mymaster");
        Assert.Equal(5, replicas.AsSpan().Count("flags $5 slave"));
        Assert.DoesNotContain($" $4 port ${port.Length} {port} ", replicas, StringComparison.Ordinal);

        var sentinels = await client.ExecuteAsync("SENTINEL sentinels mymaster");
        Assert.Equal(5, sentinels.AsSpan().Count("flags $8 sentinel"));
        Assert.DoesNotContain($" {cluster.GetRedisPort(node)} ", sentinels, StringComparison.Ordinal);
    }

    [Fact]
    public async Task RESP3_has_maps_and_nulls()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.SendAsync(
            ((string[])["GETDEL none", "HELLO 3", "GET none", "HELLO 2"]).SelectMany(RedisClient.Encode).ToArray());
        Assert.Equal("$-1", await client.ReadReplyAsync());
        Assert.StartsWith("%7", await client.ReadReplyAsync(), StringComparison.Ordinal);
        Assert.Equal("_", await client.ReadReplyAsync());
        Assert.StartsWith("*14", await client.ReadReplyAsync(), StringComparison.Ordinal);

        Assert.StartsWith("*14 $6 server $5 redis", await client.ExecuteAsync("HELLO"), StringComparison.Ordinal);
        Assert.StartsWith(
            "%7 $6 server $5 redis", await client.ExecuteAsync("HELLO 3 SETNAME me"), StringComparison.Ordinal);
        Assert.Equal("_", await client.ExecuteAsync("GET none"));
        Assert.Equal("%1 $9 databases $2 16", await client.ExecuteAsync("CONFIG GET databases"));
        Assert.Contains("txt:# Server", await client.ExecuteAsync("INFO server"), StringComparison.Ordinal);
        Assert.Contains(" name=me ", await client.ExecuteAsync("CLIENT INFO"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_scan_of_many_keys_finds_each_once_and_a_flush_deletes_them_all()
    {
        const int Keys = 9_000;
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("FLUSHALL");
        await client.ExecuteAsync($"MSET {string.Join(' ', Enumerable.Range(0, Keys).Select(i => $"key:{i} {i}"))}");
        Assert.Equal($":{Keys}", await client.ExecuteAsync("DBSIZE"));

        var found = new List<string>();
        var cursor = "0";
        do
        {
            var page = (await client.ExecuteAsync($"SCAN {cursor} COUNT 1000 MATCH *[0-8]")).Split(' ');
            cursor = page[2];
            found.AddRange(page.Where(word => word.StartsWith("key:", StringComparison.Ordinal)));
        }
        while (cursor != "0");

        Assert.Equal(Enumerable.Range(0, Keys).Where(i => i % 10 != 9).Select(i => $"key:{i}").Order(), found.Order());
        Assert.Equal("+OK", await client.ExecuteAsync("FLUSHALL"));
        Assert.Equal(":0", await client.ExecuteAsync("DBSIZE"));
    }

    [Fact]
    public async Task A_client_may_send_all_its_requests_before_it_reads_a_reply()
    {
        const int Requests = 12_000; // The requests and the replies each exceed the socket buffers.
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        var key = new string('k', 1_000);
        var value = new string('v', 5_000);
        await client.ExecuteAsync($"SET {key} {value}");

        await client.SendAsync(
            Enumerable.Repeat(RedisClient.Encode($"GET {key}"), Requests).SelectMany(request => request).ToArray());

        for (var i = 0; i < Requests; i++)
        {
            Assert.Equal($"$5000 {value}", await client.ReadReplyAsync());
        }
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task Reply_size_and_read_volume_are_limited()
    {
        await using var small = await StartNodeWithLowestSizeLimitAsync();
        using var client = await RedisClient.ConnectAsync(small.GetRedisPort("leader"));
        const int Reads = 145;
        await client.ExecuteAsync("DEL b");
        await client.ExecuteAsync($"SET a {new string('x', 1 << 20)}");

        Assert.StartsWith(
            "-ERR the command reads too much: 15",
            await client.ExecuteAsync($"MGET{string.Concat(Enumerable.Repeat(" a", Reads))}"),
            StringComparison.Ordinal);
        foreach (var command in (string[])["MULTI", "SET b 1", .. Enumerable.Repeat("GET a", Reads)])
        {
            await client.ExecuteAsync(command);
        }

        Assert.StartsWith(
            "-ERR the reply is too large: 15",
            await client.ExecuteAsync("EXEC"),
            StringComparison.Ordinal);

        // A command with a short reply must not keep the leader reading for seconds either.
        var many = string.Concat(Enumerable.Repeat(" a", 1_000));
        Assert.StartsWith(
            "-ERR the command reads too much: ",
            await client.ExecuteAsync($"BITOP OR b{many}"),
            StringComparison.Ordinal);
        Assert.Equal(":1000", await client.ExecuteAsync($"EXISTS{many}")); // It reads no values.
        Assert.Equal("$-1", await client.ExecuteAsync("GET b"));
    }

    [Fact]
    public async Task A_transaction_of_short_commands_cannot_exceed_the_write_size_limit()
    {
        const int Copies = 145;
        await using var small = await StartNodeWithLowestSizeLimitAsync();
        using var client = await RedisClient.ConnectAsync(small.GetRedisPort("leader"));
        await client.ExecuteAsync($"SET a {new string('x', 1 << 20)}");
        foreach (var command in (string[])["MULTI", .. Enumerable.Range(0, Copies).Select(i => $"COPY a copy{i}")])
        {
            await client.ExecuteAsync(command);
        }

        Assert.Matches(
            @"^-ERR the transaction writes too much: 15\d{7} bytes or more, and the limit is 150994944, which grows",
            await client.ExecuteAsync("EXEC"));
        Assert.Equal("$-1", await client.ExecuteAsync("GET copy0"));
    }

    [Fact]
    public async Task A_client_that_pipelines_large_writes_gets_backpressure_instead_of_errors()
    {
        const int Writes = 100; // More than the leader accepts uncommitted.
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        var write = RedisClient.Encode($"SET a {new string('x', 1 << 20)}");

        var sending = Task.Run(async () =>
        {
            for (var i = 0; i < Writes; i++)
            {
                await client.SendAsync(write);
            }
        }, TestRun.Token);
        for (var i = 0; i < Writes; i++)
        {
            Assert.Equal("+OK", await client.ReadReplyAsync());
        }

        await sending;
    }

    [Fact]
    public async Task A_web_page_cannot_smuggle_commands_in()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.SendAsync("POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET smuggled 1\r\n"u8.ToArray());

        Assert.StartsWith("-ERR", await client.ReadReplyAsync(), StringComparison.Ordinal);
        Assert.Null(await client.ReadReplyAsync());
        using var other = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("$-1", await other.ExecuteAsync("GET smuggled"));
    }

    [Fact]
    public async Task A_string_cannot_grow_beyond_64_MiB()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("DEL longest");

        Assert.Equal($":{64 << 20}", await client.ExecuteAsync($"SETRANGE longest {(64 << 20) - 1} x"));
        Assert.Equal(
            "-ERR string exceeds maximum allowed size (proto-max-bulk-len): 67108865 bytes, and the limit is 67108864",
            await client.ExecuteAsync("APPEND longest x"));
    }

    private static Task<TestCluster> StartNodeWithLowestSizeLimitAsync() =>
        TestCluster.StartAsync(new TestCluster { Size = 1, Settings = { ["CLIENT_MEMORY_MB"] = "192" } });
}
