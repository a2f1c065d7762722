using KvStore.Node.Runtime;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Harness;

/// <summary>A wall clock that a test can move. The monotonic clock is unaffected.</summary>
internal sealed class SteppingClock : TimeProvider
{
    /// <summary>The wall clock minus the real time.</summary>
    public TimeSpan Offset { get; set; }

    public override DateTimeOffset GetUtcNow() => base.GetUtcNow() + Offset;

    /// <summary>Moves the clock by more than a minute, and waits until a single node has logged that.</summary>
    public Task StepAsync(TimeSpan step, TestNode node)
    {
        var clock = node.Services.GetRequiredService<ClusterTime>();
        Offset += step;
        return Eventually.IsTrueAsync(
            "the step of the clock",
            () => Task.FromResult(Math.Abs(clock.UnixNowMs - GetUtcNow().ToUnixTimeMilliseconds()) < 30_000));
    }
}
