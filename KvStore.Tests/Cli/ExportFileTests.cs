using KvStore.Cli.Export;
using KvStore.Cli.Import;
using KvStore.Rdb;
using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;
using static KvStore.Tests.Cli.ExportSamples;

namespace KvStore.Tests.Cli;

/// <summary>
/// <c>kvstore export FILE</c> and <c>redis-cli --rdb</c>. KvStore.SystemTests loads the files into real servers.
/// </summary>
public sealed class ExportFileTests : IAsyncLifetime
{
    private readonly TemporaryFolder _folder = new();
    private readonly TemporaryFolder _backups = new();
    private TestCluster _cluster = null!;

    private string FilePath => Path.Combine(_folder.Path, "dump.rdb");

    private int Port => _cluster.Leader.RedisPort;

    public async ValueTask InitializeAsync() => _cluster = await TestCluster.StartAsync(
        new() { Size = 2, Settings = { ["BACKUP_URL"] = _backups.Path, ["ALLOW_FLUSH"] = "true" } });

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _folder.Dispose();
        _backups.Dispose();
    }

    [Theory]
    [InlineData("redis-7.0", "REDIS0010", "PING")]
    [InlineData("redis-7.4", "REDIS0012", "HEXPIRE hash 99999 FIELDS 1 z")]
    [InlineData("valkey-9.0", "VALKEY080", "HEXPIRE hash 99999 FIELDS 1 z")]
    [InlineData("redis-8.8", "REDIS0014", "XNACK stream workers FAIL IDS 1 3")]
    public async Task A_file_has_every_type_and_can_be_imported_again(string format, string magic, string write)
    {
        string[] reads = [.. Reads, "HPEXPIRETIME hash FIELDS 2 z a"];
        await RunAsync(Port, [.. Writes, write]);
        var expected = await RunAsync(Port, reads);

        var result = (await ExportAsync("--format", format)).AssertSuccess();

        Assert.StartsWith("Exported 17 keys at index ", result.Output, StringComparison.Ordinal);
        Assert.Contains("17 keys exported", result.Error, StringComparison.Ordinal);
        Assert.Equal(
            magic, Encoding.ASCII.GetString(await File.ReadAllBytesAsync(FilePath, TestRun.Token), 0, magic.Length));
        await RunAsync(Port, "FLUSHALL", "FUNCTION FLUSH");
        (await KvStoreCli.RunAsync("import", FilePath, "--to", _cluster.Leader.RedisAddress)).AssertSuccess();
        Assert.Equal(expected, await RunAsync(Port, reads));
    }

    [Fact]
    public async Task Keys_that_the_format_cannot_hold_are_named_and_no_file_is_left()
    {
        await RunAsync(
            Port,
            "SET fine 1", "HSETEX session EX 9999 FIELDS 1 f v", "SELECT 2", "XADD orders IDMP p 1 * f v",
            $"XADD odd 1 f {new string('x', 16_378)}");

        var result = await ExportAsync();

        result.AssertError(1, "redis-7.0 cannot hold 'session' (its fields have TTLs), 'odd' in database 2 (older");
        result.AssertError(1, "'orders' in database 2 (it has IDs or settings of XADD IDMP)");
        result.AssertError(1, "one of these formats: redis-8.8. No file was written.");
        Assert.Empty(Directory.GetFileSystemEntries(_folder.Path));
    }

    [Fact]
    public async Task Expired_keys_and_fields_are_left_out()
    {
        await RunAsync(Port, "HSET h kept 1 gone 2", "HPEXPIRE h 1 FIELDS 1 gone", "SET k v PX 1");
        await Eventually.IsTrueAsync(
            "the expiry", async () => await RunAsync(Port, "HLEN h", "TTL k") is [":1", ":-2"]);

        (await ExportAsync()).AssertSuccess();

        Assert.Single(Assert.Single(ReadKeys(await File.ReadAllBytesAsync(FilePath, TestRun.Token))).Value!.Elements);
    }

    [Fact]
    public async Task Every_export_under_transfers_has_the_same_total()
    {
        const string Transfer = "EVAL \"redis.call('DECRBY', 'a' .. ARGV[1], 7) "
            + "redis.call('HINCRBY', 'h' .. ARGV[1], 'f', 7)\" 0";
        using var stop = new CancellationTokenSource();
        var transfers = Task.Run(async () =>
        {
            while (!stop.IsCancellationRequested)
            {
                await RunAsync(Port, [.. Enumerable.Range(0, 200).Select(account => $"{Transfer} {account}")]);
            }
        }, TestRun.Token);

        var indexes = new HashSet<long>();
        while (indexes.Count < 5 && !transfers.IsCompleted)
        {
            indexes.Add((await ExportAsync("--json")).AssertSuccess().Json.GetProperty("files")[0].GetInt64("index"));
            var balances = ReadKeys(await File.ReadAllBytesAsync(FilePath, TestRun.Token))
                .Select(key => key.Value!.Elements[0])
                .Select(element => element.Value.IsEmpty ? element.Name : element.Value);
            Assert.Equal(0, balances.Sum(text => long.Parse(text.Span, CultureInfo.InvariantCulture)));
            File.Delete(FilePath);
        }

        await stop.CancelAsync();
        await transfers;
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_backup_is_exported_as_of_an_index()
    {
        (await KvStoreCli.RunAsync("backup", "create", "--node", _cluster.Leader.Url)).AssertSuccess();
        await RunAsync(Port, "SET early 1", "RPUSH list a");
        var index = await _cluster.GetLastIndexAsync();
        await RunAsync(Port, "FLUSHALL", "SET late 1");

        await Eventually.IsTrueAsync(
            "the index to be archived", async () => (await ExportAsync("--index", $"{index}")).ExitCode == 0);

        var names = ReadKeys(await File.ReadAllBytesAsync(FilePath, TestRun.Token)).Select(key => key.Name.ToArray());
        Assert.Equal(["early", "list"], names.Select(Encoding.UTF8.GetString));
        (await ExportAsync("--url", _backups.Path)).AssertError(1, "already exists");
    }

    [Theory]
    [InlineData("", "either a file")]
    [InlineData("a.rdb --to localhost", "either a file")]
    [InlineData("a.rdb --replace", "--replace applies only with --to")]
    [InlineData("--to localhost --time 5m", "--time applies only to a file")]
    [InlineData("a.rdb --format redis-5", "redis-7.0")]
    public async Task Wrong_arguments_are_explained(string arguments, string error) =>
        (await KvStoreCli.RunAsync(["export", .. arguments.Split(' ', StringSplitOptions.RemoveEmptyEntries)]))
            .AssertError(2, error);

    [Theory]
    [InlineData("leader")]
    [InlineData("follower")]
    [InlineData("primary endpoint")]
    [InlineData("reader endpoint")]
    public async Task SYNC_sends_the_oldest_format_that_holds_the_data(string server)
    {
        await using var proxy = await _cluster.StartProxyAsync();
        await RunAsync(Port, "SETRANGE large 9000000 x", "HSETEX session EX 9999 FIELDS 1 f v");
        await _cluster.WaitUntilVisibleEverywhereAsync();
        using var client = Connect(server switch
        {
            "leader" => Port,
            "follower" => _cluster.Followers[0].RedisPort,
            "primary endpoint" => proxy.RedisPort,
            _ => proxy.ReaderPort,
        });

        var keys = await Task.Run(() =>
        {
            client.ExecuteOrThrow("REPLCONF", "capa", "eof");
            client.ExecuteOrThrow("REPLCONF", "rdb-only", "1");
            client.Send(RespClient.Command("SYNC"));
            var mark = Enumerable.Range(0, 1_000).Select(_ => client.Input.ReadLine()).First(line => line != "");
            var keys = new RdbFile(client.Input).ReadKeys().ToList();
            Assert.Equal(mark, $"$EOF:{Encoding.ASCII.GetString(client.Input.Read(40).Span)}");
            Assert.Throws<EndOfStreamException>(() => client.Input.ReadByte());
            return keys;
        });

        Assert.Equal(9_000_001, keys[0].Value!.Elements[0].Name.Length);
        Assert.Equal(12, RdbPayload.GetVersion(keys[1].Payload!.Value.Span));
    }

    [Fact]
    public async Task A_follower_with_linearizable_reads_exports_the_latest_write()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 2, Settings = { ["FOLLOWER_READS"] = "linearizable" } });
        await RunAsync(cluster.Leader.RedisPort, "SET k v");
        using var client = Connect(cluster.Followers[0].RedisPort);

        Assert.Single(await Task.Run(() => new ExportReply(client, "FORMAT redis-7.0").ReadKeys().ToList()));
    }

    [Fact]
    public async Task Changed_keys_are_found_between_runs_of_deleted_ones()
    {
        var names = Enumerable.Range(100, 300).Select(number => $"k{number}").ToList();
        await RunAsync(Port, [.. names.Select(name => $"SET {name} 1")]);
        var index = await _cluster.GetLastIndexAsync();
        var changed = names.Where((_, i) => i % 7 is 0 or 1).ToList();
        var deleted = names.Where((_, i) => i % 7 is 2 or 3 or 5).ToList();
        await RunAsync(Port, [.. changed.Select(name => $"INCR {name}"), .. deleted.Select(name => $"DEL {name}")]);
        var lastIndex = await _cluster.GetLastIndexAsync();
        var state = _cluster.Leader.Services.GetRequiredService<NodeStore>().State;
        await Eventually.IsTrueAsync("the apply", () => Task.FromResult(state.AppliedIndex >= lastIndex));
        using var client = Connect(Port);

        var reply = await Task.Run(() => new ExportReply(client, $"AFTER {index}"));

        Assert.Equal(deleted, reply.Header.DeletedKeys.Select(key => Encoding.UTF8.GetString(key.Key.Span)));
        Assert.Equal(changed, reply.ReadKeys().Select(key => Encoding.UTF8.GetString(key.Name.Span)));
    }

    [Fact]
    public async Task Only_an_administrator_gets_a_file_and_no_replica_is_accepted()
    {
        await RunAsync(Port, "ACL SETUSER shop on >pw ~* +@all -@admin");
        using var client = await RedisClient.ConnectAsync(Port);

        var replies = await client.ExecutePipelineAsync(
            "SYNC", "REPLCONF rdb-only 1", "PING", "SYNC", "AUTH shop pw", "REPLCONF rdb-only 1", "SYNC", "EXPORT");

        Assert.StartsWith("-ERR Redis cannot replicate from this store", replies[0], StringComparison.Ordinal);
        Assert.Equal(replies[0], replies[3]);
        Assert.All(replies[^3..], reply => Assert.StartsWith("-NOPERM", reply, StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_follower_refuses_to_export_its_possibly_stale_changes()
    {
        Assert.StartsWith("-TRYAGAIN", await _cluster.Followers[0].ExecuteAsync("EXPORT AFTER 1"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task Clients_that_stop_reading_hold_two_exports_at_most_until_they_leave()
    {
        await RunAsync(Port, [.. Enumerable.Range(0, 8).Select(key => $"SETRANGE k{key} 60000000 x")]);
        using RespClient first = Connect(Port), second = Connect(Port);
        await Task.Run(() => Array.ConvertAll([first, second], idle => new ExportReply(idle, "FORMAT redis-7.0")));

        (await ExportAsync()).AssertError(1, "already sending two exports");

        first.Dispose();
        await RunAsync(Port, "FLUSHALL");
        await Eventually.IsTrueAsync("an export to be admitted", async () => (await ExportAsync()).ExitCode == 0);
    }

    private static RespClient Connect(int port) => new(new RedisEndpoint(new Uri($"redis://127.0.0.1:{port}"), null));

    private static List<RdbKey> ReadKeys(byte[] file) => [.. new RdbFile(new RdbReader(file)).ReadKeys()];

    private Task<CliResult> ExportAsync(params string[] options) =>
        KvStoreCli.RunAsync(["export", FilePath, "--node", _cluster.Followers[0].Url, .. options]);
}
