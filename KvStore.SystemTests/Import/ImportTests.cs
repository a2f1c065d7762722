using KvStore.Cli.Import;
using KvStore.SystemTests.Comparison;
using KvStore.Tests.Cli;

namespace KvStore.SystemTests.Import;

/// <summary><c>kvstore import</c> between a cluster and real Redis and Valkey servers.</summary>
[Collection(FlushableCluster.Name)]
public sealed class ImportTests(FlushableCluster cluster)
{
    // Creates ARGV[1] keys of each type. The strings have a TTL.
    private const string PopulateScript = """
        for i = 1, tonumber(ARGV[1]) do
          redis.call('SET', 'text:' .. i, i, 'PX', 90000000 + i)
          redis.call('HSET', 'hash:' .. i, 'a', i, 'b', 'x')
          redis.call('RPUSH', 'list:' .. i, i, 'x')
          redis.call('SADD', 'set:' .. i, i, 'x')
          redis.call('ZADD', 'scores:' .. i, i / 7, i, 5, 'x')
          redis.call('XADD', 'stream:' .. i, i .. '-1', 'a', 'x')
        end
        """;

    public static TheoryData<string> Servers => [Prerequisites.RedisServer, Prerequisites.ValkeyServer];

    // A follower, so that the tool has to discover the leader.
    private string Target => GetAddress(cluster.GetRedisPort("follower2"));

