using KvStore.Cli.Import;
using KvStore.SystemTests.Comparison;
using KvStore.Tests.Cli;
using KvStore.Tests.Sharding;
using static KvStore.Tests.Cli.ExportSamples;

namespace KvStore.SystemTests.Import;

/// <summary><c>kvstore export</c> and <c>redis-cli --rdb</c> with real Redis and Valkey servers.</summary>
public sealed class ExportTests(RedisCluster redisCluster) : IClassFixture<RedisCluster>, IAsyncLifetime
{
    private const string ExpireField = "HEXPIRE {big}hash 99999 FIELDS 1 7";
    private const string ReadFieldExpiry = "HPEXPIRETIME {big}hash FIELDS 2 7 8";

    private readonly TestCluster _cluster = new() { Size = 1, Settings = { ["ALLOW_FLUSH"] = "true" } };
    private readonly TemporaryFolder _folder = new();

    private string FilePath => Path.Combine(_folder.Path, "dump.rdb");

    private int Port => _cluster.Leader.RedisPort;

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [InlineData("7.0", "redis-7.0", "PING", "PING")]
    [InlineData("8.8", "redis-7.0", "PING", "PING")]
    [InlineData("valkey", "redis-7.0", "PING", "PING")]
    [InlineData("8.8", "redis-7.4", ExpireField, ReadFieldExpiry)]
    [InlineData("valkey", "valkey-9.0", ExpireField, ReadFieldExpiry)]
    [InlineData("8.8", "redis-8.6", "XADD stream IDMP p 1 * f v", "XADD stream IDMP p 1 * f v")]
    [InlineData("8.8", "redis-8.8", "XNACK stream workers FAIL IDS 1 3", "XPENDING stream workers - + 9 ion")]
    public async Task A_file_loads_and_is_equal_key_by_key(string server, string format, string write, string read)
    {
        await RunAsync(Port, [.. Writes, write]);

        (await ExportAsync(FilePath, "--format", format)).AssertSuccess();

        await using var loaded = await LoadAsync(server);
        await AssertEqualAsync(loaded, read);
    }

    [Fact]
    public async Task Redis_cli_saves_a_file_through_the_primary_endpoint()
    {
        await using var proxy = await _cluster.StartProxyAsync();
        await RunAsync(Port, [.. Writes, ExpireField]);

        await SaveAsync("--rdb");
        await using var all = await LoadAsync("8.8");
        await SaveAsync("--functions-rdb");
        await using var functions = await LoadAsync("7.0");

        await AssertEqualAsync(all, ReadFieldExpiry);
        Assert.Equal([":0", ":42"], await RunAsync(functions.Port, "DBSIZE", "FCALL answer 0"));

        async Task SaveAsync(string option)
        {
            string[] arguments = ["-p", $"{proxy.RedisPort}", option, FilePath];
            (await ChildProcess.RunAsync("redis-cli", arguments, Eventually.Deadline)).EnsureSuccess();
        }
    }

    [Theory]
    [InlineData("7.0", "XADD stream IDMP p 1 * f v")]
    [InlineData("8.8", "XNACK stream workers FAIL IDS 1 3")]
    [InlineData("valkey", ExpireField)]
    public async Task A_server_follows_the_cluster(string server, string write)
    {
        await using var target = await RedisServer.StartAsync(GetProgram(server), "--databases", "32");
        await RunAsync(target.Port, "SELECT 20", "SET unrelated 1");
        await RunAsync(Port, "SET flushed 1");
        using var interrupt = new CancellationTokenSource();
        var export = KvStoreCli.RunAsync(
            ["export", "--node", _cluster.Leader.Url, "--to", $"127.0.0.1:{target.Port}"], [], interrupt.Token);
        await WaitForAsync(export, target.Port, ":1", "DBSIZE");

        // The last value is too large for RESTORE.
        await RunAsync(Port, ["FLUSHALL", .. Writes, write, $"XADD {{big}}stream 5000 f {new string('x', 9 << 20)}"]);
        await RunAsync(Port, "XGROUP CREATE {big}stream g 0", "XREADGROUP GROUP g c COUNT 9 STREAMS {big}stream >");
        await RunAsync(Port, "XDEL {big}stream 1 5 2000");
        await RunAsync(Port, server == "8.8" ? "XNACK {big}stream g FAIL IDS 1 7" : "PING");
        await interrupt.CancelAsync();

        (await export).AssertSuccess();
        await AssertEqualAsync(target, "XINFO GROUPS {big}stream");
        Assert.Equal(["+OK", ":1"], await RunAsync(target.Port, "SELECT 20", "DBSIZE"));
    }

    [Fact]
    public async Task Shards_are_copied_into_a_Redis_Cluster_whose_only_database_is_0()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await TestShard.StartAllAsync(first, second);
        await RunAsync(first.Primary.RedisPort, "SET b zero", "SELECT 2", "HSET b f 2", "SET c 2");
        await RunAsync(second.Primary.RedisPort, "SELECT 2", "RPUSH a 2");
        var command = $"export --once --to {redisCluster.Addresses[1]}";

        (await first.RunToolAsync(command, TestRun.Token)).AssertError(1, "cannot take database 2: 3 keys");
        (await first.RunToolAsync($"{command}/0 --database 2", TestRun.Token)).AssertSuccess();
        await RunAsync(first.Primary.RedisPort, "SELECT 2", "DEL c");
        (await first.RunToolAsync($"{command}/0 --database 2 --replace", TestRun.Token)).AssertSuccess();

        Assert.Equal("$1 2", await redisCluster.ExecuteAsync(0, "HGET b f"));
        Assert.Equal(":0", await redisCluster.ExecuteAsync(1, "DBSIZE"));
        Assert.Equal("$1 2", await redisCluster.ExecuteAsync(2, "LINDEX a 0"));
    }

    private static string GetProgram(string server) => server switch
    {
        "7.0" => Prerequisites.OldRedisServer,
        "8.8" => Prerequisites.RedisServer,
        _ => Prerequisites.ValkeyServer,
    };

    private Task<CliResult> ExportAsync(params string[] arguments) =>
        KvStoreCli.RunAsync(["export", "--node", _cluster.Leader.Url, .. arguments]);

    private Task<RedisServer> LoadAsync(string server) =>
        RedisServer.StartAsync(GetProgram(server), "--dir", _folder.Path, "--sanitize-dump-payload", "yes");

    private async Task AssertEqualAsync(RedisServer copy, string read)
    {
        using var source = new RespClient(new RedisEndpoint(new Uri($"redis://127.0.0.1:{Port}"), null));
        var target = new ImportTarget(new RedisEndpoint(new Uri($"redis://127.0.0.1:{copy.Port}"), null));
        using var connection = new TargetConnection(target, CancellationToken.None);
        var names = KeyReader.ScanNames(source).SelectMany(page => page).ToArray();
        Assert.Empty(KeyComparison.FindDifferent(connection, KeyReader.Read(source, names)!));

        // These come last, because Redis's PFCOUNT writes its result into the value.
        string[] reads = [.. Reads, read];
        Assert.Equal(await RunAsync(Port, reads), await RunAsync(copy.Port, reads));
    }
}
