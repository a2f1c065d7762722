namespace KvStore.Tests.Redis;

/// <summary>Tests how the commands on the whole keyspace interact with pipelines and with other clients.</summary>
[Collection(FlushableCluster.Name)]
public sealed class KeyspaceConnectionTests(FlushableCluster cluster) : IAsyncLifetime
{
    private RedisClient _client = null!;
    private RedisClient _other = null!;

    public async ValueTask InitializeAsync()
    {
        _client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        _other = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await _client.ExecuteAsync("FLUSHALL");
    }

    public ValueTask DisposeAsync()
    {
        _client.Dispose();
        _other.Dispose();
        return ValueTask.CompletedTask;
    }

    [Theory]
    [InlineData("KEYS p:1", "*1 $3 p:1")]
    [InlineData("SCAN 0", "*2 $1 0 *1 $3 p:1")]
    [InlineData("DBSIZE", ":1")]
    [InlineData("RANDOMKEY", "$3 p:1")]
    public async Task A_command_sees_the_write_before_it_in_the_pipeline(string command, string reply)
    {
        var script = $"EVAL \"return redis.call(unpack(ARGV))\" 0 {command}";
        for (var round = 0; round < 10; round++)
        {
            Assert.Equal(reply, await PipelineAsync("FLUSHALL", "SET p:1 x", command));
            Assert.Equal(reply, await PipelineAsync("FLUSHALL", "SET p:1 x", script));
            Assert.Equal($"*1 {reply}", await PipelineAsync("FLUSHALL", "SET p:1 x", "MULTI", command, "EXEC"));
        }
    }

    [Fact]
    public async Task A_flush_in_a_transaction_keeps_only_the_writes_after_it()
    {
        await _client.ExecuteAsync("HSET old a 1");

        var reply = await PipelineAsync("MULTI", "SET before 1", "FLUSHDB", "HSET old b 2", "DBSIZE", "EXEC");

        Assert.Equal("*4 +OK +OK :1 :1", reply);
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        Assert.Equal("*1 $3 old", await follower.ExecuteAsync("KEYS *"));
        Assert.Equal("*2 $1 b $1 2", await follower.ExecuteAsync("HGETALL old"));
    }

    [Theory]
    [InlineData("existing", "*-1")]
    [InlineData("missing", "*1 +OK")]
    public async Task A_flush_aborts_a_transaction_only_if_it_deletes_a_watched_key(string key, string reply)
    {
        await _client.ExecuteAsync("SET existing 1");
        await _client.ExecuteAsync($"WATCH {key}");

        await _other.ExecuteAsync("FLUSHALL");

        Assert.Equal(reply, await PipelineAsync("MULTI", "SET k 1", "EXEC"));
    }

    // Sends the commands in one packet, and returns the last reply.
    private async Task<string?> PipelineAsync(params string[] commands)
    {
        await _client.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());
        string? reply = null;
        foreach (var _ in commands)
        {
            reply = await _client.ReadReplyAsync();
        }

        return reply;
    }
}
