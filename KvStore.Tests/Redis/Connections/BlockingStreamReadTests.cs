namespace KvStore.Tests.Redis;

/// <summary><c>XREAD</c> and <c>XREADGROUP</c> with the <c>BLOCK</c> option.</summary>
[Collection(FlushableCluster.Name)]
public sealed class BlockingStreamReadTests(FlushableCluster cluster) : IAsyncLifetime
{
    private RedisClient _reader = null!;
    private RedisClient _writer = null!;

    public async ValueTask InitializeAsync()
    {
        _reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        _writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await _writer.ExecuteAsync("FLUSHALL");
    }

    public ValueTask DisposeAsync()
    {
        _reader.Dispose();
        _writer.Dispose();
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task Every_blocked_reader_receives_the_next_entry_and_no_older_one()
    {
        using var secondReader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await _writer.ExecuteAsync("XADD s 1 a 1");
        await _reader.SendAsync(RedisClient.Encode("XREAD BLOCK 0 STREAMS none s $ $"));
        await secondReader.SendAsync(RedisClient.Encode("XREAD BLOCK 0 STREAMS s 1"));
        await WaitForBlockedClientsAsync(2);

        await _writer.ExecuteAsync("XADD s 2 a 2");

        Assert.Equal("*1 *2 $1 s *1 *2 $3 2-0 *2 $1 a $1 2", await _reader.ReadReplyAsync());
        Assert.Equal("*1 *2 $1 s *1 *2 $3 2-0 *2 $1 a $1 2", await secondReader.ReadReplyAsync());
    }

    [Fact]
    public async Task A_consumer_is_created_by_a_read_that_times_out()
    {
        await _writer.ExecuteAsync("XGROUP CREATE s g $ MKSTREAM");

        Assert.Equal("*-1", await _reader.ExecuteAsync("XREADGROUP GROUP g c BLOCK 10 STREAMS s >"));

        Assert.Equal(":0", await _writer.ExecuteAsync("XGROUP CREATECONSUMER s g c"));
    }

    [Fact]
    public async Task An_entry_delivered_to_a_blocked_consumer_becomes_pending()
    {
        await _writer.ExecuteAsync("XGROUP CREATE s g $ MKSTREAM");
        await _reader.SendAsync(RedisClient.Encode("XREADGROUP GROUP g c BLOCK 0 STREAMS s >"));
        await WaitForBlockedClientsAsync(1);

        await _writer.ExecuteAsync("XADD s 1 a 1");

        Assert.Equal("*1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 1", await _reader.ReadReplyAsync());
        Assert.Equal("*4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1", await _writer.ExecuteAsync("XPENDING s g"));
        Assert.Equal(":1", await _writer.ExecuteAsync("XACK s g 1"));
    }

    [Fact]
    public async Task A_claiming_consumer_stays_blocked_until_an_entry_is_idle()
    {
        await _writer.ExecuteAsync("XGROUP CREATE s g $ MKSTREAM");
        await _reader.SendAsync(RedisClient.Encode("XREADGROUP GROUP g c BLOCK 0 CLAIM 200 STREAMS s >"));
        await WaitForBlockedClientsAsync(1);

        await _writer.ExecutePipelineAsync("MULTI", "XADD s 1 a 1", "XREADGROUP GROUP g other STREAMS s >", "EXEC");

        Assert.StartsWith(
            "*1 *2 $1 s *1 *4 $3 1-0 *2 $1 a $1 1 :", await _reader.ReadReplyAsync(), StringComparison.Ordinal);
        Assert.Equal("*4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1", await _writer.ExecuteAsync("XPENDING s g"));
    }

    [Theory]
    [InlineData("DEL s")]
    [InlineData("FLUSHALL")]
    public async Task Deleting_the_stream_unblocks_a_consumer_with_an_error(string deletion)
    {
        await _writer.ExecuteAsync("XGROUP CREATE s g $ MKSTREAM");
        await _reader.SendAsync(RedisClient.Encode("XREADGROUP GROUP g c BLOCK 0 STREAMS s >"));
        await WaitForBlockedClientsAsync(1);

        await _writer.ExecuteAsync(deletion);

        Assert.Equal(
            "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
            await _reader.ReadReplyAsync());
    }

    [Theory]
    [InlineData("XREAD BLOCK 10 STREAMS s $", "*-1")]
    [InlineData("XREAD BLOCK 0 STREAMS s 0", "*1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 1")]
    [InlineData("XREADGROUP GROUP g c STREAMS s >", "*1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 1")]
    [InlineData("XREAD BLOCK x STREAMS s 0", "-ERR timeout is not an integer or out of range")]
    [InlineData("XREAD BLOCK -1 STREAMS s 0", "-ERR timeout is negative")]
    public async Task A_read_returns_on_timeout_on_available_entries_or_on_an_error(string command, string reply)
    {
        await _writer.ExecuteAsync("XADD s 1 a 1");
        await _writer.ExecuteAsync("XGROUP CREATE s g 0");

        Assert.Equal(reply, await _reader.ExecuteAsync(command));
    }

    private async Task WaitForBlockedClientsAsync(int count) => await Eventually.IsTrueAsync(
        $"{count} blocked clients",
        async () => (await _writer.ExecuteAsync("INFO clients"))
            .Contains($"blocked_clients:{count}\r", StringComparison.Ordinal));
}
