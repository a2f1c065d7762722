using System.IO.Pipelines;
using System.Threading.Channels;
using KvStore.Transport;

namespace KvStore.Tests.Transport;

/// <summary>Tests when a tunnel gives its other side up. The test is that side, and ends each interval.</summary>
public sealed class TunnelHeartbeatTests
{
    private const int MaxSilentIntervals = 12;

    private static readonly byte[] Heartbeat = [(byte)TunnelFrame.Acknowledge, 0, 0, 0, 0, 1, 0, 0, 0];

    [Theory]
    [InlineData(true, 0)]
    [InlineData(false, 0)]
    [InlineData(true, MaxSilentIntervals + 2)]
    [InlineData(false, MaxSilentIntervals + 2)]
    public async Task A_tunnel_closes_only_after_its_heartbeats_have_stopped(bool opensStreams, int heartbeatCount)
    {
        var time = new SteppedTime();
        var input = new Pipe();
        var link = new TunnelLink(input.Reader.AsStream(), Stream.Null, abort: () => input.Writer.Complete());
        var tunnel = new Tunnel(link, maxUnsentBytes: 1, opensStreams ? null : _ => { }) { Time = time };
        var running = tunnel.RunAsync();
        for (var count = 1; count <= heartbeatCount; count++)
        {
            await time.EndIntervalAsync();
            await time.WaitForIntervalAsync();
            await input.Writer.WriteAsync(Heartbeat, TestRun.Token);
            await Eventually.IsTrueAsync("the heartbeat", () => Task.FromResult(tunnel.HeartbeatCount == count));
        }

        // The interval in which a heartbeat has arrived is not silent.
        for (var i = heartbeatCount == 0 ? 1 : 0; i < MaxSilentIntervals; i++)
        {
            await time.EndIntervalAsync();
        }

        await time.WaitForIntervalAsync();
        Assert.True(tunnel.IsOpen);
        await time.EndIntervalAsync();
        await running.WaitAsync(Eventually.Deadline, TestRun.Token);
    }

    private sealed class SteppedTime : TimeProvider
    {
        private readonly Channel<Action> _timers = Channel.CreateUnbounded<Action>();

        public Task<bool> WaitForIntervalAsync() =>
            _timers.Reader.WaitToReadAsync().AsTask().WaitAsync(Eventually.Deadline);

        public async Task EndIntervalAsync() =>
            (await _timers.Reader.ReadAsync().AsTask().WaitAsync(Eventually.Deadline)).Invoke();

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            _timers.Writer.TryWrite(() => callback(state));
            return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }
    }
}
