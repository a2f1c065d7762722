namespace KvStore.Tests.Redis;

/// <summary>
/// Tests that the commands of a pipeline do not wait for the commit of earlier ones. Each pipeline is logged while no
/// write can commit. The replies are those of Redis.
/// </summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class PipelineCommitTests(PipelineCommitTests.PatientCluster fixture)
    : IClassFixture<PipelineCommitTests.PatientCluster>
{
    private readonly TestCluster _cluster = fixture.Nodes;

    [Theory]
    [InlineData("SET a 1;DBSIZE;SET b 1;DBSIZE;DEL a;DBSIZE", "+OK;:1;+OK;:2;:1;:1")]
    [InlineData("SET a 1;KEYS *;SCAN 0;RANDOMKEY;DEL a;KEYS *", "+OK;*1 $1 a;*2 $1 0 *1 $1 a;$1 a;:1;*0")]
    [InlineData("XADD s 1 f v;XREAD STREAMS s 0;DEL s", "$3 1-0;*1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v;:1")]
    [InlineData(
        "INCR n;WATCH n;MULTI;INCR n;EXEC;WATCH n;GET n;MULTI;INCR n;EXEC",
        ":1;+OK;+OK;+QUEUED;*1 :2;+OK;$1 2;+OK;+QUEUED;*1 :3")]
    [InlineData("INCR n;WATCH n;INCR n;MULTI;INCR n;EXEC", ":1;+OK;:2;+OK;+QUEUED;*-1")]
    [InlineData("INCR n;WATCH n;INCR n;WATCH n;MULTI;GET n;EXEC", ":1;+OK;:2;+OK;+OK;+QUEUED;*-1")]
    [InlineData("INCR n;WATCH n;INCR n;UNWATCH;MULTI;INCR n;EXEC", ":1;+OK;:2;+OK;+OK;+QUEUED;*1 :3")]
    [InlineData("INCR n;WATCH k;SET k 1;DEL k;MULTI;INCR n;EXEC", ":1;+OK;+OK;:1;+OK;+QUEUED;*-1")]
    [InlineData("SET k 1;DEL k;WATCH k;MULTI;INCR n;EXEC", "+OK;:1;+OK;+OK;+QUEUED;*1 :1")]
    [InlineData("INCR n;WATCH n;SELECT 1;INCR n;MULTI;INCR n;EXEC", ":1;+OK;+OK;:1;+OK;+QUEUED;*1 :2")]
    public async Task A_later_write_is_logged_before_the_first_one_commits(string commands, string replies)
    {
        using var client = await ConnectAsync();

        Assert.Equal(replies, await ExecuteWithoutCommitAsync(client, commands));
    }

    [Theory]
    [InlineData("SET k 1", null, "*1 :1")]
    [InlineData("SET k 1", "SET k 1", "*-1")]
    [InlineData("SET k 1;DEL k", null, "*1 :1")]
    [InlineData("SET k 1;DEL k", "SET k 1;DEL k", "*-1")]
    public async Task A_watch_behind_writes_sees_only_the_changes_after_them(string before, string? after, string reply)
    {
        using var client = await ConnectAsync();
        using var other = await ConnectAsync();
        await ExecuteWithoutCommitAsync(client, $"{before};WATCH k");

        await other.ExecutePipelineAsync(after?.Split(';') ?? []);

        Assert.Equal(reply, (await client.ExecutePipelineAsync("MULTI", "INCR n", "EXEC"))[^1]);
    }

    private async Task<RedisClient> ConnectAsync()
    {
        var client = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        Assert.Equal("+OK", await client.ExecuteAsync("FLUSHALL"));
        return client;
    }

    // A local HTTP read sees a write that has not committed.
    private async Task<string> ExecuteWithoutCommitAsync(RedisClient client, string commands)
    {
        var pipeline = commands.Split(';');
        await _cluster.PauseReplicationAsync("follower1");
        try
        {
            await client.SendPipelineAsync([.. pipeline, "SELECT 0", "SET last 1"]);
            await Eventually.IsTrueAsync("the last write to be logged", async () =>
            {
                using var response = await _cluster.Leader.Client.GetAsync("/keys/last");
                return response.IsSuccessStatusCode;
            });
        }
        finally
        {
            await _cluster.ResumeReplicationAsync("follower1");
        }

        return string.Join(';', (await client.ReadRepliesAsync(pipeline.Length + 2))[..^2]);
    }

    /// <summary>A cluster whose writes wait for a paused follower for longer than a test does.</summary>
    public sealed class PatientCluster : IAsyncLifetime
    {
        public TestCluster Nodes { get; } = new()
        {
            Size = 2,
            Settings = { ["ALLOW_FLUSH"] = "true", ["WRITE_TIMEOUT_MS"] = "300000" },
        };

        public ValueTask InitializeAsync() => Nodes.InitializeAsync();

        public ValueTask DisposeAsync() => Nodes.DisposeAsync();
    }
}
