using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Node.Transport;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Replication;

/// <summary>While the loop waits for its disk, the node says so, whatever the loop asks it for.</summary>
public sealed class WatchdogTests
{
    [Fact]
    public async Task A_disk_that_hangs_while_a_client_reads_on_the_loop_is_a_problem_until_it_answers()
    {
        var disk = new MemoryDisk();
        var time = new FakeTimeProvider();
        var signal = new LoopSignal();
        using var store = NodeStore.Open(new MemoryEngine(disk), "leader", new Random(1));
        using var threads = new SocketThreads(isEnabled: false);
        using var output = new LoopOutput([], signal, threads);
        var options = new ReplicaOptions { NodeId = "leader", Nodes = ["leader"] };
        var replica = new Replica(options, store, output, time, new Random(1), NullLogger.Instance);
        using var answer = new ManualResetEventSlim();
        using var loop = new LoopThread("leader", replica, signal, [], time);
        // The loop cannot wait for its own end.
        const TaskCreationOptions Elsewhere = TaskCreationOptions.RunContinuationsAsynchronously;
        var asked = new TaskCompletionSource(Elsewhere);
        var goesOn = new TaskCompletionSource(Elsewhere);
        disk.OnRead = () =>
        {
            asked.TrySetResult();
            answer.Wait();
        };

        replica.Post(_ => store.Visible.Read("key"u8));
        await asked.Task.WaitAsync(TimeSpan.FromSeconds(60));
        var before = loop.Problem;
        time.Advance(TimeSpan.FromSeconds(5));
        var problem = loop.Problem;
        answer.Set();
        replica.Post(_ => goesOn.SetResult()); // In the next turn, since this one has taken long.
        await goesOn.Task.WaitAsync(TimeSpan.FromSeconds(60));
        time.Advance(TimeSpan.FromSeconds(1));

        Assert.Null(before);
        Assert.Contains("disk of leader", problem, StringComparison.Ordinal);
        Assert.Null(loop.Problem);
    }
}
