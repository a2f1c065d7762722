using System.Text.RegularExpressions;
using KvStore.Cli.Import;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

/// <summary>The <c>kvstore</c> tool with two shards. The first has the keys b and f, and the second has a.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardToolTests : IAsyncLifetime
{
    private readonly TemporaryFolder _folder = new();
    private readonly TestShard _first = new("shard1");
    private readonly TestShard _second = new("shard2");

    private string BackupUrl => Path.Combine(_folder.Path, "backups");

    public async ValueTask InitializeAsync()
    {
        _first.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        _second.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        await TestShard.StartAllAsync(_first, _second);
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_first.DisposeAsync().AsTask(), _second.DisposeAsync().AsTask());
        _folder.Dispose();
    }

    [Fact]
    public async Task One_command_changes_all_shards_and_reports_those_that_differ()
    {
        var changed = await RunAsync("shard exec ACL SETUSER shop on >password ~* +@all -@admin");
        Assert.Matches(@"^shard1: OK\s+shard2: OK\s+All shards have the same", changed.AssertSuccess().Output);
        await _second.Primary.ExecuteAsync("ACL SETUSER shop off");
        await _second.Primary.ExecuteAsync("CONFIG SET notify-keyspace-events Kg slowlog-max-len 7 timeout 3600");
        await _first.Primary.ExecuteAsync("FUNCTION LOAD \"#!lua name=lib\nredis.register_function('f', type)\"");

        var different = await RunAsync("shard diff");

        Assert.Equal(3, different.ExitCode);
        Assert.Matches(@"The library lib differs: version \w+ on shard1; missing on shard2\.", different.Output);
        Assert.Contains("notify-keyspace-events differs: '' on shard1; 'gK' on shard2.", different.Output);
        Assert.Contains("slowlog-max-len differs: '128' on shard1; '7' on shard2.", different.Output);
        Assert.Contains("timeout differs: '0' on shard1; '3600' on shard2.", different.Output);
        Assert.Contains("The user shop differs", different.Output);
    }

    [Fact]
    public async Task A_snapshot_of_a_data_directory_says_that_it_has_one_shard()
    {
        await _second.Nodes.StopAllAsync();
        var file = Path.Combine(_folder.Path, "shard.snap");

        var result =
            await KvStoreCli.RunAsync("snapshot", "save", file, "--data", _second.Nodes.GetDataDirectory("leader"));

        Assert.Contains("only shard2", result.AssertSuccess().Error);
    }

    [Fact]
    public async Task A_shard_that_is_down_appears_in_the_status_and_stops_a_change()
    {
        await WaitForStatusAsync(exitCode: 0, @"shard2 +127\S+ +8192-16383 +leader +0 +\d+ +-");

        await _second.Primary.DisposeAsync();

        await WaitForStatusAsync(exitCode: 3, @"shard2 +127\S+ +8192-16383 +- +- +- +http(?s:.*)shard1 is healthy");
        (await RunAsync("shard exec CONFIG SET maxmemory 1gb")).AssertError(1, "Nothing was sent, because shard2");
        Assert.EndsWith(" 0", await _first.Primary.ExecuteAsync("CONFIG GET maxmemory"));
    }

    [Fact]
    public async Task One_command_backs_up_all_shards_and_one_restores_them()
    {
        await _first.Primary.ExecuteAsync("SET b first");
        await _second.Primary.ExecuteAsync("SET a second");
        (await RunAsync("backup create")).AssertSuccess();
        (await RunAsync("backup verify")).AssertError(1, "holds the backups of shard1, shard2");
        await using TestShard first = new("shard1"), second = new("shard2");
        var data = Path.Combine(_folder.Path, "restored");

        (await RunAsync($"backup restore --url {BackupUrl} --time 2999-01-01T00:00:00Z --data {data}")).AssertSuccess();

        Directory.Move(Path.Combine(data, "shard1"), first.Nodes.GetDataDirectory("leader"));
        Directory.Move(Path.Combine(data, "shard2"), second.Nodes.GetDataDirectory("leader"));
        await TestShard.StartAllAsync(first, second);
        Assert.Equal("$5 first", await first.Primary.ExecuteAsync("GET b"));
        Assert.Equal("$6 second", await second.Primary.ExecuteAsync("GET a"));
        var tooFew = await KvStoreCli.RunAsync(
            ["backup", "restore", "--url", $"{BackupUrl}/shard1", "--data", data],
            new() { ["SHARDS"] = "shard1=a:1" },
            TestRun.Token);
        tooFew.AssertError(1, "The backups are of the shards shard1, shard2");
        await _second.Nodes.StopAllAsync();
        Directory.Delete(Path.Combine(BackupUrl, "shard2"), recursive: true);
        (await RunAsync($"backup restore --url {BackupUrl} --data {data}")).AssertError(1, "The backups lack shard2");
        Assert.Empty(Directory.GetFileSystemEntries(data));
    }

    [Fact]
    public async Task The_backups_of_shards_are_exported_as_a_file_each()
    {
        await _second.Primary.ExecuteAsync("SET a second");
        (await RunAsync("backup create")).AssertSuccess();

        var result = await RunAsync($"export {Path.Combine(_folder.Path, "dump.rdb")} --url {BackupUrl}");

        Assert.Matches(@"0 keys of shard1 .*dump-shard1\.rdb.*\s.* 1 key of shard2 ", result.AssertSuccess().Output);
    }

    [Fact]
    public async Task Keys_are_imported_into_the_shards_and_out_of_them()
    {
        await using TestShard source = new("source"), copy = new("copy");
        await Task.WhenAll(source.StartAsync(), copy.StartAsync());
        using var writer = await source.Primary.ConnectRedisAsync();
        var pushes = Enumerable.Range(0, 200).Select(i => $"RPUSH k{i} {i}");
        await writer.ExecutePipelineAsync([.. pushes, "SELECT 2", "SET a 2"]);
        await _second.Primary.ExecuteAsync("SET {a}extra v");

        await _first.Primary.ExecuteAsync("ACL SETUSER blind on >pw ~* +@all -cluster");
        var blind = await KvStoreCli.RunAsync("import", $"blind:pw@{_first.RedisAddress}", "--to", copy.RedisAddress);
        blind.AssertError(1, "is part of a cluster, but rejected CLUSTER SLOTS");
        var into = await KvStoreCli.RunAsync(["import", source.RedisAddress, "--to", _first.RedisAddress, "--once"]);
        var outOf = await KvStoreCli.RunAsync(["import", _second.RedisAddress, "--to", copy.RedisAddress, "--once"]);

        Assert.Matches(@"(?s)only in the target.*\{a\}extra.*Keys verified: 201\.", into.AssertSuccess().Output);
        Assert.Matches(
            @"^Skipped:\s+the ACL users blind; .*\s+The target has all .* other data\. Keys verified: 202\.",
            outOf.AssertSuccess().Output);

        await source.Primary.ExecuteAsync("ACL SETUSER shop on >pw ~* +@all");
        (await KvStoreCli.RunAsync("import", source.RedisAddress, "--users", "--to", _first.RedisAddress))
            .AssertSuccess();
        Assert.Equal("+OK", await _first.Primary.ExecuteAsync("AUTH shop pw"));
        Assert.Equal("+OK", await _second.Primary.ExecuteAsync("AUTH shop pw"));
    }

    [Fact]
    public async Task Streamed_writes_go_to_their_shards_and_a_flush_of_one_master_spares_the_keys_of_others()
    {
        var endpoint = new RedisEndpoint(new Uri($"redis://{_first.RedisAddress}"), Certificates: null);
        var target = new ImportTarget(endpoint);
        target.CheckConnection();
        var databases = new DatabaseMap(null, null, target, CancellationToken.None);
        using var forwarder = new WriteForwarder(target, databases, streamDatabase: 0, CancellationToken.None)
        {
            SourceMaster = ClusterMaster.FindAll(endpoint)![1],
        };

        Forward("MSET a 1 b 2 f 3 {a}1 4 {a}2 5", "INCR a", "DEL {a}1 {f}1", "RENAME f {a}2");
        Forward("XGROUP CREATE {a}x g 0 MKSTREAM");
        Forward("MSET {a}3 6 {a}4 7", "SORT f STORE {a}3 BY store ALPHA", "SELECT 1", "COPY f {a}4 DB 0 REPLACE");

        Assert.Equal(7 + 2, forwarder.WriteCount); // RENAME and SORT count again when a shard refuses them.
        Assert.Equal("*1 $1 b", await _first.Primary.ExecuteAsync("KEYS *"));
        Assert.Equal("*2 $1 a $4 {a}x", await _second.Primary.ExecuteAsync("KEYS *"));
        Forward("FLUSHALL");
        Assert.Equal(":1", await _first.Primary.ExecuteAsync("DBSIZE"));
        Assert.Equal(":0", await _second.Primary.ExecuteAsync("DBSIZE"));
        Forward("SELECT 0", "JSON.MSET a $ 1 {b}1 $ 2");
        Assert.Equal("$1 1", await _second.Primary.ExecuteAsync("JSON.GET a"));
        Assert.Equal("$1 2", await _first.Primary.ExecuteAsync("JSON.GET {b}1"));

        void Forward(params string[] commands)
        {
            Array.ForEach(commands, command => forwarder.Add(RespClient.Command(command)));
            forwarder.SendBatch();
        }
    }

    [Fact]
    public async Task A_shard_that_is_down_fails_an_import_at_once_and_does_not_stop_the_backup_of_another()
    {
        await _second.Primary.DisposeAsync();
        await _second.Nodes.StopAllAsync();

        var backup = await RunAsync("backup create");

        Assert.Equal(1, backup.ExitCode);
        Assert.Matches(@"^shard1: Backed up .*\sshard2: Failed\. ", backup.Output);
        var import = await KvStoreCli.RunAsync("import", "localhost:1", "--to", _first.RedisAddress);
        import.AssertError(1, $"sends its clients to {_second.RedisAddress}");
    }

    private Task<CliResult> WaitForStatusAsync(int exitCode, string pattern) => Eventually.WaitForAsync(
        () => RunAsync("status"),
        result => result.ExitCode == exitCode && Regex.IsMatch(result.Output, pattern),
        result => result.Output,
        $"a status with {pattern}");

    [Fact]
    public async Task The_largest_keys_and_the_slow_commands_of_all_shards_are_listed()
    {
        (await RunAsync("shard exec CONFIG SET slowlog-log-slower-than 0")).AssertSuccess();
        await _first.Primary.ExecuteAsync("SET b short");
        await _second.Primary.ExecuteAsync("SET a much-longer");

        Assert.Matches(@"(?s)'a'.*'b'.* 2\s+$", (await RunAsync("bigkeys")).AssertSuccess().Output);
        var slow = (await RunAsync("slowlog --count 100")).AssertSuccess().Output;
        Assert.Matches("shard1/leader .* SET b short", slow);
        Assert.Matches("shard2/leader .* SET a much-longer", slow);
    }

    private Task<CliResult> RunAsync(string arguments) => KvStoreCli.RunAsync(
        [.. arguments.Split(' '), "--node", _first.Nodes.GetUrl("leader")],
        new() { ["CLUSTER_SECRET"] = TestShard.Secret });
}
