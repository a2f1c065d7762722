namespace KvStore.Tests.Redis;

/// <summary>Who waits for the entries of a stream gets them.</summary>
[Collection(FlushableCluster.Name)]
public sealed class BlockingStreamReadTests(FlushableCluster cluster) : IAsyncLifetime
{
    private RedisClient _client = null!;
    private RedisClient _other = null!;

    public async Task InitializeAsync()
    {
        _client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        _other = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await _other.ExecuteAsync("FLUSHALL");
    }

    public Task DisposeAsync()
    {
        _client.Dispose();
        _other.Dispose();
        return Task.CompletedTask;
    }

    [Fact]
    public async Task Everybody_who_waits_gets_what_comes_next_and_nothing_older()
    {
        using var third = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await _other.ExecuteAsync("XADD s 1 a 1");
        await _client.SendAsync(RedisClient.Encode("XREAD BLOCK 0 STREAMS none s $ $"));
        await third.SendAsync(RedisClient.Encode("XREAD BLOCK 0 STREAMS s 1"));
        await WaitingAreAsync(2);

        await _other.ExecuteAsync("XADD s 2 a 2");

        Assert.Equal("*1 *2 $1 s *1 *2 $3 2-0 *2 $1 a $1 2", await _client.ReadReplyAsync());
        Assert.Equal("*1 *2 $1 s *1 *2 $3 2-0 *2 $1 a $1 2", await third.ReadReplyAsync());
    }

    [Fact]
    public async Task A_consumer_waits_and_has_what_it_was_given()
    {
        await _other.ExecuteAsync("XGROUP CREATE s g $ MKSTREAM");
        await _client.SendAsync(RedisClient.Encode("XREADGROUP GROUP g c BLOCK 0 STREAMS s >"));
        await WaitingAreAsync(1);

        await _other.ExecuteAsync("XADD s 1 a 1");

        Assert.Equal("*1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 1", await _client.ReadReplyAsync());
        Assert.Equal("*4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1", await _other.ExecuteAsync("XPENDING s g"));
        Assert.Equal(":1", await _other.ExecuteAsync("XACK s g 1"));
    }

    [Fact]
    public async Task A_consumer_who_waits_hears_that_the_stream_is_gone()
    {
        await _other.ExecuteAsync("XGROUP CREATE s g $ MKSTREAM");
        await _client.SendAsync(RedisClient.Encode("XREADGROUP GROUP g c BLOCK 0 STREAMS s >"));
        await WaitingAreAsync(1);

        await _other.ExecuteAsync("DEL s");

        Assert.Equal(
            "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
            await _client.ReadReplyAsync());
    }

    [Theory]
    [InlineData("XREAD BLOCK 10 STREAMS s $", "*-1")]
    [InlineData("XREAD BLOCK 0 STREAMS s 0", "*1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 1")]
    [InlineData("XREADGROUP GROUP g c STREAMS s >", "*1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 1")]
    [InlineData("XREAD BLOCK x STREAMS s 0", "-ERR timeout is not an integer or out of range")]
    [InlineData("XREAD BLOCK -1 STREAMS s 0", "-ERR timeout is negative")]
    public async Task Who_need_not_or_does_not_wait_has_an_answer(string command, string reply)
    {
        await _other.ExecuteAsync("XADD s 1 a 1");
        await _other.ExecuteAsync("XGROUP CREATE s g 0");

        Assert.Equal(reply, await _client.ExecuteAsync(command));
    }

    private async Task WaitingAreAsync(int count) => await Eventually.IsTrueAsync(
        $"{count} wait",
        async () => (await _other.ExecuteAsync("INFO clients"))
            .Contains($"blocked_clients:{count}\r", StringComparison.Ordinal));
}
