using KvStore.Node.Sharding;
using KvStore.Storage;
using KvStore.Tests.Telemetry;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class StalledMoveTests : SlotMoveTestBase
{
    private readonly ManualTimestamps _time = new();
    private readonly FailingTime _pacerTime = new();

    [Fact]
    public async Task A_long_handover_shows_in_the_status_and_the_metrics_until_it_ends()
    {
        var adding = await AddUntilAsync(response => response.IsHandedOver);
        await WaitForStatusAsync(exitCode: 0, "handing over");

        _time.Advance(TimeSpan.FromSeconds(20));

        await WaitForStatusAsync(exitCode: 3, "No shard may be serving the slots");
        await Target.Nodes.Leader.WaitForMetricAsync("kvstore_shard_handover_seconds", null, 20);
        await Target.Nodes.Leader.WaitForMetricAsync("kvstore_shard_moving_slots", null, 8_192);
        await ResumeAsync(adding);
        await WaitForStatusAsync(exitCode: 0, "healthy");
        await Target.Nodes.Leader.WaitForMetricAsync("kvstore_shard_handover_seconds", null, 0);
    }

    [Fact]
    public async Task A_copy_that_keeps_failing_shows_in_the_status_and_the_metrics_until_it_is_canceled()
    {
        await RunAsync(Source, "SET a 1");
        var adding = await AddUntilAsync(response => response.Index > 0);
        OnSending = _ => throw new MoveException("The link is down.");
        Resumed.SetResult();
        await WaitForStatusAsync(exitCode: 0, "The link is down.");

        _time.Advance(TimeSpan.FromSeconds(20));

        await WaitForStatusAsync(exitCode: 3, "kvstore shard cancel");
        await Target.Nodes.Leader.WaitForMetricAsync("kvstore_shard_move_waiting_seconds", null, 20);
        (await Source.RunToolAsync("shard cancel", TestRun.Token)).AssertSuccess();
        OnSending = _ => { };
        await adding;
        await WaitForStatusAsync(exitCode: 0, "healthy");
        Assert.Equal(["$1 1"], await RunAsync(Source, "GET a"));
    }

    [Fact]
    public async Task A_move_that_was_canceled_for_starting_over_succeeds_when_it_is_run_again()
    {
        await RunAsync(Source, "SET a 1");
        OnSending = request => request.SnapshotId = 0; // The source has no such snapshot.

        Assert.Contains("Run the command again", (await AddAsync()).Error);

        OnSending = _ => { };
        (await AddAsync()).AssertSuccess();
        Assert.Equal(["$1 1"], await RunAsync(Target, "GET a"));
    }

    [Fact]
    public async Task A_deletion_that_keeps_failing_shows_in_the_status()
    {
        var adding = await AddUntilAsync(response => response.IsHandedOver);
        var pacer = Source.Nodes.Leader.Services.GetRequiredService<MoveContext>().Pacer;
        pacer.OnWrites(count: 1_000_000, bytes: 0);
        _pacerTime.Offset = TimeProvider.System.TimestampFrequency;
        pacer.Sample();
        _pacerTime.IsFailing = true;
        Resumed.SetResult();
        await WaitForStatusAsync(exitCode: 0, "The step has failed.");

        _time.Advance(TimeSpan.FromSeconds(20));
        var count = _pacerTime.FailureCount;
        await Eventually.IsTrueAsync("two attempts", () => Task.FromResult(_pacerTime.FailureCount >= count + 2));

        await WaitForStatusAsync(exitCode: 3, "The step has failed.");
        _pacerTime.IsFailing = false;
        (await adding).AssertSuccess();
    }

    [Fact]
    public async Task A_copy_that_starts_over_after_a_flush_is_not_reported_as_waiting()
    {
        var adding = await AddUntilAsync(response => response.Index > 0);
        var target = Target.Nodes.Leader.Services.GetRequiredService<MoveContext>();
        await RunAsync(Target, "FLUSHALL");
        string? problem = null;
        OnSending = _ => problem ??= target.Problem;

        await ResumeAsync(adding);

        Assert.Null(problem);
    }

    [Fact]
    public async Task A_move_that_cannot_catch_up_is_canceled_and_succeeds_with_fewer_writes()
    {
        await RunAsync(Source, "SET a 1");
        OnSending = request => request.MaxHandoverBytes = 1; // Too much is always left.

        Assert.Contains("fewer writes", (await AddAsync()).Error);

        OnSending = _ => { };
        (await AddAsync()).AssertSuccess();
        Assert.Equal(["$1 1"], await RunAsync(Target, "GET a"));
    }

    [Fact]
    public async Task The_advice_for_an_interrupted_handover_is_to_finish_the_recovery()
    {
        var adding = await AddUntilAsync(response => response.IsHandedOver);
        var target = Target.Nodes.Leader.Services.GetRequiredService<MoveContext>();
        var move = Assert.IsType<SlotMove>(target.LatestMap!.Move);
        _time.Advance(TimeSpan.FromSeconds(20));

        var stall = MoveHealth.DescribeStall(move with { IsInterrupted = true }, target);

        Assert.DoesNotContain("Keep both shards running", stall);
        Assert.Contains("recover.md#a-lost-shard", stall);
        await ResumeAsync(adding);
    }

    protected override void ConfigureSource(IServiceCollection services) =>
        ChangeContext(services, context => context with { Time = _time, Pacer = new(_pacerTime) });

    protected override void ConfigureTarget(IServiceCollection services)
    {
        base.ConfigureTarget(services);
        ChangeContext(services, context => context with { Time = _time });
    }

    private async Task WaitForStatusAsync(int exitCode, string text) => await Eventually.WaitForAsync(
        () => Source.RunToolAsync("status"),
        result => result.ExitCode == exitCode && result.Output.Contains(text, StringComparison.Ordinal),
        result => $"{result}",
        $"the exit code {exitCode} with '{text}'");

    /// <summary>Makes each batch of a deletion fail, when that consults the throttle.</summary>
    private sealed class FailingTime : TimeProvider
    {
        public bool IsFailing { get; set; }

        public long Offset { get; set; }

        public int FailureCount { get; private set; }

        public override long GetTimestamp()
        {
            if (IsFailing)
            {
                FailureCount++;
                throw new MoveException("The step has failed.");
            }

            return base.GetTimestamp() + Offset;
        }
    }
}
