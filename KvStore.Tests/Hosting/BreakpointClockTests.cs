using KvStore.DebugNode;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Hosting;

/// <summary>Two processes share a clock. One that is left out of a run is at a breakpoint.</summary>
public sealed class BreakpointClockTests : IDisposable
{
    private const int LeaderProcess = 1;

    private readonly TemporaryFolder _folder = new();
    private readonly FakeTimeProvider _realTime = new();
    private readonly BreakpointClock _leader;
    private readonly BreakpointClock _follower;
    private readonly long _startedAt;

    public BreakpointClockTests()
    {
        _leader = Open(LeaderProcess);
        _follower = Open(processId: 2);
        _startedAt = _leader.GetTimestamp();
    }

    private double ClockSeconds => _follower.GetElapsedTime(_startedAt).TotalSeconds;

    public void Dispose()
    {
        _leader.Dispose();
        _follower.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void It_keeps_real_time_while_all_processes_run()
    {
        Run(10, _leader, _follower);

        Assert.Equal(10, ClockSeconds, tolerance: 0.01);
        Assert.Equal(_realTime.GetUtcNow(), _leader.GetUtcNow(), TimeSpan.FromMilliseconds(10));
    }

    [Fact]
    public void It_stands_still_at_a_breakpoint_and_during_steps()
    {
        for (var step = 0; step < 20; step++)
        {
            Run(1, _follower);
            Run(0.1, _leader, _follower);
        }

        Assert.Equal(0, ClockSeconds);
        Run(1, _leader, _follower);
        Assert.InRange(ClockSeconds, 0.75, 1);
    }

    [Fact]
    public void It_goes_on_without_a_process_that_has_exited_and_is_the_same_for_its_successor()
    {
        Run(10, _follower);

        _follower.ReleaseSlots(processId => processId == LeaderProcess);
        Run(1, _follower);
        using var successor = Open(processId: 3);
        Run(1, successor, _follower);

        Assert.InRange(ClockSeconds, 2, 2.25);
        Assert.Equal(_follower.GetUtcNow(), successor.GetUtcNow());
    }

    [Fact]
    public void Its_timers_wait_with_it()
    {
        var second = TimeSpan.FromSeconds(1);
        var ticks = 0;
        using var periodic = _follower.CreateTimer(_ => ticks++, null, second, second);
        using var timeout = new CancellationTokenSource(second, _follower);

        Run(10, _follower);
        Assert.Equal((0, false), (ticks, timeout.IsCancellationRequested));

        Run(2.75, _leader, _follower);
        Assert.Equal((2, true), (ticks, timeout.IsCancellationRequested));
    }

    private BreakpointClock Open(int processId) => new(Path.Combine(_folder.Path, "clock"), processId, _realTime);

    private void Run(double seconds, params BreakpointClock[] processes)
    {
        for (var end = _realTime.GetUtcNow().AddSeconds(seconds); _realTime.GetUtcNow() < end;)
        {
            _realTime.Advance(BreakpointClock.Resolution);
            Array.ForEach(processes, process => process.Advance());
        }
    }
}
