namespace KvStore.Tests.Cli;

/// <summary>Data of every type, and the commands whose replies show whether a copy of it is equal.</summary>
internal static class ExportSamples
{
    /// <summary>Writes what every RDB format holds, in databases 0 and 3, and leaves database 0 selected.</summary>
    public static string[] Writes { get; } =
    [
        "SET text Soroca EX 99999", "SET \"\" empty", "SET number 17", "SETRANGE chunked 200000 end",
        "SETBIT chunked 9 1", "HSET hash z 1 a 2 m 3", "RPUSH list b c", "LPUSH list a", "LINSERT list BEFORE c x",
        "SADD set z a m", "SADD integers 3 1 2", "ZADD scores 1.5 a -inf b 1e300 c", "GEOADD places 28.3 48.1 town",
        "PFADD few a b c", "EXPIRE list 99999", "XGROUP CREATE empty g $ MKSTREAM",
        "XADD stream 1 f a", "XADD stream 2 f b", "XADD stream 3 f c g d", "XADD stream 4 f e", "XADD stream 5 f f",
        "XGROUP CREATE stream workers 0", "XREADGROUP GROUP workers ana COUNT 2 STREAMS stream >",
        "XREADGROUP GROUP workers ion COUNT 1 STREAMS stream >", "XGROUP CREATE stream idle 0", "XDEL stream 1",
        "EVAL \"for i = 1, 3000 do redis.call('HSET', KEYS[1], i, i) redis.call('XADD', KEYS[2], i, 'f', i) "
            + "redis.call('PFADD', KEYS[3], i) end\" 3 {big}hash {big}stream {big}counter",
        "FUNCTION LOAD REPLACE \"#!lua name=shop\nredis.register_function('answer', function() return 42 end)\"",
        "SELECT 3", "SET other 3", "SELECT 0",
    ];

    public static string[] Reads { get; } =
    [
        "DBSIZE", "GET text", "PEXPIRETIME text", "GET \"\"", "GET number", "STRLEN chunked", "BITCOUNT chunked",
        "GETRANGE chunked 200000 -1", "HGETALL hash", "LRANGE list 0 -1", "PEXPIRETIME list", "SORT set ALPHA",
        "SMEMBERS integers", "ZRANGE scores 0 -1", "ZSCORE scores a", "ZCOUNT scores 1e300 1e300",
        "GEOHASH places town", "PFCOUNT few", "PFCOUNT {big}counter", "XINFO GROUPS empty", "XRANGE stream - +",
        "XINFO GROUPS stream", "XPENDING stream workers", "HLEN {big}hash", "HGET {big}hash 2999",
        "XRANGE {big}stream 99 203", "XLEN {big}stream", "FCALL answer 0", "SELECT 3", "GET other", "SELECT 0",
    ];

    /// <summary>Runs commands on a new connection, and fails the test if one is rejected.</summary>
    public static async Task<string[]> RunAsync(int port, params string[] commands)
    {
        using var client = await RedisClient.ConnectAsync(port);
        var replies = await client.ExecutePipelineAsync(commands);
        Assert.DoesNotContain(replies, reply => reply.StartsWith('-'));
        return replies;
    }

    /// <summary>Waits until the last of some commands gets a reply, unless the tool ends first.</summary>
    public static async Task WaitForAsync(Task<CliResult> tool, int port, string expected, params string[] commands)
    {
        await Eventually.IsTrueAsync($"{commands[^1]} to return {expected}", async () =>
        {
            using var client = await RedisClient.ConnectAsync(port);
            return tool.IsCompleted || (await client.ExecutePipelineAsync(commands))[^1] == expected;
        });
        Assert.False(tool.IsCompleted, tool.IsCompleted ? $"{await tool}" : "");
    }
}
