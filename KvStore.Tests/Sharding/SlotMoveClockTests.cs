using System.Globalization;
using KvStore.Node.Sharding;
using KvStore.Storage;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class SlotMoveClockTests : SlotMoveTestBase
{
    private const long HourMs = 3_600_000;

    private readonly SteppingClock _sourceClock = new();
    private readonly SteppingClock _targetClock = new();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task TTLs_and_idle_times_survive_a_move_between_different_cluster_times(bool isSourceAhead)
    {
        await StartAheadAsync(isSourceAhead ? Source : Target);
        var added = await RunAsync(
            Source,
            "XADD {a}stream IDMP producer first * f v",
            "XADD {a}stream 9999999999999-0 f v",
            "XGROUP CREATE {a}stream group 0",
            "XREADGROUP GROUP group ada CLAIM 1800000 STREAMS {a}stream >",
            $"SET a v PX {HourMs}",
            "SET {a}forever v",
            "HSET {a}hash f 1 g 2 h 3",
            $"HPEXPIRE {{a}}hash {HourMs} FIELDS 2 f g");
        var adding = await AddUntilAsync(response => response.Index > 0);
        await RunAsync(
            Source,
            "XACK {a}stream group 9999999999999-0",
            "HPERSIST {a}hash FIELDS 1 g",
            "HPEXPIRE {a}hash 1 FIELDS 1 h",
            "SET {a}gone v PX 1");

        await ResumeAsync(adding);

        Assert.InRange(await ReadLastNumberAsync("PTTL a"), HourMs / 2, HourMs);
        Assert.InRange(await ReadLastNumberAsync("HPTTL {a}hash FIELDS 1 f"), HourMs / 2, HourMs);
        Assert.InRange(await ReadLastNumberAsync("XINFO CONSUMERS {a}stream group"), 1, HourMs / 2);
        Assert.Equal([":-1", ":0", ":2"], await RunAsync(Target, "PTTL {a}forever", "EXISTS {a}gone", "HLEN {a}hash"));
        Assert.Equal([added[0]], await RunAsync(Target, "XADD {a}stream IDMP producer first * f v"));
        Assert.Equal(["*0"], await RunAsync(Target, "XPENDING {a}stream group IDLE 1800000 - + 9"));
        var claims = await RunAsync(
            Target,
            "XREADGROUP GROUP group bob CLAIM 1800000 STREAMS {a}stream >",
            "XREADGROUP GROUP group bob CLAIM 1 STREAMS {a}stream >");
        Assert.DoesNotContain(added[0], claims[0]);
        Assert.Contains(added[0], claims[1]);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_source_that_starts_ahead_before_the_handover_revives_no_key(bool isTargetLevel)
    {
        await RunAsync(Source, $"SET a v PX {3 * HourMs}", $"SET {{a}}gone v PX {HourMs}");
        var adding = await AddUntilAsync(response => response.Index > 0 && (response.SnapshotId == 0) == isTargetLevel);

        await StartAheadAsync(Source);
        await ResumeAsync(adding);

        Assert.InRange(await ReadLastNumberAsync("PTTL a"), HourMs / 2, HourMs);
        Assert.Equal([":0"], await RunAsync(Target, "EXISTS {a}gone"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_cluster_time_slews_only_after_the_move(bool isSourceAhead)
    {
        var shard = isSourceAhead ? Source : Target;
        await StartAheadAsync(shard);
        var adding = await AddUntilAsync(response => response.Index > 0);
        var clock = shard.Nodes.Leader.Services.GetRequiredService<MoveContext>().Replica.Clock;
        var offset = clock.Offset;
        GetClock(shard).Offset -= TimeSpan.FromMilliseconds(300);
        var untilMs = clock.NowMs + 1_000;

        await Eventually.IsTrueAsync("several heartbeats", () => Task.FromResult(clock.NowMs > untilMs));

        Assert.Equal(offset, clock.Offset);
        await ResumeAsync(adding);
        await Eventually.IsTrueAsync("a correction", () => Task.FromResult(clock.Offset < offset));
    }

    [Fact]
    public async Task A_restore_refuses_a_time_at_which_no_shard_has_the_moved_keys_and_accepts_others()
    {
        using var backups = new TemporaryFolder();
        var url = Path.Combine(backups.Path, "backups");
        Source.Nodes.Settings["BACKUP_URL"] = url;
        Target.Nodes.Settings["BACKUP_URL"] = url;
        await Task.WhenAll(Source.RestartAsync(Source), Target.RestartAsync(Source, Target));
        await RunAsync(Source, "SET a 1");
        await JoinAsync();
        var beforeMove = await BackUpAsync();
        await RestartAheadAsync(Target);

        (await AddAsync()).AssertSuccess();

        var afterMove = await BackUpAsync();
        await Task.WhenAll(Source.Nodes.StopAllAsync(), Target.Nodes.StopAllAsync());
        Assert.Contains("Choose an earlier or a later time", (await RestoreAsync(afterMove)).Error);
        Assert.Matches("Restored 1 key .*shard1", (await RestoreAsync(beforeMove)).Output);
        Assert.Matches("Restored 1 key .*shard2", (await RestoreAsync(afterMove.AddHours(3))).Output);

        async Task<DateTime> BackUpAsync()
        {
            (await Source.RunToolAsync("backup create")).AssertSuccess();
            (await Target.RunToolAsync("backup create")).AssertSuccess();
            return DateTime.UtcNow;
        }

        Task<CliResult> RestoreAsync(DateTime time) => KvStoreCli.RunAsync(
            "backup", "restore", "--url", url, "--time", $"{time:O}", "--data", $"{backups.Path}/{time.Ticks}");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_source_that_starts_ahead_after_the_handover_changes_no_TTL(bool isLogLost)
    {
        await RunAsync(Source, $"SET a v PX {HourMs}");
        ShardResponse? last = null;
        var adding = await AddUntilAsync(response => (last = response).IsHandedOver);
        last!.Backlog = 1; // The target has to pull again.
        last.Status = isLogLost ? ShardResponse.Types.Outcome.Lost : ShardResponse.Types.Outcome.Ok;
        var hasCopiedAgain = false;
        OnSending = request => hasCopiedAgain |= request.Page > 0;

        await StartAheadAsync(Source);
        await ResumeAsync(adding);

        Assert.InRange(await ReadLastNumberAsync("PTTL a"), HourMs / 2, HourMs);
        Assert.Equal(isLogLost, hasCopiedAgain);
    }

    [Fact]
    public async Task A_target_that_starts_ahead_just_before_the_handover_changes_no_TTL()
    {
        await RunAsync(Source, $"SET a v PX {HourMs}");
        OnSending = request =>
        {
            if (SlotMap.Parse(request.Map.Span).Move is { IsHandover: true })
            {
                Stopped.TrySetResult();
                throw new MoveException("The link is down.");
            }
        };
        var adding = await AddUntilAsync(_ => false);

        await StartAheadAsync(Target);
        OnSending = _ => { };

        await ResumeAsync(adding);
        Assert.InRange(await ReadLastNumberAsync("PTTL a"), HourMs / 2, HourMs);
    }

    [Fact]
    public async Task Expiry_times_stay_the_same_if_the_clocks_nearly_agree()
    {
        await RunAsync(Source, "SET a v PXAT 9000000000000");
        var target = Target.Nodes.Leader.Services.GetRequiredService<MoveContext>();
        StopsAt = response =>
        {
            response.TimeMs = target.Replica.NowMs - 400;
            return false;
        };

        (await AddAsync()).AssertSuccess();

        Assert.Equal(9_000_000_000_000, await ReadLastNumberAsync("PEXPIRETIME a"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Expiry_times_stay_the_same_if_only_the_cluster_times_differ(bool isSourceAhead)
    {
        await StartAheadAsync(isSourceAhead ? Source : Target);
        await RunAsync(Source, "SET a v PXAT 9000000000000");
        var target = Target.Nodes.Leader.Services.GetRequiredService<MoveContext>();
        StopsAt = response =>
        {
            response.TimeMs = target.Replica.Clock.UnixNowMs - response.UnixOffsetMs - 100;
            return false;
        };

        (await AddAsync()).AssertSuccess();

        Assert.Equal(9_000_000_000_000, await ReadLastNumberAsync("PEXPIRETIME a"));
    }

    [Theory]
    [InlineData(8)]
    [InlineData(-2)]
    public async Task A_step_of_both_shards_during_a_move_changes_no_TTL(int hours)
    {
        await RunAsync(Source, $"SET a v PX {HourMs}");
        var adding = await AddUntilAsync(response => response.Index > 0);

        await _sourceClock.StepAsync(TimeSpan.FromHours(hours), Source.Nodes.Leader);
        await _targetClock.StepAsync(TimeSpan.FromHours(hours), Target.Nodes.Leader);
        await ResumeAsync(adding);

        Assert.InRange(await ReadLastNumberAsync("PTTL a"), HourMs / 2, HourMs + 1_000);
    }

    protected override void ConfigureSource(IServiceCollection services) =>
        services.AddSingleton<TimeProvider>(_sourceClock);

    protected override void ConfigureTarget(IServiceCollection services) =>
        base.ConfigureTarget(services.AddSingleton<TimeProvider>(_targetClock));

    // The cluster time stays two hours ahead, although the wall clock is corrected.
    private async Task StartAheadAsync(TestShard shard)
    {
        await RestartAheadAsync(shard);
        await GetClock(shard).StepAsync(TimeSpan.FromHours(-2), shard.Nodes.Leader);
    }

    private async Task RestartAheadAsync(TestShard shard)
    {
        await shard.Nodes.StopAllAsync(); // A running leader would log a step, and keep its cluster time.
        GetClock(shard).Offset += TimeSpan.FromHours(2);
        await shard.RestartAsync(shard == Source ? [Source] : [Source, Target]);
    }

    private SteppingClock GetClock(TestShard shard) => shard == Source ? _sourceClock : _targetClock;

    private async Task<long> ReadLastNumberAsync(string command) =>
        long.Parse((await Target.Primary.ExecuteAsync(command)).Split(':')[^1], CultureInfo.InvariantCulture);
}
