namespace KvStore.Tests.Search;

/// <summary>Search through the protocols, the users and the nodes of a cluster.</summary>
public sealed class SearchClusterTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Replies_have_the_shape_of_the_protocol(bool isProxied)
    {
        using var redis = await cluster.GetServer(isProxied).ConnectRedisAsync();
        await redis.ExecutePipelineAsync("FT.CREATE shape PREFIX 1 shape: SCHEMA t TAG", "HSET shape:1 t x");

        Assert.Equal("*3 :1 $7 shape:1 *2 $1 t $1 x", await redis.ExecuteAsync("FT.SEARCH shape *"));
        Assert.Equal(
            "$7 shape:1", await redis.ExecuteAsync("EVAL \"return redis.call('FT.SEARCH', 'shape', '*')[2]\" 0"));
        Assert.Equal(
            "+identifier", await redis.ExecuteAsync("EVAL \"return redis.call('FT.INFO', 'shape')[8][1][1]\" 0"));
        await redis.ExecuteAsync("HELLO 3");
        Assert.Equal(
            "%5 +attributes *0 +format +STRING +results *1 %3 +id $7 shape:1 +extra_attributes %1 $1 t $1 x +values *0 "
                + "+total_results :1 +warning *0",
            await redis.ExecuteAsync("FT.SEARCH shape *"));
    }

    [Fact]
    public async Task A_user_finds_counts_and_deletes_only_its_own_keys()
    {
        using var redis = await cluster.GetServer(isProxied: true).ConnectRedisAsync();
        await redis.ExecutePipelineAsync(
            "FT.CREATE acl PREFIX 1 acl: SCHEMA n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2",
            "HSET acl:own:1 n 1 v zzzz",
            "HSET acl:other n 2 v aaaa",
            "HSET acl:secret n invalid",
            "ACL SETUSER searcher reset on >password %R~acl:own:* %W~acl:other +@search",
            "AUTH searcher password");

        Assert.Equal(
            ["*2 :1 $9 acl:own:1", "*2 :1 $9 acl:own:1", "*2 :1 *2 $1 s $1 1", "+OK"],
            await redis.ExecutePipelineAsync(
                "FT.SEARCH acl * NOCONTENT",
                "FT.SEARCH acl \"*=>[KNN 1 @v $v]\" NOCONTENT PARAMS 2 v aaaa DIALECT 2",
                "FT.AGGREGATE acl * GROUPBY 0 REDUCE SUM 1 @n AS s",
                "FT.CREATE own PREFIX 1 acl:own: SCHEMA n NUMERIC"));
        Assert.DoesNotContain("secret", await redis.ExecuteAsync("FT.INFO acl"));
        Assert.All(
            await redis.ExecutePipelineAsync(
                "FT.DROPINDEX acl", "FT.DROPINDEX own DD", "FT.CREATE all SCHEMA n NUMERIC", "FT.ALIASADD a acl"),
            reply => Assert.StartsWith("-NOPERM", reply));
    }

    [Fact]
    public async Task A_cursor_gives_each_row_once_and_only_to_its_user()
    {
        using var redis = await cluster.GetServer(isProxied: true).ConnectRedisAsync();
        using var other = await cluster.GetServer(isProxied: true).ConnectRedisAsync();
        await other.ExecutePipelineAsync("ACL SETUSER other reset on >password ~* +@all", "AUTH other password");
        await redis.ExecuteAsync("FT.CREATE page PREFIX 1 page: SCHEMA n NUMERIC");
        await redis.ExecutePipelineAsync([.. Enumerable.Range(1, 4).Select(i => $"HSET page:{i} n {i}")]);

        var first = await redis.ExecuteAsync("FT.AGGREGATE page * LOAD 1 @n WITHCURSOR COUNT 1");
        var id = first[(first.LastIndexOf(':') + 1)..];

        Assert.Equal($"*2 *2 :4 *2 $1 n $1 1 :{id}", first);
        Assert.StartsWith("-Cursor not found", await other.ExecuteAsync($"FT.CURSOR READ page {id}"));
        Assert.Equal(
            [$"*2 *3 :2 *2 $1 n $1 2 *2 $1 n $1 3 :{id}", "*2 *2 :1 *2 $1 n $1 4 :0", "-Cursor does not exist"],
            await redis.ExecutePipelineAsync(
                $"FT.CURSOR READ page {id} COUNT 2", $"FT.CURSOR READ page {id}", $"FT.CURSOR DEL page {id}"));
    }

    [Theory]
    [InlineData("ACL SETUSER reader resetkeys ~other")]
    [InlineData("ACL DELUSER reader", "ACL SETUSER reader on >password ~* +@all")]
    public async Task A_cursor_ends_when_its_user_changes(params string[] changes)
    {
        using var redis = await cluster.GetServer(isProxied: false).ConnectRedisAsync();
        using var before = await cluster.GetServer(isProxied: false).ConnectRedisAsync();
        using var after = await cluster.GetServer(isProxied: false).ConnectRedisAsync();
        await redis.ExecutePipelineAsync("FT.CREATE rights PREFIX 1 rights: SCHEMA n NUMERIC", "HSET rights:1 n 1");
        await before.ExecutePipelineAsync("ACL SETUSER reader reset on >password ~* +@all", "AUTH reader password");
        var first = await before.ExecuteAsync("FT.AGGREGATE rights * LOAD 1 @n WITHCURSOR COUNT 1");

        await redis.ExecutePipelineAsync(changes);
        var replies = await after.ExecutePipelineAsync(
            "AUTH reader password", $"FT.CURSOR READ rights {first[(first.LastIndexOf(':') + 1)..]}");

        Assert.StartsWith("-Cursor not found", replies[1]);
    }

    [Fact]
    public async Task A_build_ends_under_the_next_leader_and_every_node_answers_after_a_restart()
    {
        await using var nodes = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        using (var redis = await nodes.Leader.ConnectRedisAsync())
        {
            await redis.ExecuteAsync("EVAL \"for i = 1, 8000 do redis.call('HSET', 'k' .. i, 'n', i) end\" 0");

            // The pause holds the build up, so that the next leader has to do it.
            Assert.Equal(
                ["+OK", "+QUEUED", "+QUEUED", "*2 +OK +OK"],
                await redis.ExecutePipelineAsync(
                    "MULTI", "FT.CREATE i SCHEMA n NUMERIC", "CLIENT PAUSE 600000 WRITE", "EXEC"));
            Assert.StartsWith("-TRYAGAIN", await redis.ExecuteAsync("FT.SEARCH i *"));
        }

        await nodes.StopNodeAsync(nodes.Leader.Id);
        await WaitForAnswersAsync();
        await nodes.StartNodeAsync("leader");
        await WaitForAnswersAsync();

        Task WaitForAnswersAsync() =>
            Task.WhenAll(nodes.Nodes.Select(node => Eventually.IsTrueAsync($"{node} to answer", async () =>
            {
                using var redis = await node.ConnectRedisAsync();
                var reply = await redis.ExecuteAsync("FT.SEARCH i @n>1 SORTBY n DESC LIMIT 0 1 NOCONTENT");
                Assert.True(reply is ['-', ..] or "*2 :7999 $5 k8000", reply);
                return reply[0] != '-';
            })));
    }

    [Fact]
    public async Task Concurrent_queries_under_lag_always_see_whole_transactions()
    {
        await using var nodes = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        using var setup = await nodes.Leader.ConnectRedisAsync();
        await setup.ExecutePipelineAsync(
            "FT.CREATE i SCHEMA t TAG v VECTOR HNSW 6 TYPE FLOAT32 DIM 256 DISTANCE_METRIC L2",
            "EVAL \"for i = 1, 400 do redis.call('HSET', i, 't', i % 2, 'v', string.rep(i + 1000, 256)) end\" 0");
        await nodes.WaitUntilVisibleEverywhereAsync();
        await nodes.SetLagAsync(0, 20);
        const string Swap = "EVAL \"local a, b = redis.call('HGETALL', KEYS[1]), redis.call('HGETALL', KEYS[2]) "
            + "redis.call('HSET', KEYS[1], unpack(b)) redis.call('HSET', KEYS[2], unpack(a))\" 2";

        var writers = Task.WhenAll(Enumerable.Range(0, 8).Select(WriteAsync));
        await Task.WhenAll([writers, .. nodes.Nodes.Select(ReadAsync)]);

        async Task WriteAsync(int seed)
        {
            var random = new Random(seed);
            using var redis = await nodes.Leader.ConnectRedisAsync();
            for (var i = 0; i < 60; i++)
            {
                Assert.Equal("$-1", await redis.ExecuteAsync($"{Swap} {random.Next(1, 9)} {random.Next(1, 401)}"));
            }
        }

        // The documents change their keys, so every state has the same ones.
        async Task ReadAsync(TestNode node)
        {
            using var redis = await node.ConnectRedisAsync();
            var vector = string.Concat(Enumerable.Repeat("1003", 256));
            do
            {
                Assert.Equal(
                    "*2 :1 *4 $1 t $1 1 $1 c $3 200",
                    await redis.ExecuteAsync("FT.AGGREGATE i @t:{1} GROUPBY 1 @t REDUCE COUNT 0 AS c"));
                Assert.EndsWith(
                    $"*4 $1 d $1 0 $1 v $1024 {vector}",
                    await redis.ExecuteAsync(
                        $"FT.SEARCH i \"*=>[KNN 1 @v $v AS d]\" RETURN 2 d v PARAMS 2 v {vector} DIALECT 2"));
            }
            while (!writers.IsCompleted);
        }
    }
}
