namespace KvStore.Tests.Redis;

/// <summary>Pipelines that meet a full log.</summary>
public sealed class FullLogTests(FullLogTests.SmallLogCluster shared) : IClassFixture<FullLogTests.SmallLogCluster>
{
    private const int LogBytes = 4 << 10;

    // A node may hold a write back until the read before it is answered, so the write might not be logged yet.
    private static readonly TimeSpan LaterWriteTimeout = TimeSpan.FromSeconds(2);

    [Theory]
    [InlineData("GET a", "$1 1")]
    [InlineData("MULTI;GET a;EXEC", "*1 $1 1")]
    [InlineData("EVAL_RO \"return redis.call('get', KEYS[1])\" 1 a", "$1 1")]
    public async Task A_read_never_sees_a_write_that_was_pipelined_after_it(string commands, string expected)
    {
        var cluster = shared.Nodes;
        using var client = await cluster.Leader.ConnectRedisAsync();
        using var other = await cluster.Leader.ConnectRedisAsync();
        var read = commands.Split(';');
        await client.ExecutePipelineAsync(["SET a 0", .. read]); // The next time, the read is queued without delay.
        await cluster.PauseReplicationAsync("follower1");
        await cluster.PauseReplicationAsync("follower2");

        // A local read shows that the log is full, and another client's rejection that the read has had its turn.
        await client.SendPipelineAsync($"MSET a 1 filler {new string('x', 2 * LogBytes)}");
        await Eventually.IsTrueAsync("a full log", async () => await cluster.Client.GetValueAsync("a") == "1");
        await client.SendPipelineAsync(read);
        for (var i = 0; i < 10; i++)
        {
            Assert.StartsWith("-TRYAGAIN", await other.ExecuteAsync("SET b 1"), StringComparison.Ordinal);
        }

        // One follower commits the first write, which makes room for the second. The replies wait for both followers.
        (await cluster.PostAdminAsync("/admin/replication/follower1/resume")).AssertOk();
        await Eventually.IsTrueAsync("the commit", async () => await other.ExecuteAsync("GET a") == "$1 1");
        await client.SendPipelineAsync("SET a 2");
        using var timeout = new CancellationTokenSource(LaterWriteTimeout);
        await Eventually.IsTrueAsync(
            "the second write",
            async () => timeout.IsCancellationRequested || await other.ExecuteAsync("GET a") == "$1 2");
        await cluster.ResumeReplicationAsync("follower2");

        var replies = await client.ReadRepliesAsync(read.Length + 2);
        Assert.True(replies[^2] == expected || replies[^2].StartsWith('-'), string.Join(", ", replies));
    }

    /// <summary>Three nodes whose log is full after one write, which waits for both followers.</summary>
    public sealed class SmallLogCluster : IAsyncLifetime
    {
        public TestCluster Nodes { get; } = new()
        {
            Size = 3,
            Settings = { ["WRITE_QUORUM"] = "2" },
            ChangeOptions = options => options with { Limits = options.Limits with { MaxPendingBytes = LogBytes } },
        };

        public ValueTask InitializeAsync() => Nodes.InitializeAsync();

        public ValueTask DisposeAsync() => Nodes.DisposeAsync();
    }
}