    [Theory]
    [MemberData(nameof(Servers))]
    public async Task A_server_is_imported_while_it_serves_writes_and_can_be_exported_again(string program)
    {
        await using var server = await RedisServer.StartAsync(program, "--repl-diskless-sync-delay", "0");
        await FlushClusterAsync();
        using var source = await RedisClient.ConnectAsync(server.Port);
        await source.ExecuteAsync($"EVAL \"{PopulateScript}\" 0 2000");
        using var interrupt = new CancellationTokenSource();

        var import = KvStoreCli.RunAsync(["import", GetAddress(server.Port), "--to", Target], [], interrupt.Token);
        for (var i = 0; !import.IsCompleted && (i < 2000 || !await HasOnlineReplicaAsync(source)); i++)
        {
            await source.ExecuteAsync($"INCR counter:{i % 10}");
            await source.ExecuteAsync($"RPUSH list:{i % 2000} more");
            await source.ExecuteAsync($"DEL text:{i % 2000}");
        }

        await interrupt.CancelAsync();
        (await import).AssertSuccess();

        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        string[] reads =
            ["DBSIZE", "GET counter:3", "LRANGE list:7 0 -1", "PEXPIRETIME text:2000", "ZRANGE scores:9 0 -1"];
        foreach (var read in reads)
        {
            Assert.Equal(await source.ExecuteAsync(read), await target.ExecuteAsync(read));
        }

        // The export reads from a follower, which must have every key first.
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        await source.ExecuteAsync("FLUSHALL");
        (await KvStoreCli.RunAsync("import", Target, "--to", GetAddress(server.Port), "--once")).AssertSuccess();
        Assert.Equal(await target.ExecuteAsync("DBSIZE"), await source.ExecuteAsync("DBSIZE"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_oversized_value_and_a_seventeenth_database_are_reported_as_missing(bool fromFile)
    {
        using var folder = new TemporaryFolder();
        await using var server = await RedisServer.StartAsync(
            Prerequisites.RedisServer, "--dir", folder.Path, "--repl-diskless-sync-delay", "0", "--databases", "32");
        await FlushClusterAsync();
        using var source = await RedisClient.ConnectAsync(server.Port);
        await source.ExecuteAsync("SET a 1");
        await source.ExecuteAsync("SAVE");
        var from = fromFile ? Path.Combine(folder.Path, "dump.rdb") : $"127.0.0.1:{server.Port}";
        string[] command = ["import", from, "--to", Target, "--once"];
        (await KvStoreCli.RunAsync(command)).AssertSuccess();

        await source.ExecuteAsync("SETRANGE b 70000000 x");
        await source.ExecuteAsync("SELECT 16");
        await source.ExecuteAsync("SET c 1");
        await source.ExecuteAsync("SAVE");

        var result = (await KvStoreCli.RunAsync(command)).AssertExitCode(3);
        Assert.Matches("'b': .*67108864", result.Output);
        Assert.Contains("database 16: 1 key: the target has no such", result.Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", "", true)]
    [InlineData("", "", false)]
    [InlineData("/1", "/5", true)]
    [InlineData("/1", "/5", false)]
    public async Task Commands_that_span_databases_are_streamed(string from, string to, bool canFlush)
    {
        await using var server = await RedisServer.StartAsync(
            Prerequisites.RedisServer, "--repl-diskless-sync-delay", "0", "--databases", "32");
        await FlushClusterAsync();
        using var source = await RedisClient.ConnectAsync(server.Port);
        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await RunAsync(target, $"ACL SETUSER importer reset on >pw ~* +@all {(canFlush ? "" : "-flushall -flushdb")}");
        await RunAsync(target, "SELECT 7; SET unrelated 1");
        await RunAsync(source, "SELECT 1; SET flushed 1");
        using var interrupt = new CancellationTokenSource();
        var targetAddress = $"redis://importer:pw@127.0.0.1:{cluster.GetRedisPort("leader")}{to}";
        var import =
            KvStoreCli.RunAsync(["import", GetAddress(server.Port) + from, "--to", targetAddress], [], interrupt.Token);
        await Eventually.IsTrueAsync("the snapshot to be sent", () => HasOnlineReplicaAsync(source));

        // Database 20 is not imported, so what comes from it has to wait for verification.
        await RunAsync(source, """
            FLUSHALL; SELECT 2; SET flushed 2; FLUSHDB; SELECT 1; SET swapped 1; SWAPDB 1 2
            SET moved 1; MOVE moved 3; SET gone 1; MOVE gone 20; SET a 1; COPY a b DB 1; COPY a c DB 4; COPY a d DB 20
            SELECT 6; SET lost 1; SWAPDB 6 21; SELECT 20; SET arrived 1; MOVE arrived 1; FLUSHDB; SELECT 21; FLUSHDB
            SELECT 1; EVAL "redis.call('SET', '\0\139', 1) redis.call('SET', '', 1)" 0; SET last 1
            """);
        await RunAsync(target, to == "" ? "SELECT 1" : "SELECT 5");
        await Eventually.IsTrueAsync("the last write", async () => await target.ExecuteAsync("EXISTS last") == ":1");
        await Eventually.IsTrueAsync(
            "the marker to be deleted", async () => await target.ExecuteAsync("KEYS kvstore-import:*") == "*0");
        Assert.Equal(to == "" ? "0 5 1 1 1 0 0 0" : "0 0 0 0 0 5 0 1", await GetSizesAsync(target));
        await interrupt.CancelAsync();

        var result = (await import).AssertSuccess();
        Assert.DoesNotContain("only in the target", result.Output, StringComparison.Ordinal);
        Assert.Equal(to == "" ? "0 6 1 1 1 0 0 0" : "0 0 0 0 0 6 0 1", await GetSizesAsync(target));

        await RunAsync(source, "FLUSHALL");
        (await KvStoreCli.RunAsync("import", targetAddress, "--to", GetAddress(server.Port) + from, "--once"))
            .AssertSuccess();
        Assert.Equal(to == "" ? "0 6 1 1 1 0 0 0" : "0 6 0 0 0 0 0 0", await GetSizesAsync(source));
    }

    [Fact]
    public async Task The_stream_of_a_replica_continues_in_the_database_that_its_master_had_selected()
    {
        await using var master =
            await RedisServer.StartAsync(Prerequisites.RedisServer, "--repl-diskless-sync-delay", "0");
        await using var replica = await RedisServer.StartAsync(
            Prerequisites.RedisServer, "--repl-diskless-sync-delay", "0", "--replicaof", $"127.0.0.1 {master.Port}");
        await FlushClusterAsync();
        using var writer = await RedisClient.ConnectAsync(master.Port);
        using var source = await RedisClient.ConnectAsync(replica.Port);
        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await Eventually.IsTrueAsync("the replica to be online", () => HasOnlineReplicaAsync(writer));
        await RunAsync(writer, "SELECT 3; SET early 1; WAIT 1 0");
        using var interrupt = new CancellationTokenSource();
        var import = KvStoreCli.RunAsync(["import", GetAddress(replica.Port), "--to", Target], [], interrupt.Token);
        await Eventually.IsTrueAsync("the snapshot to be sent", () => HasOnlineReplicaAsync(source));

        await RunAsync(writer, "SET late 1; WAIT 1 0");
        await interrupt.CancelAsync();

        (await import).AssertSuccess();
        Assert.Equal("0 0 0 2 0 0 0 0", await GetSizesAsync(target));
    }

    [Fact]
    public async Task An_import_continues_after_the_leader_that_it_was_given_stops()
    {
        await using var server =
            await RedisServer.StartAsync(Prerequisites.RedisServer, "--repl-diskless-sync-delay", "0");
        await FlushClusterAsync();
        using var source = await RedisClient.ConnectAsync(server.Port);
        await source.ExecuteAsync($"EVAL \"{PopulateScript}\" 0 500");
        using var interrupt = new CancellationTokenSource();
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower2"));
        var leader = GetAddress(cluster.GetRedisPort("leader"));

        var import = KvStoreCli.RunAsync(["import", GetAddress(server.Port), "--to", leader], [], interrupt.Token);
        await Eventually.IsTrueAsync(
            "the first keys to arrive", async () => await follower.ExecuteAsync("DBSIZE") != ":0");
        try
        {
            await cluster.Nodes.StopNodeAsync("leader");
            await interrupt.CancelAsync();
            (await import).AssertSuccess();
        }
        finally
        {
            await cluster.Nodes.StartNodeAsync("leader");
            await cluster.Nodes.WaitUntilHealthyAsync();
        }
    }

    [Theory]
    [InlineData(3, "SET|late|1", 3)]
    [InlineData(0, "SET|late|1", 0)]
    [InlineData(0, "FUNCTION|LOAD|#!lua name=late\nredis.register_function('late', function() end)", 3)]
    public async Task Only_a_write_to_what_is_imported_fails_the_verification(int written, string write, int exitCode)
    {
        await using var server =
            await RedisServer.StartAsync(Prerequisites.RedisServer, "--repl-diskless-sync-delay", "0");
        await FlushClusterAsync();
        using var writer = new RespClient(new RedisEndpoint(new Uri(GetAddress(server.Port)), null));
        writer.Select(3);
        writer.ExecuteOrThrow("SET", "k", "v");
        writer.Select(written);
        var leader = new RedisEndpoint(new Uri(GetAddress(cluster.GetRedisPort("leader"))), null);
        var writeCount = 0;
        await using var target = new InterceptingTarget(leader, (command, _) =>
        {
            if (command[0] == "DUMP" && Interlocked.Increment(ref writeCount) == 1)
            {
                writer.ExecuteOrThrow(write.Split('|'));
            }
        });

        var result = await KvStoreCli.RunAsync(
            "import", $"{GetAddress(server.Port)}/3", "--to", $"{target.Endpoint}", "--once");

        result.AssertExitCode(exitCode);
    }

    [Fact]
    public async Task An_import_that_loses_the_source_before_Ctrl_C_fails()
    {
        await using var server =
            await RedisServer.StartAsync(Prerequisites.RedisServer, "--repl-diskless-sync-delay", "0");
        await FlushClusterAsync();
        using var source = await RedisClient.ConnectAsync(server.Port);
        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        var import = KvStoreCli.RunAsync("import", GetAddress(server.Port), "--to", Target);
        await Eventually.IsTrueAsync("the snapshot to be sent", () => HasOnlineReplicaAsync(source));
        await RunAsync(source, "SET a 1");
        await Eventually.IsTrueAsync("the write", async () => await target.ExecuteAsync("EXISTS a") == ":1");

        await RunAsync(source, "CLIENT KILL TYPE replica");

        (await import).AssertError(1, "Lost the connection to the source");
    }

    [Theory]
    [MemberData(nameof(Servers))]
    public async Task A_stream_with_an_element_at_a_backlen_boundary_is_copied_in_both_directions(string program)
    {
        await using var server = await RedisServer.StartAsync(program, "--repl-diskless-sync-delay", "0");
        await FlushClusterAsync();
        using var source = await RedisClient.ConnectAsync(server.Port);
        await RunAsync(source, $"XADD s 1-1 f {new string('x', 16_378)} g y");
        var entries = await source.ExecuteAsync("XRANGE s - +");
        var leader = GetAddress(cluster.GetRedisPort("leader"));

        (await KvStoreCli.RunAsync("import", GetAddress(server.Port), "--to", leader, "--once")).AssertSuccess();
        await RunAsync(source, "FLUSHALL");
        (await KvStoreCli.RunAsync("import", leader, "--to", GetAddress(server.Port), "--once")).AssertSuccess();

        Assert.Equal(entries, await source.ExecuteAsync("XRANGE s - +"));
    }

    [Fact]
    public async Task A_user_without_PSYNC_imports_with_SCAN_but_needs_permission_to_read_everything()
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        await FlushClusterAsync();
        using var source = await RedisClient.ConnectAsync(server.Port);
        await source.ExecuteAsync("SET a 1");
        await source.ExecuteAsync(
            "FUNCTION LOAD \"#!lua name=imported\nredis.register_function('one', function() return 1 end)\"");
        await source.ExecuteAsync("ACL SETUSER reader on >secret ~* +@all -psync");
        await source.ExecuteAsync("ACL SETUSER restricted on >secret ~* +@read +ping");

        var result = (await ImportAsAsync("reader")).AssertSuccess();

        Assert.Contains("does not allow replication", result.Error, StringComparison.Ordinal);
        using var target = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("$1 1", await target.ExecuteAsync("GET a"));
        Assert.Equal(":1", await target.ExecuteAsync("FCALL one 0"));
        (await ImportAsAsync("restricted")).AssertError(1, "needs permission to read all keys");

        Task<CliResult> ImportAsAsync(string user) =>
            KvStoreCli.RunAsync("import", $"redis://{user}:secret@127.0.0.1:{server.Port}", "--to", Target, "--once");
    }

    private static string GetAddress(int port) => $"redis://127.0.0.1:{port}";

    // Runs commands that are separated by semicolons or line breaks.
    private static async Task RunAsync(RedisClient client, string commands)
    {
        foreach (var command in commands.Split(';', '\n'))
        {
            Assert.DoesNotMatch("^-", await client.ExecuteAsync(command));
        }
    }

    // Returns the key counts of databases 0 to 7.
    private static async Task<string> GetSizesAsync(RedisClient client)
    {
        var sizes = new List<string>();
        for (var database = 0; database < 8; database++)
        {
            await client.ExecuteAsync($"SELECT {database}");
            sizes.Add((await client.ExecuteAsync("DBSIZE")).TrimStart(':'));
        }

        return string.Join(' ', sizes);
    }

    private static async Task<bool> HasOnlineReplicaAsync(RedisClient source) =>
        (await source.ExecuteAsync("INFO replication")).Contains("state=online", StringComparison.Ordinal);

    private async Task FlushClusterAsync()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("+OK", await leader.ExecuteAsync("FLUSHALL"));
        Assert.Equal("+OK", await leader.ExecuteAsync("FUNCTION FLUSH"));
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
    }
}
