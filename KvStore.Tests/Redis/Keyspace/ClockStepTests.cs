using System.Globalization;
using System.Text.RegularExpressions;
using KvStore.Rdb;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>What clients and operators see after the wall clock has made a step, as after a laptop's sleep.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed partial class ClockStepTests : IAsyncLifetime
{
    private const long ToleranceMs = 10 * 60_000; // Far less than a step, and far more than a test takes.

    private readonly SteppingClock _clock = new();
    private readonly TemporaryFolder _folder = new();
    private TestCluster _cluster = null!;

    public static TheoryData<int> Hours => [8, -2];

    private long NowMs => _clock.GetUtcNow().ToUnixTimeMilliseconds();

    private string BackupUrl => Path.Combine(_folder.Path, "backups");

    public async ValueTask InitializeAsync() => _cluster = await TestCluster.StartAsync(new()
    {
        Size = 1,
        Settings = { ["BACKUP_URL"] = BackupUrl },
        ConfigureLeaderServices = services => services.AddSingleton<TimeProvider>(_clock),
    });

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [MemberData(nameof(Hours))]
    public async Task A_TTL_is_unchanged_by_a_step_and_by_the_next_restart(int hours)
    {
        await RunAsync("SET k v EX 1200");
        await StepAsync(hours);
        Assert.InRange(await ReadNumberAsync("TTL k"), 600, 1_201);

        await _cluster.StopAllAsync();
        await _cluster.InitializeAsync();

        Assert.InRange(await ReadNumberAsync("TTL k"), 600, 1_201);
        AssertIsNear(NowMs, 1_000 * await ReadNumberAsync("LASTSAVE"));
    }

    [Theory]
    [MemberData(nameof(Hours))]
    public async Task Absolute_times_are_those_of_the_wall_clock(int hours)
    {
        await StepAsync(hours);
        var atMs = NowMs + 1_200_000;

        await RunAsync($"SET k v PXAT {atMs}", "HSET h f v", $"HPEXPIREAT h {atMs} FIELDS 1 f", "SET past v");
        await RunAsync($"PEXPIREAT past {NowMs - ToleranceMs}", "XGROUP CREATE s g 0 MKSTREAM");
        var id = await RunAsync("XADD s * f v");
        await RunAsync("XREADGROUP GROUP g ada STREAMS s >");

        Assert.InRange(await ReadNumberAsync("TTL k"), 600, 1_260);
        Assert.InRange(await ReadNumberAsync("HTTL h FIELDS 1 f"), 600, 1_260);
        Assert.Equal($":{atMs}", await RunAsync("PEXPIRETIME k"));
        Assert.Equal($"*1 :{atMs}", await RunAsync("HPEXPIRETIME h FIELDS 1 f"));
        Assert.Equal(":0", await RunAsync("EXISTS past"));
        var expiresAt = (await _cluster.Leader.GetJsonAsync("/keys/k")).GetProperty("expires_at").GetDateTimeOffset();
        Assert.Equal(atMs, expiresAt.ToUnixTimeMilliseconds());
        AssertIsNear(NowMs, 1_000 * Parse((await RunAsync("TIME")).Split(' ')[2]));
        AssertAllAreNow(id);
        AssertAllAreNow(await RunAsync("XINFO STREAM s FULL"));

        await RunAsync($"XCLAIM s g bob 0 {id.Split(' ')[1]} TIME {NowMs - (2 * ToleranceMs)}");
        var idleMs = Parse((await RunAsync("XPENDING s g - + 1")).Split(' ')[^2][1..]);
        AssertIsNear(2 * ToleranceMs, idleMs);
    }

    [Theory]
    [MemberData(nameof(Hours))]
    public async Task An_export_has_the_times_of_the_wall_clock_and_an_import_keeps_them(int hours)
    {
        await StepAsync(hours);
        var atMs = NowMs + (5 * 3_600_000);
        var file = Path.Combine(_folder.Path, "dump.rdb");
        await RunAsync($"SET k v PXAT {atMs}", $"HSETEX h PXAT {atMs} FIELDS 1 f v", "XGROUP CREATE s g 0 MKSTREAM");
        var id = await RunAsync("XADD s IDMP producer 1 * f v");
        await RunAsync("XREADGROUP GROUP g ada STREAMS s >");
        var node = _cluster.Leader;

        (await KvStoreCli.RunAsync("export", file, "--node", node.Url, "--format", "redis-8.8")).AssertSuccess();
        await RunAsync("DEL k h s");
        (await KvStoreCli.RunAsync("import", file, "--to", node.RedisAddress)).AssertSuccess();

        var input = new RdbReader(await File.ReadAllBytesAsync(file, TestRun.Token));
        var keys = new RdbFile(input).ReadKeys().ToDictionary(key => Encoding.ASCII.GetString(key.Name.Span));
        Assert.Equal(atMs, keys["k"].ExpiresAtMs);
        Assert.Equal(atMs, keys["h"].Value!.Elements.Single().ExpiresAtMs);
        AssertIsNear(NowMs, keys["s"].Value!.Stream!.Groups.Single().PendingEntries.Values.Single().DeliveryTimeMs);
        Assert.Equal($":{atMs}", await RunAsync("PEXPIRETIME k"));
        Assert.Equal($"*1 :{atMs}", await RunAsync("HPEXPIRETIME h FIELDS 1 f"));
        AssertAllAreNow(await RunAsync("XINFO STREAM s FULL"));
        Assert.Equal(id, await RunAsync("XADD s IDMP producer 1 * f v"));
    }

    [Theory]
    [MemberData(nameof(Hours))]
    public async Task An_export_from_the_backups_has_the_keys_that_are_alive(int hours)
    {
        // The tool has the real time, so the node must start with a wrong clock and then step to that time.
        await _cluster.StopAllAsync();
        Directory.Delete(_cluster.GetDataDirectory("leader"), recursive: true);
        _clock.Offset = TimeSpan.FromHours(-hours);
        await _cluster.InitializeAsync();
        await StepAsync(hours);
        var atMs = NowMs + 3_600_000;
        var file = Path.Combine(_folder.Path, "dump.rdb");
        await RunAsync($"SET alive v PXAT {atMs}");
        var id = (await RunToolAsync("create", "--node", _cluster.Leader.Url, "--json")).Json.GetProperty("cluster_id");

        (await KvStoreCli.RunAsync("export", file, "--url", BackupUrl, "--cluster", $"{id}")).AssertSuccess();

        var input = new RdbReader(await File.ReadAllBytesAsync(file, TestRun.Token));
        Assert.Equal(atMs, Assert.Single(new RdbFile(input).ReadKeys()).ExpiresAtMs);
    }

    [Theory]
    [MemberData(nameof(Hours))]
    public async Task A_restore_finds_a_time_of_the_wall_clock_and_keeps_the_TTLs(int hours)
    {
        await RunToolAsync("create", "--node", _cluster.Leader.Url);
        await StepAsync(hours);
        await RunAsync("SET kept v EX 1200");
        var keptAtMs = await WaitForNextMillisecondAsync();
        await RunAsync("SET later v");
        var created = (await RunToolAsync("create", "--node", _cluster.Leader.Url, "--json")).Json;
        var writes = await Eventually.WaitForAsync(
            async () => (await RunToolAsync("log", "--url", BackupUrl, "--key", "later", "--json")).Json,
            log => log.GetArray("writes").Count > 0,
            log => $"{log}",
            "the last write to be archived");
        await _cluster.StopAllAsync();
        var directory = _cluster.GetDataDirectory("leader");
        Directory.Delete(directory, recursive: true);

        var time = $"{DateTimeOffset.FromUnixTimeMilliseconds(keptAtMs):O}";
        await RunToolAsync("restore", "--url", BackupUrl, "--time", time, "--data", directory);
        await _cluster.InitializeAsync();

        Assert.InRange(await ReadNumberAsync("TTL kept"), 600, 1_201);
        Assert.Equal(":0", await RunAsync("EXISTS later"));
        Assert.All(
            [created, writes.GetArray("writes")[0]],
            item => AssertIsNear(NowMs, item.GetProperty("time").GetDateTimeOffset().ToUnixTimeMilliseconds()));
    }

    [GeneratedRegex(@"\d{13}")]
    private static partial Regex UnixMilliseconds();

    private static long Parse(string number) => long.Parse(number, CultureInfo.InvariantCulture);

    private static void AssertIsNear(long expectedMs, long actualMs) =>
        Assert.InRange(actualMs, expectedMs - ToleranceMs, expectedMs + ToleranceMs);

    private static async Task<CliResult> RunToolAsync(params string[] arguments) =>
        (await KvStoreCli.RunAsync(["backup", .. arguments])).AssertSuccess();

    private void AssertAllAreNow(string reply)
    {
        var times = UnixMilliseconds().Matches(reply);
        Assert.NotEmpty(times);
        Assert.All(times, time => AssertIsNear(NowMs, Parse(time.Value)));
    }

    private Task StepAsync(int hours) => _clock.StepAsync(TimeSpan.FromHours(hours), _cluster.Leader);

    // Returns the node's present time, once that is in the past.
    private async Task<long> WaitForNextMillisecondAsync()
    {
        var timeMs = await ReadTimeAsync();
        await Eventually.IsTrueAsync("a later time", async () => await ReadTimeAsync() > timeMs);
        return timeMs;

        async Task<long> ReadTimeAsync()
        {
            var parts = (await RunAsync("TIME")).Split(' ');
            return (1_000 * Parse(parts[2])) + (Parse(parts[4]) / 1_000);
        }
    }

    private async Task<long> ReadNumberAsync(string command) => Parse((await RunAsync(command)).Split(':')[^1]);

    // Returns the last reply.
    private async Task<string> RunAsync(params string[] commands)
    {
        var reply = "";
        foreach (var command in commands)
        {
            reply = await _cluster.Leader.ExecuteAsync(command);
            Assert.False(reply.StartsWith('-'), $"{command} → {reply}");
        }

        return reply;
    }
}
