using KvStore.Node.Configuration;
using KvStore.Node.Integrity;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using KvStore.Transport;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Replication;

/// <summary>Tests what the watchdog says and does about real threads that make no progress.</summary>
public sealed class WatchdogTests : IDisposable
{
    private static readonly TimeSpan TestTimeout = TimeSpan.FromSeconds(60);

    private readonly FakeTimeProvider _time = new();
    private readonly SocketThreads _sockets = new(isEnabled: OperatingSystem.IsLinux());
    private string? _exitReason;
    private bool _areSocketsStalled;

    public void Dispose() => _sockets.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_stalled_loop_is_reported_until_it_resumes_and_blames_the_disk_only_if_it_sleeps(bool isBusy)
    {
        var disk = new MemoryDisk();
        var signal = new LoopSignal();
        using var store = NodeStore.Open(new MemoryEngine(disk), "leader", new Random(1));
        using var threads = new SocketThreads(isEnabled: false);
        var network = new PeerNetwork(new PeerDirectory("leader", [], _time));
        using var workers = new NodeThreads(signal, threads);
        var options = new ReplicaOptions { NodeId = "leader", Nodes = ["leader"] };
        var health = new StoreHealth(options);
        var replica = new Replica(options, store, health, network, workers, _time, new Random(1), NullLogger.Instance);
        using var watchdog = StartWatchdog(threads);
        using var loop = new LoopThread("leader", replica, signal, workers, network.CheckConnections, watchdog.Loop);
        using var work = new StuckWork(isBusy);
        disk.OnRead = work.Execute;
        loop.Start();

        replica.Post(_ => store.State.Visible.Read("key"u8));
        await work.WaitUntilStuckAsync();
        Tick(seconds: 2);
        Assert.Null(watchdog.Problem);
        Tick(seconds: 10);

        // No real time has passed, so the busy thread has had no CPU time to speak of, and counts as starved.
        var expected = isBusy ? "waiting for a CPU" : "its disk does not respond";
        Assert.Contains(OperatingSystem.IsLinux() ? expected : "progress", watchdog.Problem, StringComparison.Ordinal);
        Assert.Equal(OperatingSystem.IsLinux() && isBusy, _exitReason is null);
        Assert.False(_areSocketsStalled);
        work.Dispose();
        await WaitForRecoveryAsync(watchdog);
    }

    [Theory]
    [InlineData(2, 10)]
    [InlineData(2_000, 40)]
    public void The_loop_gets_time_for_all_the_fsyncs_of_one_write_to_a_slow_disk(double syncMs, int limitSeconds)
    {
        using var threads = new SocketThreads(isEnabled: false);
        using var watchdog = new Watchdog(
            "leader", threads, _ => { }, reason => _exitReason = reason, _time, NullLogger.Instance)
        {
            GetSyncMs = () => syncMs,
        };
        watchdog.Start();

        watchdog.Loop.BeginWork();
        Tick(limitSeconds);

        Assert.Null(_exitReason);
        Assert.EndsWith($"lasts for {limitSeconds} s.", watchdog.Problem, StringComparison.Ordinal);
        Tick(seconds: 1);
        Assert.NotNull(_exitReason);
    }

    [LinuxFact("socket threads")]
    public async Task A_stuck_socket_thread_is_reported_long_before_the_process_exits()
    {
        using var watchdog = StartWatchdog(_sockets);
        using var work = new StuckWork(isBusy: false);
        _sockets.Pollers[0].Post(work); // It is reported first if another thread has had no CPU either.
        await work.WaitUntilStuckAsync();

        Tick(seconds: 20);
        Assert.Contains("a socket thread has been blocked", watchdog.Problem, StringComparison.Ordinal);
        Assert.True(_areSocketsStalled);
        Assert.Null(_exitReason);
        Tick(seconds: 15);
        Assert.StartsWith("a socket thread has been blocked", _exitReason, StringComparison.Ordinal);

        work.Dispose();
        await WaitForRecoveryAsync(watchdog);
        Assert.False(_areSocketsStalled);
    }

    private Watchdog StartWatchdog(SocketThreads sockets)
    {
        var watchdog = new Watchdog(
            "leader",
            sockets,
            isStalled => _areSocketsStalled = isStalled,
            reason => _exitReason ??= reason,
            _time,
            NullLogger.Instance);
        watchdog.Start();
        return watchdog;
    }

    private void Tick(int seconds)
    {
        for (var i = 0; i < seconds; i++)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
        }
    }

    private Task WaitForRecoveryAsync(Watchdog watchdog) => Eventually.IsTrueAsync("the recovery", () =>
    {
        Tick(seconds: 1);
        return Task.FromResult(watchdog.Problem is null);
    });

    // Occupies its thread until it is disposed.
    private sealed class StuckWork(bool isBusy) : IThreadPoolWorkItem, IDisposable
    {
        private readonly TaskCompletionSource _released = new();
        private readonly TaskCompletionSource<Func<ThreadSample?>> _started =
            new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void Execute()
        {
            _started.TrySetResult(ThreadSample.CreateSampler());
            while (isBusy && !_released.Task.IsCompleted)
            {
                Thread.SpinWait(100);
            }

            _released.Task.Wait();
        }

        // A thread spins briefly before it sleeps, so one sample does not show that it has settled.
        public async Task WaitUntilStuckAsync()
        {
            const int SettledSamples = 3;
            var sample = await _started.Task.WaitAsync(TestTimeout);
            var count = 0;
            await Eventually.IsTrueAsync("the thread to settle", () =>
            {
                count = (sample()?.IsRunnable ?? isBusy) == isBusy ? count + 1 : 0;
                return Task.FromResult(count >= SettledSamples);
            });
        }

        public void Dispose() => _released.TrySetResult();
    }
}
