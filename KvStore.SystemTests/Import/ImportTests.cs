using KvStore.Cli.Import;
using KvStore.SystemTests.Comparison;
using KvStore.Tests.Redis;
using KvStore.Tests.Storage;

namespace KvStore.SystemTests.Import;

/// <summary>Whole servers on their way to a cluster, and back.</summary>
[Collection(FlushableCluster.Name)]
public sealed class ImportTests(FlushableCluster cluster)
{
    // Keys of all types, some of which end. KEYS names the first and how many.
    private const string Fill = """
        for i = KEYS[1], KEYS[1] + KEYS[2] - 1 do
          redis.call('SET', 'text:' .. i, i, 'PX', 90000000 + i)
          redis.call('HSET', 'hash:' .. i, 'a', i, 'b', 'x')
          redis.call('RPUSH', 'list:' .. i, i, 'x')
          redis.call('SADD', 'set:' .. i, i, 'x')
          redis.call('ZADD', 'scores:' .. i, i / 7, i, 5, 'x')
          redis.call('XADD', 'stream:' .. i, i .. '-1', 'a', 'x')
        end
        """;

    private Uri Target => new($"redis://127.0.0.1:{cluster.GetRedisPort("follower2")}"); // Which knows who leads.

    public static TheoryData<string> Servers =>
        [
            .. new[] { RedisServer.Newest ?? RedisServer.Installed, RedisServer.Valkey }.OfType<string>()
                .DefaultIfEmpty("")
        ];

    [Theory]
    [MemberData(nameof(Servers))]
    public async Task A_server_moves_while_it_is_written_to_and_goes_back(string program)
    {
        await using var server = await RedisServer.StartAsync(program, "--repl-diskless-sync-delay", "0");
        using var source = await FlushAsync(server);
        await source.ExecuteAsync($"EVAL \"{Fill}\" 2 1 2000");
        using var stop = new CancellationTokenSource();

        var move = Task.Run(() => new Importer(Target, stop.Token).Run(AddressOf(server)));
        for (var i = 0; i < 2000 || !await IsFollowedAsync(source); i++)
        {
            await source.ExecuteAsync($"INCR counter:{i % 10}");
            await source.ExecuteAsync($"RPUSH list:{i % 2000} more");
            await source.ExecuteAsync($"DEL text:{i % 2000}");
        }

        await stop.CancelAsync();
        Assert.True(await move);

        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        foreach (var read in (string[])[
            "DBSIZE",
            "GET counter:3",
            "LRANGE list:7 0 -1",
            "PEXPIRETIME text:2000",
            "ZRANGE scores:9 0 -1"
        ])
        {
            Assert.Equal(await source.ExecuteAsync(read), await target.ExecuteAsync(read));
        }

        await source.ExecuteAsync("FLUSHALL");
        Assert.True(new Importer(AddressOf(server), stop.Token).Run(Target));
        Assert.Equal(await target.ExecuteAsync("DBSIZE"), await source.ExecuteAsync("DBSIZE"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task What_the_cluster_lacks_at_the_end_is_told(bool isFile)
    {
        using var folder = new TemporaryFolder();
        await using var server = await RedisServer.StartAsync(RedisServer.Installed!, "--dir", folder.Path);
        using var source = await FlushAsync(server);
        await source.ExecuteAsync("SET a 1");
        await source.ExecuteAsync("SAVE");
        var from = isFile ? Path.Combine(folder.Path, "dump.rdb") : $"127.0.0.1:{server.Port}";
        string[] command = [from, "--to", $"{Target}", "--once"];
        Assert.Equal(0, await ImportCommand.RunAsync(command));

        await source.ExecuteAsync("EVAL \"redis.call('SET', 'b', string.rep('x', 2000000))\" 0");
        await source.ExecuteAsync("SAVE");

        Assert.Equal(1, await ImportCommand.RunAsync(command));
        Assert.Null(await ImportCommand.RunAsync([from]));
    }

    [Fact]
    public async Task A_move_goes_on_when_the_leader_that_it_was_told_of_is_gone()
    {
        await using var server =
            await RedisServer.StartAsync(RedisServer.Installed!, "--repl-diskless-sync-delay", "0");
        using var source = await FlushAsync(server);
        await source.ExecuteAsync($"EVAL \"{Fill}\" 2 1 500");
        using var stop = new CancellationTokenSource();
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower2"));

        var move = Task.Run(() =>
            new Importer(new Uri($"redis://127.0.0.1:{cluster.GetRedisPort("leader")}"), stop.Token)
                .Run(AddressOf(server)));
        await Eventually.IsTrueAsync(
            "some keys to have come", async () => await follower.ExecuteAsync("DBSIZE") != ":0");
        try
        {
            await cluster.Nodes.StopNodeAsync("leader");
            await stop.CancelAsync();
            Assert.True(await move);
        }
        finally
        {
            await cluster.Nodes.StartNodeAsync("leader");
            await cluster.Nodes.WaitUntilHealthyAsync();
        }
    }

    [Fact]
    public async Task Who_may_not_follow_a_server_moves_its_keys_one_by_one_and_needs_the_right_to_read_all()
    {
        await using var server = await RedisServer.StartAsync(RedisServer.Installed!);
        using var source = await FlushAsync(server);
        await source.ExecuteAsync("SET a 1");
        await source.ExecuteAsync(
            "FUNCTION LOAD \"#!lua name=moved\nredis.register_function('one', function() return 1 end)\"");
        await source.ExecuteAsync("ACL SETUSER reader on >secret ~* +@all -psync");
        await source.ExecuteAsync("ACL SETUSER poor on >secret ~* +@read +ping");

        Assert.True(MoveAs("reader"));

        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("$1 1", await target.ExecuteAsync("GET a"));
        Assert.Equal(":1", await target.ExecuteAsync("FCALL one 0"));
        Assert.Throws<IOException>(() => MoveAs("poor"));

        bool MoveAs(string user) =>
            new Importer(Target, new CancellationToken(true))
                .Run(new Uri($"redis://{user}:secret@127.0.0.1:{server.Port}"));
    }

    private static Uri AddressOf(RedisServer server) => new($"redis://127.0.0.1:{server.Port}");

    private static async Task<bool> IsFollowedAsync(RedisClient source) =>
        (await source.ExecuteAsync("INFO replication")).Contains("state=online", StringComparison.Ordinal);

    private async Task<RedisClient> FlushAsync(RedisServer server)
    {
        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("+OK", await target.ExecuteAsync("FLUSHALL"));
        Assert.Equal("+OK", await target.ExecuteAsync("FUNCTION FLUSH"));
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        return await RedisClient.ConnectAsync(server.Port);
    }
}
