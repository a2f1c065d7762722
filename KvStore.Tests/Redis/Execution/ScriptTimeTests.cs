namespace KvStore.Tests.Redis;

/// <summary><c>TIME</c> has microseconds, and follows the order in which scripts take effect.</summary>
public sealed class ScriptTimeTests(TwoNodeCluster cluster) : IClassFixture<TwoNodeCluster>
{
    private const int ClientCount = 10;
    private const string ReadTime = "local t = redis.call('time') ";
    private const string AppendTime = "redis.call('rpush', KEYS[1], t[1] .. string.format('%06d', t[2])) ";

    private TestNode Leader => cluster.Nodes.Leader;

    [Fact]
    public async Task A_sliding_window_rate_limiter_admits_exactly_its_limit()
    {
        // Two calls that get the same time count as one. The window outlasts the test.
        const string Limiter = ReadTime
            + "redis.call('zremrangebyscore', KEYS[1], 0, t[1] - 3600) "
            + "if redis.call('zcard', KEYS[1]) >= 100 then return 0 end "
            + "redis.call('zadd', KEYS[1], t[1], t[1] .. t[2]) "
            + "return 1";

        var replies = await ExecuteOnAllClientsAsync($"EVAL \"{Limiter}\" 1 window", callsPerClient: 60);

        Assert.Equal(100, replies.Count(reply => reply == ":1"));
        Assert.Equal(500, replies.Count(reply => reply == ":0"));
    }

    [Theory]
    [InlineData("TIME")]
    [InlineData("EVAL \"return redis.call('time')\" 0")]
    public async Task TIME_has_microseconds(string command)
    {
        using var client = await Leader.ConnectRedisAsync();

        var replies = await client.ExecutePipelineAsync([.. Enumerable.Repeat(command, 20)]);

        Assert.Contains(replies, reply => ParseNumbers(reply)[1] % 1_000 != 0);
    }

    [Fact]
    public async Task TIME_never_steps_back_between_concurrent_scripts()
    {
        const string Script = ReadTime + AppendTime + ReadTime + AppendTime + "return 1";

        var replies = await ExecuteOnAllClientsAsync($"EVAL \"{Script}\" 1 times", callsPerClient: 30);

        Assert.All(replies, reply => Assert.Equal(":1", reply));
        await AssertNeverStepsBackAsync("times");
    }

    [Fact]
    public async Task TIME_never_steps_back_when_a_script_overtakes_a_slow_one()
    {
        using var slow = await Leader.ConnectRedisAsync();
        using var fast = await Leader.ConnectRedisAsync();

        for (var round = 0; round < 6; round++)
        {
            // The slow script reads the list only after the fast one has changed it, so that the two do not conflict.
            var slowReply = slow.ExecuteAsync($"EVAL \"{ReadTime} for i = 1, 2e6 do end {AppendTime}\" 1 overtaken");
            while (!slowReply.IsCompleted)
            {
                Assert.Equal("$-1", await fast.ExecuteAsync($"EVAL \"{ReadTime} {AppendTime}\" 1 overtaken"));
            }

            await slowReply;
        }

        await AssertNeverStepsBackAsync("overtaken");
    }

    // Parses an array of bulk strings.
    private static long[] ParseNumbers(string reply) =>
        [.. reply.Split(' ').Skip(1).Chunk(2).Select(item => long.Parse(item[1], CultureInfo.InvariantCulture))];

    private async Task AssertNeverStepsBackAsync(string key)
    {
        var timesUs = ParseNumbers(await Leader.ExecuteAsync($"LRANGE {key} 0 -1"));
        var stepsBackUs = timesUs.Zip(timesUs.Skip(1), (earlier, later) => earlier - later).Where(step => step > 0);

        Assert.NotEmpty(timesUs);
        Assert.Empty(stepsBackUs);
    }

    private async Task<string[]> ExecuteOnAllClientsAsync(string command, int callsPerClient)
    {
        var replies = await Task.WhenAll(Enumerable.Range(0, ClientCount).Select(async _ =>
        {
            using var client = await Leader.ConnectRedisAsync();
            return await client.ExecutePipelineAsync([.. Enumerable.Repeat(command, callsPerClient)]);
        }));
        return [.. replies.SelectMany(ofClient => ofClient)];
    }
}
