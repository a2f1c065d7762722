using KvStore.Cli.Import;
using KvStore.Node.Replication;
using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;
using static KvStore.Tests.Cli.ExportSamples;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore export --to</c>, into another cluster. KvStore.SystemTests covers real servers.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ExportToServerTests : IAsyncLifetime
{
    private readonly TestCluster _source = new() { Size = 3, Settings = { ["ALLOW_FLUSH"] = "true" } };
    private readonly TestCluster _target = new() { Size = 1 };
    private readonly CancellationTokenSource _interrupt = new();

    private int Source => _source.GetRedisPort("leader");

    private int Target => _target.GetRedisPort("leader");

    public async ValueTask InitializeAsync() =>
        await Task.WhenAll(_source.InitializeAsync().AsTask(), _target.InitializeAsync().AsTask());

    public async ValueTask DisposeAsync()
    {
        await _interrupt.CancelAsync();
        await Task.WhenAll(_source.DisposeAsync().AsTask(), _target.DisposeAsync().AsTask());
        _interrupt.Dispose();
    }

    [Fact]
    public async Task Writes_deletions_TTLs_flushes_swaps_and_functions_are_followed()
    {
        await RunAsync(Source, "MSET deleted 1 renamed 2", "SET persisted 3 EX 9999", "SELECT 1", "SET old 1");
        var export = ExportAsync();
        await WaitForAsync(export, Target, "$1 1", "SELECT 1", "GET old");

        await RunAsync(Source, [.. Writes, "DEL deleted", "RENAME renamed new", "PERSIST persisted"]);
        await WaitForAsync(export, Target, ":-1", "TTL persisted");
        await WaitForAsync(export, Target, ":0", "EXISTS deleted renamed");
        await WaitForAsync(export, Target, ":42", "FCALL answer 0");
        Assert.Equal(await RunAsync(Source, Reads), await RunAsync(Target, Reads));

        await RunAsync(Source, "SWAPDB 1 2", "SELECT 3", "FLUSHDB", "FUNCTION DELETE shop");
        await WaitForAsync(export, Target, "*0", "FUNCTION LIST");
        Assert.Equal(
            ["+OK", ":0", "+OK", "$1 1", "+OK", ":0"],
            await RunAsync(Target, "SELECT 1", "DBSIZE", "SELECT 2", "GET old", "SELECT 3", "DBSIZE"));

        await RunAsync(Source, "FLUSHALL", $"SET large {new string('x', 3 << 20)}");
        await WaitForAsync(export, Target, "*1 $5 large", "KEYS *");
        await _interrupt.CancelAsync();
        Assert.Equal("The target has all of the source's data. Keys verified: 1.\n", (await export).Output);
    }

    [Fact]
    public async Task An_export_continues_with_the_next_leader()
    {
        await RunAsync(Source, "MSET kept 1 deleted 1");
        var export = ExportAsync();
        await WaitForAsync(export, Target, ":2", "DBSIZE");

        await _source.StopNodeAsync("leader");
        var next = await _source.WaitForStableLeaderAsync();
        await RunAsync(next.RedisPort, "DEL deleted", "SET added 1");

        await WaitForAsync(export, Target, "*3 $1 1 $-1 $1 1", "MGET kept deleted added");
        await _interrupt.CancelAsync();
        (await export).AssertSuccess();
    }

    [Fact]
    public async Task A_target_with_keys_is_refused_unless_it_is_to_be_replaced()
    {
        await RunAsync(Source, "MSET kept 1 deleted 1");
        (await ExportAsync("--once")).AssertSuccess();
        await RunAsync(Source, "DEL deleted", "SET kept 2");

        (await ExportAsync("--once")).AssertError(1, "is not empty (keys: 2). Pass --replace");
        (await ExportAsync("--once", "--replace")).AssertSuccess();

        Assert.Equal(["*2 $1 2 $-1"], await RunAsync(Target, "MGET kept deleted"));
        (await ExportToAsync(_source.Followers[1].RedisAddress, "--replace")).AssertError(1, "is the cluster that is");
    }

    [Fact]
    public async Task One_database_is_copied_into_another_and_the_rest_of_the_target_is_left_alone()
    {
        await RunAsync(Source, "SET zero 0", "SELECT 3", "SET three 3");
        await RunAsync(Target, "SET own 1");

        var refused = await ExportToAsync($"127.0.0.1:{Target}/5");
        var result = await ExportToAsync($"127.0.0.1:{Target}/5", "--database", "3", "--once");

        refused.AssertError(1, "Nothing was copied, because the target cannot take database 3");
        Assert.Matches(@"^Skipped:\s+database 0: 1 key", result.AssertSuccess().Output);
        Assert.Equal(["*1 $3 own", "+OK", "*1 $5 three"], await RunAsync(Target, "KEYS *", "SELECT 5", "KEYS *"));
    }

    [Theory]
    [InlineData("export", "SET late 1")]
    [InlineData("export", "DEL first")]
    [InlineData("import", "SET late 1")] // It has claimed all data, although its scan had passed the key.
    public async Task A_write_during_the_verification_makes_the_copy_incomplete(string tool, string write)
    {
        await RunAsync(Source, "SET first 1");
        using var writer = new RespClient(GetEndpoint(Source));
        await using var target = new InterceptingTarget(GetEndpoint(Target), (command, _) =>
        {
            if (command[0] == "DUMP")
            {
                writer.ExecuteOrThrow(write.Split(' '));
            }
        });

        var result = tool == "export"
            ? await ExportToAsync($"{target.Endpoint}", "--once")
            : await KvStoreCli.RunAsync("import", $"127.0.0.1:{Source}", "--to", $"{target.Endpoint}", "--once");

        Assert.Matches("received during the verification.*stop all writers", result.AssertExitCode(3).Output);
    }

    [Fact]
    public async Task An_import_from_KvStore_takes_no_housekeeping_for_a_write()
    {
        await RunAsync(Source, "SET first 1", "SET brief 1 PX 200");
        using var source = new RespClient(GetEndpoint(Source));
        var before = KeyReader.ReadChangeMark(source);

        var state = _source.Leader.Services.GetRequiredService<NodeStore>().State;
        await Eventually.IsTrueAsync("the sweep", () => Task.FromResult(state.CountKeys() == 1));
        Assert.Equal(before, KeyReader.ReadChangeMark(source));

        await RunAsync(Source, "SET first 2");
        Assert.NotEqual(before, KeyReader.ReadChangeMark(source));
    }

    [Fact]
    public async Task A_rename_during_the_search_for_extra_keys_makes_the_export_incomplete()
    {
        await RunAsync(Source, "SET first 1");
        using var writer = new RespClient(GetEndpoint(Source));
        var isVerified = false;
        await using var target = new InterceptingTarget(GetEndpoint(Target), (command, _) =>
        {
            isVerified |= command[0] == "DUMP";
            if (isVerified && command is ["INFO", "keyspace"])
            {
                writer.Execute("RENAME", "first", "second");
            }
        });

        var result = await ExportToAsync($"{target.Endpoint}", "--once");

        Assert.Contains("during the verification", result.AssertExitCode(3).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_target_that_evicts_what_has_been_verified_is_incomplete()
    {
        await RunAsync(Source, [.. Enumerable.Range(0, 40).Select(key => $"SETRANGE k{key} 100000 x")]);
        await RunAsync(Target, "CONFIG SET maxmemory 2mb maxmemory-policy allkeys-random");

        var result = await ExportAsync("--once");

        Assert.Contains("in which it evicted keys", result.AssertExitCode(3).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_rejection_is_reported_at_once_and_an_empty_cluster_replaces_nothing()
    {
        await RunAsync(Target, "ACL SETUSER weak on >pw ~* +@all -restore", "SET own 1");
        var address = $"weak:pw@127.0.0.1:{Target}";

        (await ExportToAsync(address, "--replace")).AssertError(1, "has no keys to copy");
        await RunAsync(Source, "SET k v");
        var result = (await ExportToAsync(address, "--replace", "--once")).AssertExitCode(3);

        Assert.Contains("Warning: The target has rejected 'k': NOPERM", result.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_library_replaces_one_of_another_name_that_has_the_same_function()
    {
        await RunAsync(Target, Load("old"));
        await RunAsync(Source, Load("new"));

        (await ExportAsync("--once", "--replace")).AssertSuccess();

        Assert.Equal(["$3 new"], await RunAsync(Target, "FCALL f 0"));
    }

    [Fact]
    public async Task The_deletion_of_a_library_is_tried_again_if_the_target_has_refused_it()
    {
        await RunAsync(Target, "ACL SETUSER weak on >pw ~* +@all -function|delete", Load("old"));
        await RunAsync(Source, "SET first 1");
        var export = ExportToAsync($"weak:pw@127.0.0.1:{Target}", "--replace");
        await WaitForAsync(export, Target, "$1 1", "GET first");
        await RunAsync(Source, "SET second 2"); // The copy of functions has ended before this one arrives.
        await WaitForAsync(export, Target, "$1 2", "GET second");

        await RunAsync(Target, "ACL SETUSER weak +@all");
        await _interrupt.CancelAsync();

        (await export).AssertExitCode(0);
        Assert.Equal(["*0"], await RunAsync(Target, "FUNCTION LIST"));
    }

    [Fact]
    public async Task A_library_that_the_target_never_deletes_is_reported()
    {
        await RunAsync(Target, "ACL SETUSER weak on >pw ~* +@all -function|delete", Load("old"));

        var export = await ExportToAsync($"weak:pw@127.0.0.1:{Target}", "--once", "--replace");

        Assert.Contains("the deletion of a function library", export.AssertExitCode(3).Output);
    }

    [Fact]
    public void A_combined_report_repeats_what_concerns_each_master_but_not_the_whole_target()
    {
        var report = new CopyReport(0, 0, [new(Database: 1, "5 keys"), new(Database: null, "a library")], [], []);

        var missing = CopyReport.Combine([report, report]).Missing;

        Assert.Equal(["5 keys", "a library", "5 keys"], missing.Select(item => item.Reason));
    }

    [Fact]
    public async Task Without_the_log_the_rows_tell_what_has_changed()
    {
        await RunAsync(Source, "MSET unchanged 1 changed 1", "SELECT 1", "SET swapped 1");
        var index = await _source.GetLastIndexAsync();
        await RunAsync(Source, "APPEND changed x", "SWAPDB 1 2");
        var services = _source.Leader.Services;
        using var view = await services.GetRequiredService<ReplicationLoop>()
            .QueryAsync(replica => replica.Views.OpenCommittedView());

        var changes = ChangedKeys.Find(view, index, reader: null, services.GetRequiredService<NodeStore>().Log);

        var rows = changes.UnlistedDatabases.SelectMany(changes.Rows);
        Assert.Equal(["changed", "swapped"], rows.Select(row => Encoding.UTF8.GetString(row.Key.Span)));
        Assert.Equal(DatabaseCatalog.DatabaseCount, changes.UnlistedDatabases.Count());
    }

    private static string Load(string name) =>
        $"FUNCTION LOAD \"#!lua name={name}\nredis.register_function('f', function() return '{name}' end)\"";

    private static RedisEndpoint GetEndpoint(int port) => new(new Uri($"redis://127.0.0.1:{port}"), null);

    private Task<CliResult> ExportAsync(params string[] options) => ExportToAsync($"127.0.0.1:{Target}", options);

    private Task<CliResult> ExportToAsync(string address, params string[] options) => KvStoreCli.RunAsync(
        ["export", "--node", _source.GetUrl("leader"), "--to", address, .. options], [], _interrupt.Token);
}
