using KvStore.Node.Configuration;
using KvStore.Node.Integrity;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using KvStore.Transport;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Replication;

/// <summary>Tests that the watchdog reports a replication loop that is blocked on the disk.</summary>
public sealed class WatchdogTests
{
    private static readonly TimeSpan TestTimeout = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task A_hanging_disk_read_on_the_loop_is_reported_until_it_returns()
    {
        var disk = new MemoryDisk();
        var time = new FakeTimeProvider();
        var signal = new LoopSignal();
        using var store = NodeStore.Open(new MemoryEngine(disk), "leader", new Random(1));
        using var threads = new SocketThreads(isEnabled: false);
        var network = new PeerNetwork(new PeerDirectory("leader", [], time));
        using var workers = new NodeThreads(signal, threads);
        var options = new ReplicaOptions { NodeId = "leader", Nodes = ["leader"] };
        var health = new StoreHealth(options);
        var replica = new Replica(options, store, health, network, workers, time, new Random(1), NullLogger.Instance);
        using var diskRecovered = new ManualResetEventSlim();
        using var loop = new LoopThread("leader", replica, signal, workers, network.CheckKeepAlives, time);
        loop.Start();

        // The rest of the test must not run on the loop, because disposing the loop joins its thread.
        var readStarted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var loopResumed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        disk.OnRead = () =>
        {
            readStarted.TrySetResult();
            diskRecovered.Wait();
        };

        replica.Post(_ => store.State.Visible.Read("key"u8));
        await readStarted.Task.WaitAsync(TestTimeout);
        var problemAtStart = loop.Problem;
        time.Advance(TimeSpan.FromSeconds(5));
        var problemWhileHanging = loop.Problem;
        diskRecovered.Set();

        // This runs in the next iteration, because the current one has exceeded its time for posted actions.
        replica.Post(_ => loopResumed.SetResult());
        await loopResumed.Task.WaitAsync(TestTimeout);
        time.Advance(TimeSpan.FromSeconds(1));

        Assert.Null(problemAtStart);
        Assert.Contains("disk of leader", problemWhileHanging, StringComparison.Ordinal);
        Assert.Null(loop.Problem);
    }
}
