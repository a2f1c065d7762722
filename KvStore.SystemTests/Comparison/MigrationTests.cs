using StackExchange.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// Moves values between real servers and KvStore with <c>MIGRATE</c>, <c>DUMP</c> and <c>RESTORE</c>.
/// </summary>
[Collection(FlushableCluster.Name)]
public sealed class MigrationTests(FlushableCluster cluster)
{
    // MIGRATE sends the remaining TTL, so the expiry shifts by the delay and by the difference between the clocks.
    private const string ReadExpiry = "EVAL \"return math.floor(redis.call('EXPIRETIME', KEYS[1]) / 100)\" 1 expiring";

    // Each data type in its compact encoding, and large enough for the server to use another encoding.
    private static readonly (string Key, string Write, string Read)[] Values =
    [
        ("text", "redis.call('SET', KEYS[1], 'two words')", "GET text"),
        ("number", "redis.call('SET', KEYS[1], -70000)", "GET number"),
        ("long", "redis.call('SET', KEYS[1], string.rep('abc', 10000))", "GET long"),
        ("expiring", "redis.call('SET', KEYS[1], 1, 'EXAT', '33000000050')", ReadExpiry),
        ("list", "redis.call('RPUSH', KEYS[1], 'a', '', 5000)", "LRANGE list 0 -1"),
        ("list2", "for i = 1, 600 do redis.call('RPUSH', KEYS[1], i, string.rep('x', i)) end", "LRANGE list2 0 -1"),
        ("set", "redis.call('SADD', KEYS[1], 'a', 'b', 5000)", "SORT set ALPHA"),
        ("set2", "for i = 1, 600 do redis.call('SADD', KEYS[1], i * 5000000) end", "SORT set2"),
        ("set3", "for i = 1, 600 do redis.call('SADD', KEYS[1], 'member ' .. i) end", "SORT set3 ALPHA"),
        ("hash", "redis.call('HSET', KEYS[1], 'a', '', 'b', 5000)", "HMGET hash a b c"),
        ("hash2",
            "for i = 1, 600 do redis.call('HSET', KEYS[1], i, string.rep('x', i % 99)) end",
            "HMGET hash2 1 98 600"),
        ("scores",
            "redis.call('ZADD', KEYS[1], 1, 'a', '-inf', 'b', 'inf', 'c', 0.125, 'd', 1e100, 'e')",
            "ZRANGE scores 0 -1 WITHSCORES"),
        ("scores2", "for i = 1, 600 do redis.call('ZADD', KEYS[1], i / 8, i) end", "ZRANGE scores2 0 -1 WITHSCORES"),
        ("stream", """
            for i = 1, 150 do redis.call('XADD', KEYS[1], i .. '-' .. 150 - i, 'a', i, 'b', string.rep('x', i)) end
            redis.call('XADD', KEYS[1], '900-0', 'c', 'other')
            redis.call('XGROUP', 'CREATE', KEYS[1], 'readers', '0')
            redis.call('XREADGROUP', 'GROUP', 'readers', 'ana', 'COUNT', 3, 'STREAMS', KEYS[1], '>')
            """, "XRANGE stream - +"),
        ("estimate", "for i = 1, 10 do redis.call('PFADD', KEYS[1], i) end", "PFCOUNT estimate"),
        ("estimate2", "for i = 1, 20000 do redis.call('PFADD', KEYS[1], i) end", "PFCOUNT estimate2"),
    ];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_stream_keeps_its_idempotent_IDs_and_their_settings(bool isFromRedis)
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.FindProgram("redis-server"));
        var port = cluster.GetRedisPort("leader");
        await using var from = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{(isFromRedis ? server.Port : port)},syncTimeout=60000");
        await using var to = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{(isFromRedis ? port : server.Port)},syncTimeout=60000");
        var source = from.GetDatabase();
        var target = to.GetDatabase();
        await source.KeyDeleteAsync("idmp");
        await target.KeyDeleteAsync("idmp");
        await source.StreamCreateConsumerGroupAsync("idmp", "readers");
        await source.ExecuteAsync("XCFGSET", "idmp", "IDMP-DURATION", 5_000, "IDMP-MAXSIZE", 7);
        var ids = await AddAsync(source);
        await source.StreamReadGroupAsync("idmp", "readers", "ana", count: 1);

        await target.KeyRestoreAsync("idmp", (await source.KeyDumpAsync("idmp"))!);

        Assert.Equal(ids, await AddAsync(target));
        var info = (await target.ExecuteAsync("XINFO", "STREAM", "idmp")).ToDictionary();
        string[] fields = ["length", "idmp-duration", "idmp-maxsize", "iids-tracked", "iids-added", "groups"];
        Assert.Equal([2, 5_000, 7, 2, 2, 1], fields.Select(field => (int)info[field]));

        static async Task<string[]> AddAsync(IDatabase database) =>
        [
            $"{await database.ExecuteAsync("XADD", "idmp", "IDMP", "p", "first", "*", "a", 1)}",
            $"{await database.ExecuteAsync("XADD", "idmp", "IDMPAUTO", "q", "*", "a", 1, "field", "value")}",
        ];
    }

    [Theory]
    [InlineData("redis-server")]
    [InlineData("valkey-server")]
    public async Task Values_migrate_from_a_real_server_and_back(string program)
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.FindProgram(program));
        using var redis = await RedisClient.ConnectAsync(server.Port);
        using var kvstore = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("+OK", await kvstore.ExecuteAsync("FLUSHALL"));
        foreach (var (key, write, _) in Values)
        {
            Assert.Equal("$-1", await redis.ExecuteAsync($"EVAL \"{write}\" 1 {key}"));
        }

        Assert.Equal("+OK", await redis.ExecuteAsync(
            $"MIGRATE 127.0.0.1 {cluster.GetRedisPort("leader")} \"\" 0 30000 COPY REPLACE KEYS "
            + string.Join(' ', Values.Select(value => value.Key))));

        string[] reads = [.. Values.Select(value => value.Read), "XPENDING stream readers", "XLEN stream"];
        foreach (var read in reads)
        {
            Assert.Equal(await redis.ExecuteAsync(read), await kvstore.ExecuteAsync(read));
        }

        await using var source =
            await ConnectionMultiplexer.ConnectAsync($"127.0.0.1:{cluster.GetRedisPort("leader")},syncTimeout=60000");
        await using var destination =
            await ConnectionMultiplexer.ConnectAsync($"127.0.0.1:{server.Port},allowAdmin=true,syncTimeout=60000");
        await destination.GetServers()[0].FlushAllDatabasesAsync();
        foreach (var (key, _, _) in Values)
        {
            await destination.GetDatabase().KeyRestoreAsync(key, (await source.GetDatabase().KeyDumpAsync(key))!);
        }

        foreach (var read in reads.Except([ReadExpiry])) // DUMP does not include the TTL.
        {
            Assert.Equal(await kvstore.ExecuteAsync(read), await redis.ExecuteAsync(read));
        }

        // The restored values must behave the same under further writes.
        string[] writes =
            ["PFADD estimate 10", "PFADD estimate2 20000", "XADD stream 900-1 a 1 b 2", "XADD stream 900-2 c 3"];
        foreach (var write in writes)
        {
            Assert.Equal(await kvstore.ExecuteAsync(write), await redis.ExecuteAsync(write));
        }

        Assert.Equal(await kvstore.ExecuteAsync("XRANGE stream - +"), await redis.ExecuteAsync("XRANGE stream - +"));
    }
}
