using KvStore.Tests.Redis;

namespace KvStore.Tests.Cli;

/// <summary>The <c>kvstore backup</c> commands, on the backups of a cluster whose data was flushed.</summary>
public sealed class BackupCommandTests(BackupCommandTests.Backups backups)
    : IClassFixture<BackupCommandTests.Backups>, IDisposable
{
    private readonly TemporaryFolder _folder = new();

    private string DataDirectory => Path.Combine(_folder.Path, "data");

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task List_shows_the_snapshots_and_the_range_that_can_be_restored()
    {
        var text = (await RunAsync("list")).AssertSuccess().Output;
        var cluster = (await RunAsync("list", "--json")).AssertSuccess().Json.GetArray("clusters").Single();

        Assert.Matches($@"Can be restored: \S+Z to \S+Z \(index \d+ to {backups.LastIndex}\)", text);
        Assert.Equal(backups.LastIndex, cluster.GetArray("ranges").Single().GetInt64("last_index"));
        Assert.Contains(cluster.GetArray("snapshots"), item => item.GetInt64("index") == backups.SnapshotIndex);
    }

    [Fact]
    public async Task Log_describes_the_writes_newest_first()
    {
        string[] expected =
        [
            "write \"after\"", "FLUSHALL", "FLUSHDB in database 2", "write \"other\"",
            "change users, functions or other metadata", "delete \"a\"", "write \"tab\\x09\"", "write \"orders\"",
            "write \"a\", write \"b\", write \"c\" and 1 more",
        ];

        // The leader deletes the keys of a flushed database in the background, unless FLUSHALL comes first.
        var changes = await GetChangesAsync("--limit", "10");
        Assert.Equal(expected, changes.Where(change => change != "delete \"other\"").Take(expected.Length));
        Assert.Equal(expected[1..3], await GetChangesAsync("--flushes"));
        string[] writesToA = [.. expected[1..3], expected[5], expected[8]];
        Assert.Equal(writesToA, await GetChangesAsync("--key", "a"));
        Assert.Equal(changes.Take(1), await GetChangesAsync("--since", "1d", "--limit", "1"));
        Assert.Empty(await GetChangesAsync("--until", "1d"));
        Assert.Empty(await GetChangesAsync("--since", "2999-01-01T00:00Z"));
    }

    [Fact]
    public async Task The_index_before_a_flush_restores_its_data()
    {
        var flush = (await RunAsync("log", "--flushes", "--json")).AssertSuccess().Json.GetArray("writes")[0];

        var result = await RunAsync("restore", "--index", $"{flush.GetInt64("index") - 1}", "--data", DataDirectory);

        Assert.StartsWith("Restored 5 keys", result.AssertSuccess().Output, StringComparison.Ordinal);
        Assert.Matches(@"(\S+ \w+) of \1 restored in", result.Error);
    }

    [Fact]
    public async Task Without_a_point_the_latest_write_is_restored()
    {
        var restored = (await RunAsync("restore", "--data", DataDirectory, "--json")).AssertSuccess().Json;

        Assert.Equal(backups.LastIndex, restored.GetInt64("index"));
        Assert.Equal(1, restored.GetInt64("key_count"));
        (await RunAsync("restore", "--data", DataDirectory)).AssertError(1, "is not empty");
    }

    [Theory]
    [InlineData("--time", "2001-01-01T00:00:00Z")]
    [InlineData("--time", "2999-01-01T00:00:00Z")]
    [InlineData("--index", "999999999999")]
    public async Task A_point_outside_the_backups_fails_with_the_ranges_and_creates_nothing(string option, string value)
    {
        (await RunAsync("restore", option, value, "--data", DataDirectory)).AssertError(1, "can be restored");

        Assert.False(Directory.Exists(DataDirectory));
    }

    [Fact]
    public async Task Verify_names_a_damaged_object_and_log_warns_of_it()
    {
        (await RunAsync("verify")).AssertSuccess();
        var copy = Path.Combine(_folder.Path, "copy");
        foreach (var file in Directory.GetFiles(backups.Url, "*", SearchOption.AllDirectories))
        {
            var path = Path.Combine(copy, Path.GetRelativePath(backups.Url, file));
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.Copy(file, path);
        }

        var segment = Directory.GetFiles(copy, $"{backups.LastIndex:D16}-*", SearchOption.AllDirectories).Single();
        await File.AppendAllTextAsync(segment, "!", TestRun.Token);

        var verified = (await RunAsync("verify", "--url", copy)).AssertExitCode(3);
        var damage = $"{Path.GetFileName(segment)} does not match its SHA-256";
        Assert.Contains(damage, verified.Output, StringComparison.Ordinal);
        Assert.Contains(damage, (await RunAsync("log", "--url", copy)).AssertSuccess().Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_missing_empty_or_invalid_location_is_explained()
    {
        (await KvStoreCli.RunAsync("backup", "list", "--node", "127.0.0.1:1"))
            .AssertError(2, "Pass --url or set BACKUP_URL");
        (await RunAsync("list", "--url", "gs://bucket")).AssertError(2, "--url must be a directory");
        (await RunAsync("verify", "--url", DataDirectory)).AssertError(1, "holds no backups");
        (await RunAsync("list", "--cluster", "unknown")).AssertError(1, "no backups of cluster unknown");
    }

    [Fact]
    public async Task Log_takes_a_pattern_for_the_key_and_times_as_people_type_them()
    {
        string[] expected = ["FLUSHALL", "FLUSHDB in database 2", "write \"orders\""];

        Assert.Equal(expected, await GetChangesAsync("--key", "ord*"));
        Assert.Equal(expected, await GetChangesAsync("--key", "orders", "--since", "1h30m"));
        Assert.Equal(expected, await GetChangesAsync("--match", "o?ders", "--since", "2020-03-01 09:30:00 +0200"));
        (await RunAsync("log", "--since", "1h", "--until", "2h")).AssertError(2, "--since is later than --until");
    }

    private Task<CliResult> RunAsync(params string[] arguments) =>
        KvStoreCli.RunAsync(["backup", .. arguments], new() { ["BACKUP_URL"] = backups.Url });

    private async Task<string[]> GetChangesAsync(params string[] arguments)
    {
        var writes = (await RunAsync(["log", "--json", .. arguments])).AssertSuccess().Json.GetArray("writes");
        return [.. writes.Select(write => write.GetString("change"))];
    }

    /// <summary>The backups that a cluster left behind.</summary>
    public sealed class Backups : IAsyncLifetime
    {
        private const string Writes = """
            MSET a 1 b 2 c 3 d 4 → +OK
            RPUSH orders 1 2 → :2
            SET "tab\t" v → +OK
            DEL a → :1
            ACL SETUSER reader → +OK
            SELECT 2 → +OK
            SET other v → +OK
            FLUSHDB → +OK
            FLUSHALL → +OK
            SET after v → +OK
            """;

        private readonly TemporaryFolder _folder = new();

        public string Url => _folder.Path;

        public long SnapshotIndex { get; private set; }

        public long LastIndex { get; private set; }

        public async ValueTask InitializeAsync()
        {
            await using var cluster = await TestCluster.StartAsync(
                new TestCluster { Size = 2, Settings = { ["BACKUP_URL"] = Url, ["ALLOW_FLUSH"] = "true" } });
            var created = await KvStoreCli.RunAsync("backup", "create", "--node", cluster.Followers[0].Url, "--json");
            SnapshotIndex = created.AssertSuccess().Json.GetInt64("index");

            using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
            foreach (var (command, reply) in ReplyTable.Parse(Writes.Replace(@"\t", "\t", StringComparison.Ordinal)))
            {
                Assert.Equal(reply, await client.ExecuteAsync(command));
            }

            LastIndex = await cluster.GetLastIndexAsync();
            await Eventually.WaitForAsync(
                () => KvStoreCli.RunAsync("backup", "list", "--url", Url),
                result => result.Output.Contains($" to {LastIndex})", StringComparison.Ordinal),
                result => $"{result}",
                "the last write to be archived");
        }

        public ValueTask DisposeAsync()
        {
            _folder.Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
