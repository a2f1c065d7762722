using System.Text.Json;
using KvStore.Backup;
using KvStore.Tests.Cli;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Backup;

/// <summary>Backups of real node processes, restored with the real tool, on each kind of target.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class PointInTimeRestoreTests(ITestOutputHelper output) : IAsyncLifetime
{
    // "@" stands for a prefix, so that the same data can be in a snapshot and in the logs of two leaders.
    private static readonly string Write = $"""
        SET @text v → +OK
        SET @expiring v EXAT 33000000000 → +OK
        SET @large {new string('x', 3_000_000)}tail → +OK
        SETBIT @bits 4000000 1 → :0
        HSET @hash a 1 b 2 → :2
        JSON.SET @json $ [1,2.5] → +OK
        HEXPIREAT @hash 32000000000 FIELDS 1 a → *1 :1
        RPUSH @list a b c → :3
        SADD @set {string.Join(' ', Enumerable.Range(0, 3_000))} → :3000
        ZADD @scores 1.5 a 2 b → :2
        GEOADD @places 28.86 47.01 chisinau → :1
        PFADD @estimate a b c → :1
        XADD @stream 1-1 a 1 → $3 1-1
        XGROUP CREATE @stream g 0 → +OK
        XREADGROUP GROUP g c STREAMS @stream > → …
        ACL SETUSER @user on >password ~k +get → +OK
        SELECT 3 → +OK
        SET @other three → +OK
        """;

    private const string Check = """
        GET @text → $1 v
        EXPIRETIME @expiring → :33000000000
        GETRANGE @large 2999999 -1 → $5 xtail
        BITPOS @bits 1 → :4000000
        HGETALL @hash → *4 $1 a $1 1 $1 b $1 2
        HEXPIRETIME @hash FIELDS 2 a b → *2 :32000000000 :-1
        JSON.GET @json → $7 [1,2.5]
        LRANGE @list 0 -1 → *3 $1 a $1 b $1 c
        SCARD @set → :3000
        ZRANGE @scores 0 -1 WITHSCORES → *4 $1 a $3 1.5 $1 b $1 2
        GEOSEARCH @places FROMLONLAT 28.8 47 BYRADIUS 10 km → *1 $8 chisinau
        PFCOUNT @estimate → :3
        XPENDING @stream g → *4 :1 $3 1-1 $3 1-1 *1 *2 $1 c $1 1
        FCALL @answer 0 → :42
        SELECT 3 → +OK
        GET @other → $5 three
        AUTH @user password → +OK
        """;

    private const int KeysPerPrefix = 13;

    private readonly TemporaryFolder _folder = new();
    private StorageServer? _server;

    public static TheoryData<string> Targets => ["directory", "rclone", "SeaweedFS"];

    private ProcessCluster Cluster => field ??= new(output) { Size = 3 };

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await Cluster.DisposeAsync();
        await (_server?.DisposeAsync() ?? ValueTask.CompletedTask);
        _folder.Dispose();
    }

    [Theory]
    [MemberData(nameof(Targets))]
    public async Task After_a_mistaken_FLUSHALL_the_second_before_it_has_all_types_TTLs_users_and_functions(string kind)
    {
        await StartAsync(kind);
        await WriteAsync("snapshot_");
        var snapshot = (await RunBackupAsync("create", "--json")).AssertSuccess().Json;
        await WriteAsync("old_leader_");
        await FailOverAsync();
        await WriteAsync("new_leader_");
        await WaitForOneSecondOfClusterTimeAsync();

        await AssertRepliesAsync("""
            FLUSHALL → +OK
            FUNCTION FLUSH → +OK
            ACL DELUSER snapshot_user old_leader_user new_leader_user → :3
            SET after v → +OK
            """);
        await WaitUntilArchivedAsync();
        (await RunBackupAsync("verify")).AssertSuccess();
        var restored = await RestoreSecondBeforeFlushAsync();

        Assert.Equal(snapshot.GetInt64("index"), restored.GetInt64("snapshot_index"));
        Assert.Equal(3 * KeysPerPrefix, restored.GetInt64("key_count"));
        await CheckAsync("snapshot_", "old_leader_", "new_leader_");
        await AssertRepliesAsync("EXISTS after → :0");

        // The restored cluster backs up to the same place, and its followers have the data too.
        await FailOverAsync();
        await WriteAsync("restored_");
        await WaitUntilArchivedAsync();
        await RestoreAsync();
        await CheckAsync("snapshot_", "old_leader_", "new_leader_", "restored_");
    }

    [Theory]
    [InlineData("dead")]
    [InlineData("hanging")]
    public async Task Writes_and_a_failover_succeed_while_the_target_is_down_and_the_archive_has_no_gap(string fault)
    {
        await StartAsync("rclone");
        await WaitUntilArchivedAsync();

        await (fault == "dead" ? _server!.StopAsync() : _server!.PauseAsync());
        await WriteAsync("old_leader_");
        var leader = await FailOverAsync();
        await WriteAsync("new_leader_");
        await leader.WaitForAlarmAsync("backup", isRaised: true);
        await (fault == "dead" ? _server.StartAsync() : _server.ResumeAsync());

        await WaitUntilArchivedAsync();
        await leader.WaitForAlarmAsync("backup", isRaised: false);
        (await RunBackupAsync("verify")).AssertSuccess();
        await RestoreAsync();
        await CheckAsync("old_leader_", "new_leader_");
        Assert.Empty(Cluster.Log.Find(_server.Secret));
    }

    [Theory]
    [InlineData("dead")]
    [InlineData("hanging")]
    public async Task A_point_in_an_outage_of_Azurite_is_restored_with_every_write_before_it(string fault)
    {
        await StartAsync("Azurite");
        await WriteAsync("snapshot_");
        (await RunBackupAsync("create")).AssertSuccess();

        await (fault == "dead" ? _server!.StopAsync() : _server!.PauseAsync());
        await WriteAsync("old_leader_");
        var leader = await FailOverAsync();
        await WriteAsync("new_leader_");
        await WaitForOneSecondOfClusterTimeAsync();
        await AssertRepliesAsync("FLUSHALL → +OK\nSET after v → +OK");
        await leader.WaitForAlarmAsync("backup", isRaised: true);
        Assert.DoesNotContain(_server.Secret, $"{await leader.GetStatusAsync()}", StringComparison.Ordinal);
        await (fault == "dead" ? _server.StartAsync() : _server.ResumeAsync());

        await WaitUntilArchivedAsync();
        await leader.WaitForAlarmAsync("backup", isRaised: false);
        (await RunBackupAsync("verify")).AssertSuccess();
        var restored = await RestoreSecondBeforeFlushAsync();

        Assert.Equal(3 * KeysPerPrefix, restored.GetInt64("key_count"));
        await CheckAsync("snapshot_", "old_leader_", "new_leader_");
        await AssertRepliesAsync("EXISTS after → :0");
        Assert.Empty(Cluster.Log.Find(_server.Secret));
    }

    [Theory]
    [MemberData(nameof(Targets))]
    public async Task Verify_finds_a_flipped_bit_and_a_restore_uses_the_previous_snapshot(string kind)
    {
        await StartAsync(kind);
        using var target = BackupTarget.Create(Cluster.Settings["BACKUP_URL"], Cluster.Settings.GetValueOrDefault);
        await WaitUntilArchivedAsync();
        await WriteAsync("data_");
        await WaitUntilArchivedAsync();
        (await RunBackupAsync("create")).AssertSuccess();

        var part = (await target.ListAsync("", TestRun.Token)).Last(item => item.Name.Contains("/part-")).Name;
        var content = (await target.GetAsync(part, TestRun.Token))!;
        content[content.Length / 2] ^= 1;
        await target.PutAsync(part, content, TestRun.Token);

        var verified = (await RunBackupAsync("verify")).AssertExitCode(3);
        Assert.Contains($"{part} does not match its SHA-256", verified.Output, StringComparison.Ordinal);
        Assert.Single((await RestoreAsync()).GetArray("warnings"));
        await CheckAsync("data_");
    }

    private async Task WriteAsync(string prefix)
    {
        await AssertRepliesAsync(Write.Replace("@", prefix, StringComparison.Ordinal));
        using var client = await ConnectToLeaderAsync();
        var library = $"#!lua name={prefix}\nredis.register_function('{prefix}answer', function() return 42 end)";
        Assert.EndsWith(prefix, await client.ExecuteAsync($"FUNCTION LOAD \"{library}\""), StringComparison.Ordinal);
    }

    private async Task CheckAsync(params string[] prefixes)
    {
        foreach (var prefix in prefixes)
        {
            await AssertRepliesAsync(Check.Replace("@", prefix, StringComparison.Ordinal));
        }
    }

    // TTLs run on cluster time, as the times of log entries do.
    private async Task WaitForOneSecondOfClusterTimeAsync()
    {
        using var client = await ConnectToLeaderAsync();
        var startMs = await GetTtlMsAsync();
        await Eventually.IsTrueAsync("a second to pass", async () => await GetTtlMsAsync() < startMs - 1000);

        async Task<long> GetTtlMsAsync() =>
            long.Parse((await client.ExecuteAsync("PTTL snapshot_expiring"))[1..], CultureInfo.InvariantCulture);
    }

    // Starts the nodes with a target of some kind, whose settings the tool gets too.
    private async Task StartAsync(string kind)
    {
        _server = kind switch
        {
            "rclone" => new RcloneServer(),
            "SeaweedFS" => new SeaweedServer(),
            "Azurite" => new AzuriteServer(),
            _ => null,
        };
        Cluster.Settings["BACKUP_URL"] = _server?.CreateUrl() ?? _folder.Path;
        if (_server is not null)
        {
            await _server.StartAsync();
            _server.Variables.ToList().ForEach(variable => Cluster.Settings[variable.Key] = variable.Value);
        }

        await Cluster.StartAsync();
    }

    private Task<CliResult> RunBackupAsync(params string[] arguments) =>
        PublishedTool.RunAsync(Cluster.ToolVariables, ["backup", .. arguments]);

    private async Task<RedisClient> ConnectToLeaderAsync() =>
        await (await Cluster.WaitForLeaderAsync()).ConnectRedisAsync();

    // Kills the leader, and returns its successor.
    private async Task<ProcessNode> FailOverAsync()
    {
        await (await Cluster.WaitForLeaderAsync()).KillAsync();
        return await Cluster.WaitForLeaderAsync();
    }

    // Follows docs/how-to/backup.md: kills all nodes, discards their data, restores and starts them. The
    // arguments select the point, and the result is the tool's output.
    private async Task<JsonElement> RestoreAsync(params string[] point)
    {
        await Task.WhenAll(Cluster.Nodes.Select(node => node.KillAsync()));
        Cluster.Nodes.ToList().ForEach(node => node.DeleteData());
        var result = await RunBackupAsync(["restore", "--data", Cluster.Leader.DataDirectory, "--json", .. point]);
        result.AssertSuccess();
        await Cluster.StartAsync();
        return result.Json;
    }

    private async Task<JsonElement> RestoreSecondBeforeFlushAsync()
    {
        var flush = (await RunBackupAsync("log", "--flushes", "--json")).Json.GetArray("writes").Single();
        var secondBefore = flush.GetProperty("time").GetDateTimeOffset().AddSeconds(-1).ToOffset(TimeSpan.FromHours(2));
        return await RestoreAsync("--time", $"{secondBefore:O}");
    }

    // Runs a reply table on the leader. The reply … stands for any success.
    private async Task AssertRepliesAsync(string table)
    {
        using var client = await ConnectToLeaderAsync();
        foreach (var (command, expected) in ReplyTable.Parse(table))
        {
            var reply = await client.ExecuteAsync(command);
            var actual = expected == "…" && reply[0] != '-' ? "…" : reply;
            Assert.Equal($"{command} → {expected}", $"{command} → {actual}");
        }
    }

    // Waits until the leader's whole log can be restored.
    private async Task WaitUntilArchivedAsync()
    {
        var status = await (await Cluster.WaitForLeaderAsync()).GetStatusAsync();
        var index = status.GetInt64("last_index");
        var variables = Cluster.Settings.ToDictionary(setting => setting.Key, string? (setting) => setting.Value);
        string[] list = ["backup", "list", "--json", "--cluster", status.GetString("cluster_id")];
        await Eventually.WaitForAsync(
            () => KvStoreCli.RunAsync(list, variables),
            result => result.ExitCode == 0
                && result.Json.GetArray("clusters").Single().GetArray("ranges")
                    .Any(range => range.GetInt64("last_index") >= index),
            result => $"{result}",
            $"index {index} to be archived");
    }
}
