using KvStore.Cli;
using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Client;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore backup restore-keys</c>, which is given only a follower's HTTP address and the secret.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class RestoreKeysCommandTests : IAsyncLifetime
{
    private readonly TemporaryFolder _backups = new();
    private TestCluster _cluster = null!;
    private RedisClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(new()
        {
            Size = 2,
            Secret = "a secret/with:signs@%",
            Settings = { ["BACKUP_URL"] = _backups.Path, ["ALLOW_FLUSH"] = "true" },
        });
        (await RunAsync("create")).AssertSuccess();
        _client = await _cluster.Leader.ConnectRedisAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _client.Dispose();
        _backups.Dispose();
    }

    [Fact]
    public async Task The_command_that_the_log_prints_undoes_a_flush_and_keeps_later_writes()
    {
        string[] reads =
        [
            "GET city", "PEXPIRETIME city", "HGETALL h", "HPEXPIRETIME h FIELDS 1 a", "LRANGE l 0 -1", "SMEMBERS s",
            "ZRANGE z 0 -1 WITHSCORES", "XRANGE x - +", "XPENDING x g", "GET \"\"", "SELECT 3", "GET other", "SELECT 0",
        ];
        await ExecuteAsync(
            "SET city Soroca EX 9999", "HSET h a 1 b 2", "HEXPIRE h 9999 FIELDS 1 a", "RPUSH l a b", "SADD s b a",
            "ZADD z 1.5 a", "XADD x 1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "SET \"\" empty",
            "SET changed old", "SELECT 3", "SET other 3", "SELECT 0");
        var before = await ExecuteAsync(reads);
        await ExecuteAsync("FLUSHALL", "SET changed new", "SET later 1");
        var command = await GetUndoCommandAsync();

        var dryRun = (await RunExactlyAsync([.. command, "--dry-run"])).AssertSuccess();
        Assert.Equal([":2"], await ExecuteAsync("DBSIZE"));
        var first = (await RunExactlyAsync(command)).AssertSuccess();
        var second = (await RunExactlyAsync([.. command, "--json"])).AssertSuccess().Json;

        Assert.StartsWith("Would restore 8 keys", dryRun.Output, StringComparison.Ordinal);
        Assert.Matches(@"^Restored 8 keys.*\sKept the current value of 1 key\.", first.Output);
        Assert.Contains("9 of 9 keys", first.Error, StringComparison.Ordinal);
        Assert.Equal((0, 9), (second.GetInt64("restored"), second.GetInt64("kept")));
        Assert.Equal(before, await ExecuteAsync(reads));
        Assert.Equal(["*2 $3 new $1 1"], await ExecuteAsync("MGET changed later"));
    }

    [Fact]
    public async Task A_pattern_of_one_database_can_replace_the_keys_of_another()
    {
        await ExecuteAsync("SET user:0 db0", "SELECT 1", "MSET user:1 a user:22 b cart:1 c", "FLUSHDB");
        await ExecuteAsync("SELECT 9", "SET user:1 newer");
        var command = await GetUndoCommandAsync();

        (await RunExactlyAsync([.. command, "--match", "user:?", "--to-database", "9", "--replace"])).AssertSuccess();

        Assert.Equal([":1", "$1 a", "+OK", ":0"], await ExecuteAsync("DBSIZE", "GET user:1", "SELECT 1", "DBSIZE"));
    }

    [Fact]
    public async Task Large_values_keep_their_TTLs_and_a_groups_lag()
    {
        string[] reads = ["XLEN s", "XINFO GROUPS s", "TTL s", "STRLEN text", "PEXPIRETIME text", "DBSIZE"];
        await ExecuteAsync(
            "EVAL \"for i = 10, 29 do redis.call('XADD', 's', 'MAXLEN', 9, i, 'f', string.rep(i, 5e5)) end\" 0",
            "XGROUP CREATE s g 25 ENTRIESREAD 16",
            "SETRANGE text 9000000 x",
            "PEXPIREAT text 4000000000000");
        var before = await ExecuteAsync(reads);
        await ExecuteAsync("FLUSHALL");

        (await RunExactlyAsync(await GetUndoCommandAsync())).AssertSuccess();

        Assert.Equal(before, await ExecuteAsync(reads));
    }

    [Fact]
    public async Task Keys_that_appear_at_the_last_moment_are_kept_also_after_the_named_node_has_stopped()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        using var context = new CliContext(_ => null, TextWriter.Null, TextWriter.Null);
        var nodes = new NodeClient(context.GetHttp()) { StatusTimeout = Eventually.Deadline };
        var target = new ClusterTarget(new ClusterClient(nodes, [cluster.Leader.Address]), context, default);
        using var connection = new TargetConnection(target, default);
        await Task.Run(() => connection.Send(RespClient.Command("MSET small new large new")));
        var old = new RdbValue(ValueKind.List, [new RdbElement("old"u8.ToArray())]);
        List<RdbKey> keys = [RdbKey.FromValue("small"u8.ToArray(), old, 0), new("large"u8.ToArray(), null, old, 0)];
        await cluster.StopNodeAsync("leader");

        var restorer = new KeyRestorer(replaces: false, isDryRun: false);
        await Task.Run(() => restorer.Write(connection, keys), TestRun.Token);

        Assert.Equal((2, 0), (restorer.KeptCount, restorer.RestoredCount));
        Assert.Empty(restorer.Failed);
        var successor = cluster.Nodes.Single(node => node.IsLeader);
        Assert.Equal("*2 $3 new $3 new", await successor.ExecuteAsync("MGET small large"));
        Assert.Equal(":2", await successor.ExecuteAsync("DBSIZE"));
    }

    [Theory]
    [InlineData(null)]
    [InlineData("small")]
    [InlineData("large")]
    public async Task A_write_that_is_sent_again_tells_its_own_key_from_that_of_another_client(string? created)
    {
        var restorer = new KeyRestorer(replaces: false, isDryRun: false);
        var execCount = 0;

        await RestoreSmallAndLargeAsync(
            restorer,
            (command, server) =>
            {
                if (command[0] == "MULTI" && execCount == 0 && created is not null)
                {
                    server.ExecuteOrThrow("RPUSH", created, "new");
                }
            },
            losesReply: (command, _) => command[0] == "EXEC" && ++execCount % 2 == 1);

        Assert.Equal(4, execCount);
        Assert.Equal(created is null ? (0L, 2L) : (1L, 1L), (restorer.KeptCount, restorer.RestoredCount));
    }

    [Fact]
    public async Task A_large_stream_whose_consumer_has_read_counts_as_restored_after_it_is_sent_again()
    {
        await ExecuteAsync(
            "XADD large 1 a b", "XGROUP CREATE large g 0", "XREADGROUP GROUP g c STREAMS large >", "XACK large g 1");
        var stream = await Task.Run(() => KeyReader.ReadAll(GetLeaderEndpoint(), [0]).Single());
        await ExecuteAsync("DEL large");
        var restorer = new KeyRestorer(replaces: false, isDryRun: false);
        var execCount = 0;

        await RestoreAsync(
            restorer,
            [stream with { Payload = null }],
            beforeCommand: (_, _) => { },
            losesReply: (command, _) => command[0] == "EXEC" && ++execCount == 1);

        Assert.Equal(2, execCount);
        Assert.Equal((0, 1), (restorer.KeptCount, restorer.RestoredCount));
    }

    [Fact]
    public async Task A_key_that_has_expired_is_not_mistaken_for_that_of_another_client()
    {
        var value = new RdbValue(ValueKind.List, [new RdbElement("old"u8.ToArray())]);
        var restorer = new KeyRestorer(replaces: false, isDryRun: false);

        await RestoreAsync(
            restorer,
            [new RdbKey("large"u8.ToArray(), Payload: null, value, ExpiresAtMs: 1)],
            (command, server) =>
            {
                if (command[0] == "MULTI")
                {
                    server.ExecuteOrThrow("SET", "large", "new");
                }
            });

        Assert.Equal((1, 0), (restorer.KeptCount, restorer.RestoredCount));
    }

    [Fact]
    public async Task A_large_value_replaces_a_key_only_once_it_is_whole_and_is_staged_with_a_TTL()
    {
        await ExecuteAsync("SET large newer EX 9999");
        var restorer = new KeyRestorer(replaces: true, isDryRun: false);
        var stagingTtlSeconds = 0L;
        var visibleValue = "";

        await RestoreSmallAndLargeAsync(restorer, (command, server) =>
        {
            if (command is ["RPUSH", var staging, .., "2499"])
            {
                stagingTtlSeconds = server.Execute("TTL", staging).Number;
                visibleValue = server.Execute("GET", "large").ToText();
            }
        });

        Assert.InRange(stagingTtlSeconds, 1, 86_400);
        Assert.Equal("newer", visibleValue);
        Assert.Equal(2, restorer.RestoredCount);
        Assert.Equal([":2500", ":-1", ":2"], await ExecuteAsync("LLEN large", "TTL large", "DBSIZE"));
    }

    [Theory]
    [InlineData("EXPIRE")]
    [InlineData("RPUSH")]
    [InlineData("MULTI")]
    public async Task A_large_value_fails_if_a_flush_removes_its_staging_key(string nextCommand)
    {
        var restorer = new KeyRestorer(replaces: true, isDryRun: false);
        var isStaging = false;
        var hasFlushed = false;

        await RestoreSmallAndLargeAsync(restorer, (command, server) =>
        {
            if (isStaging && !hasFlushed && command[0] == nextCommand)
            {
                server.ExecuteOrThrow("FLUSHDB");
                server.ExecuteOrThrow("SET", "large", "newer");
                hasFlushed = true;
            }

            isStaging |= command[0] == "RPUSH";
        });

        Assert.Equal("large", Assert.Single(restorer.Failed).Key);
        Assert.Equal(["$5 newer", ":1"], await ExecuteAsync("GET large", "DBSIZE"));
        await RestoreSmallAndLargeAsync(new KeyRestorer(replaces: true, isDryRun: false), (_, _) => { });
        Assert.Equal([":2500", ":2"], await ExecuteAsync("LLEN large", "DBSIZE"));
    }

    [Fact]
    public async Task An_interrupted_run_leaves_no_staging_key_and_its_repetition_restores_the_rest()
    {
        using var interrupt = new CancellationTokenSource();
        var first = new KeyRestorer(replaces: false, isDryRun: false);
        var second = new KeyRestorer(replaces: false, isDryRun: false);

        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => RestoreSmallAndLargeAsync(first, InterruptWhileStaging, interrupt: interrupt.Token));
        Assert.Equal(["*1 $5 small"], await ExecuteAsync("KEYS *"));
        await RestoreSmallAndLargeAsync(second, (_, _) => { });

        Assert.Equal((1, 1), (second.KeptCount, second.RestoredCount));
        Assert.Equal([":2500", ":2"], await ExecuteAsync("LLEN large", "DBSIZE"));

        void InterruptWhileStaging(string[] command, RespClient server)
        {
            if (command[0] == "RPUSH")
            {
                interrupt.Cancel();
            }
        }
    }

    [Fact]
    public async Task A_full_cluster_keeps_no_staging_key_and_the_error_says_how_to_resume()
    {
        await using var full = await TestCluster.StartAsync(new() { Size = 1, Settings = { ["QUOTA_MB"] = "8" } });
        var random = new Random(1);

        // The first element fills a command of its own, and the second can never fit.
        await ExecuteAsync(
            $"RPUSH large {RandomValue.Create(random, 1_100_000)} {RandomValue.Create(random, 9 << 20)}", "FLUSHALL");
        var command = await GetUndoCommandAsync();

        var result = await RunAgainstAsync(full, command);

        result.AssertError(1, "is full");
        var error = result.Error.Split("Error: ")[^1];
        Assert.Contains($"again with --index {GetOption(command, "--index")}.", error, StringComparison.Ordinal);
        Assert.Equal(":0", await full.Leader.ExecuteAsync("DBSIZE"));
    }

    [Fact]
    public async Task Rejected_keys_are_listed_and_make_the_exit_code_3()
    {
        await using var strict = await TestCluster.StartAsync(new() { Size = 1 });
        Assert.Equal("+OK", await strict.Leader.ExecuteAsync("ACL SETUSER default -restore"));
        await ExecuteAsync("SET city Soroca", "FLUSHALL");

        var result = await RunAgainstAsync(strict, await GetUndoCommandAsync());

        Assert.Matches(@"The cluster rejected:\s+.*city.*NOPERM", result.AssertExitCode(3).Output);
    }

    [Fact]
    public async Task Rejected_keys_are_listed_by_name()
    {
        await ExecuteAsync("ACL SETUSER nokeys reset on nopass +@all");
        var restorer = new KeyRestorer(replaces: true, isDryRun: false);

        await RestoreSmallAndLargeAsync(restorer, (command, server) =>
        {
            if (command[0] == "MULTI")
            {
                server.ExecuteOrThrow("AUTH", "nokeys", "x");
            }
        });

        await ExecuteAsync("ACL DELUSER nokeys");
        Assert.Equal(["large", "small"], restorer.Failed.Select(item => item.Key));
    }

    [Fact]
    public async Task A_time_is_resolved_to_an_index_that_resumes_the_run_and_expired_keys_are_counted()
    {
        await ExecuteAsync("SET lasting 1", "SET brief 1 PX 100");
        await Eventually.IsTrueAsync("the key to expire", async () => await ExecuteAsync("EXISTS brief") is [":0"]);
        await ExecuteAsync("SET later 1", "FLUSHALL");
        await GetUndoCommandAsync();
        var log = (await RunAsync("log", "--key", "brief", "--json")).AssertSuccess().Json;
        var time = log.GetArray("writes")[^1].GetString("time");

        var first = (await RunAsync("restore-keys", "--time", time, "--json")).AssertSuccess();
        var index = $"{first.Json.GetInt64("index")}";
        var second = (await RunAsync("restore-keys", "--index", index)).AssertSuccess();

        Assert.Equal((1, 1), (first.Json.GetInt64("restored"), first.Json.GetInt64("expired")));
        Assert.Contains($"--index {index} instead of --time", first.Error, StringComparison.Ordinal);
        Assert.Matches(@"Kept the current value of 1 key\..*\s+Left out 1 key whose TTL", second.Output);
        Assert.Equal(["*1 $7 lasting"], await ExecuteAsync("KEYS *"));
    }

    [Theory]
    [InlineData(2_048, 1_023, null)]
    [InlineData(100_000, 2_047, null)]
    [InlineData(100_000, 6_000, "5000")]
    public async Task Unpacking_stops_well_above_a_nodes_reserve(long capacityMb, long availableMb, string? reserveMb)
    {
        await ExecuteAsync("SET city Soroca", "FLUSHALL");
        var command = await GetUndoCommandAsync();
        using var parent = new TemporaryFolder();
        using var error = new StringWriter();
        var environment = new Dictionary<string, string?>
        {
            ["CLUSTER_SECRET"] = _cluster.Secret,
            ["MIN_FREE_DISK_MB"] = reserveMb,
        };
        var checkCount = 0;
        using var context = new CliContext(environment.GetValueOrDefault, TextWriter.Null, error)
        {
            DefaultTimeout = Eventually.Deadline,

            // The volume is empty until the unpacking has begun.
            MeasureVolume = _ => (capacityMb << 20, (checkCount++ == 0 ? capacityMb : availableMb) << 20),
        };

        var exitCode = await CliApplication.RunAsync([.. command, "--temp-dir", parent.Path], context, TestRun.Token);

        Assert.Equal(ExitCode.Failure, exitCode);
        Assert.Contains("Pass --temp-dir", error.ToString(), StringComparison.Ordinal);
        Assert.Empty(Directory.GetFileSystemEntries(parent.Path));
        Assert.Equal([":0"], await ExecuteAsync("DBSIZE"));
        using var roomy = new TemporaryFolder();
        (await RunExactlyAsync([.. command, "--temp-dir", roomy.Path])).AssertSuccess();
        Assert.Equal(["$6 Soroca"], await ExecuteAsync("GET city"));
    }

    [Fact]
    public async Task Another_server_on_the_leaders_Redis_port_is_refused()
    {
        await using var named = await TestCluster.StartAsync(new() { Size = 1 });
        await using var other = await TestCluster.StartAsync(new() { Size = 1 });
        using var context = new CliContext(_ => null, TextWriter.Null, TextWriter.Null);
        using var http = new HttpMessageInvoker(
            new PortReplacingHandler(named.GetRedisPort("leader"), other.GetRedisPort("leader")));
        var nodes = new NodeClient(http) { StatusTimeout = Eventually.Deadline };
        var target = new ClusterTarget(new ClusterClient(nodes, [named.Leader.Address]), context, default);

        var failure = await Assert.ThrowsAsync<CliException>(target.ConnectAsync);

        Assert.Contains("is not leader. Run the command on a node", failure.Message, StringComparison.Ordinal);
        var local = new NodeClient(context.GetHttp()) { StatusTimeout = Eventually.Deadline };
        (await new ClusterTarget(new(local, [named.Leader.Address]), context, default).ConnectAsync()).Dispose();
    }

    [Fact]
    public void A_run_deletes_what_a_killed_one_has_unpacked()
    {
        using var parent = new TemporaryFolder();
        using var running = new ScratchDirectory(parent.Path);
        var killed = Directory.CreateDirectory(Path.Combine(parent.Path, "kvstore-restore-killed", "store")).Parent!;
        File.WriteAllText(Path.Combine(killed.FullName, "in-use"), "");

        new ScratchDirectory(parent.Path).Dispose();

        Assert.Equal([Path.GetDirectoryName(running.FullName)!], Directory.GetDirectories(parent.Path));
    }

    [Fact]
    public async Task Mistakes_are_explained()
    {
        await using var plain = await TestCluster.StartAsync(new() { Size = 1 });

        (await RunAsync("restore-keys")).AssertError(2, "either --time or --index");
        (await RunAsync("restore-keys", "--index", "1", "--database", "16")).AssertError(2, "from 0 to 15");
        (await RunAsync("restore-keys", "--index", "1", "--to-database", "1")).AssertError(2, "needs --database");
        (await RunAsync("restore-keys", "--index", "99999")).AssertError(1, "can be restored");
        (await KvStoreCli.RunAsync("backup", "log", "--node", plain.Leader.Url)).AssertError(1, "makes no backups");
    }

    private static string GetOption(string[] command, string name) => command[Array.IndexOf(command, name) + 1];

    private Task<CliResult> RunAgainstAsync(TestCluster other, string[] undoCommand) => KvStoreCli.RunAsync(
        "backup", "restore-keys", "--index", GetOption(undoCommand, "--index"),
        "--cluster", GetOption(undoCommand, "--cluster"), "--url", _backups.Path, "--node", other.Leader.Url);

    // A key without a payload counts as large. Its list of 2,500 numbers takes three RPUSH commands.
    private async Task RestoreSmallAndLargeAsync(
        KeyRestorer restorer,
        Action<string[], RespClient> beforeCommand,
        Func<string[], Reply, bool>? losesReply = null,
        CancellationToken? interrupt = null)
    {
        var elements = Enumerable.Range(0, 2_500).Select(number => new RdbElement(Encoding.UTF8.GetBytes($"{number}")));
        var large = new RdbValue(ValueKind.List, [.. elements]);
        var small = new RdbValue(ValueKind.List, [new RdbElement("old"u8.ToArray())]);
        List<RdbKey> keys = [RdbKey.FromValue("small"u8.ToArray(), small, 0), new("large"u8.ToArray(), null, large, 0)];
        await RestoreAsync(restorer, keys, beforeCommand, losesReply, interrupt);
    }

    private RedisEndpoint GetLeaderEndpoint()
    {
        var password = Uri.EscapeDataString(_cluster.Secret!);
        var leader = new Uri($"redis://default:{password}@127.0.0.1:{_cluster.GetRedisPort("leader")}");
        return new RedisEndpoint(leader, null);
    }

    private async Task RestoreAsync(
        KeyRestorer restorer,
        List<RdbKey> keys,
        Action<string[], RespClient> beforeCommand,
        Func<string[], Reply, bool>? losesReply = null,
        CancellationToken? interrupt = null)
    {
        await using var target = new InterceptingTarget(GetLeaderEndpoint(), beforeCommand)
        {
            LosesReply = losesReply,
        };
        using var connection = new TargetConnection(target, interrupt ?? TestRun.Token);
        await Task.Run(() => restorer.Restore(connection, keys), CancellationToken.None);
    }

    private async Task<string[]> ExecuteAsync(params string[] commands)
    {
        _client.RenewDeadline();
        var replies = await _client.ExecutePipelineAsync(commands);
        Assert.DoesNotContain(replies, reply => reply.StartsWith('-'));
        return replies;
    }

    private async Task<string[]> GetUndoCommandAsync()
    {
        var log = await Eventually.WaitForAsync(
            () => RunAsync("log", "--flushes"),
            result => result.Output.Contains("restore-keys", StringComparison.Ordinal),
            result => $"{result}",
            "the flush to be archived");
        return log.Output.TrimEnd().Split("  kvstore ")[^1].Split(' ');
    }

    private Task<CliResult> RunAsync(params string[] arguments) =>
        RunExactlyAsync(["backup", .. arguments, "--node", _cluster.Followers[0].Url]);

    private Task<CliResult> RunExactlyAsync(string[] arguments) =>
        KvStoreCli.RunAsync(arguments, new() { ["CLUSTER_SECRET"] = _cluster.Secret });

    private sealed class PortReplacingHandler(int port, int replacement)
        : DelegatingHandler(NodeClient.CreateHandler(null))
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            var response = await base.SendAsync(request, cancellationToken);
            var body = await response.Content.ReadAsStringAsync(cancellationToken);
            var replaced = body.Replace($":{port}\"", $":{replacement}\"", StringComparison.Ordinal);
            response.Content = new StringContent(replaced, Encoding.UTF8, "application/json");
            return response;
        }
    }
}
