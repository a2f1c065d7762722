using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests that clients cannot tell whether a follower indexes the entries that it receives.</summary>
public sealed class UnreadFollowerTests : IAsyncLifetime
{
    private readonly TestCluster _cluster = new()
    {
        Size = 2,
        Settings = { ["WRITE_QUORUM"] = "1" },
        ChangeOptions = options => options with { IdleCacheRetention = default, MinIndexingTime = default },
    };

    private RedisClient _leader = null!;
    private RedisClient _follower = null!;

    private StateMachine State => _cluster["follower1"].Services.GetRequiredService<NodeStore>().State;

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        _leader = await _cluster.Leader.ConnectRedisAsync();
        _follower = await _cluster["follower1"].ConnectRedisAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _leader?.Dispose();
        _follower?.Dispose();
    }

    [Fact]
    public async Task An_acknowledged_write_is_visible_to_the_first_reader()
    {
        for (var i = 1; i <= 3; i++)
        {
            await WriteUntilUnindexedAsync();
            await _leader.ExecutePipelineAsync("INCR n", $"HSET h f{i} v");

            Assert.Equal([$"$1 {i}", $":{i}", ":3"], await _follower.ExecutePipelineAsync("GET n", "HLEN h", "DBSIZE"));
        }
    }

    [Fact]
    public async Task Commands_that_read_no_data_need_no_index()
    {
        await WriteUntilUnindexedAsync();

        await _follower.ExecutePipelineAsync("PING", "ECHO a", "ROLE", "CONFIG GET notify-keyspace-events", "SELECT 1");
        Assert.StartsWith("-READONLY", await _follower.ExecuteAsync("INCR n"), StringComparison.Ordinal);

        Assert.False(State.HasEntriesInCache);
    }

    [Fact]
    public async Task A_change_of_a_user_takes_effect()
    {
        await WriteUntilUnindexedAsync();

        await _leader.ExecuteAsync("ACL SETUSER default -ping");

        Assert.StartsWith("-NOPERM", await _follower.ExecuteAsync("PING"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_that_tracks_a_prefix_is_told_of_a_write_without_having_read()
    {
        await WriteUntilUnindexedAsync();
        await _follower.ExecutePipelineAsync("HELLO 3", "CLIENT TRACKING ON BCAST PREFIX a");

        await _leader.ExecuteAsync("SET a1 1");

        Assert.Equal(">2 $10 invalidate *1 $2 a1", await _follower.ReadReplyAsync());
    }

    [Fact]
    public async Task A_subscriber_of_keyspace_events_needs_no_index()
    {
        await _leader.ExecuteAsync("CONFIG SET notify-keyspace-events KA");
        await _follower.ExecuteAsync("SUBSCRIBE __keyspace@0__:a");
        await WriteUntilUnindexedAsync();

        await _leader.ExecuteAsync("SET a 1");

        Assert.Equal("*3 $7 message $16 __keyspace@0__:a $3 set", await _follower.ReadReplyAsync());
        Assert.False(State.HasEntriesInCache);
    }

    private Task WriteUntilUnindexedAsync() => Eventually.IsTrueAsync(
        "the follower to stop indexing",
        async () => await _leader.ExecuteAsync("SET other 1") == "+OK" && !State.HasEntriesInCache);
}
