using System.Collections.Concurrent;
using KvStore.Node.Replication;
using KvStore.Node.Transport;

namespace KvStore.Tests.Replication;

/// <summary>Whoever wakes the loop has it look for what has come.</summary>
public sealed class LoopSignalTests
{
    private const int Threads = 4;
    private const int Items = 50_000;

    // Long enough that a lost wake-up would fail the test by its own deadline.
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(5);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task No_wake_up_is_missed(bool readsSockets)
    {
        var signal = Create(readsSockets);
        var items = new ConcurrentQueue<int>();
        var left = Threads * Items;
        var loop = Task.Factory.StartNew(
            () =>
            {
                while (left > 0)
                {
                    signal.Wait(Patience);
                    while (items.TryDequeue(out _))
                    {
                        left--;
                    }
                }
            },
            TaskCreationOptions.LongRunning);

        await Parallel.ForAsync(0, Threads, new ParallelOptions { MaxDegreeOfParallelism = Threads }, (_, _) =>
        {
            for (var i = 0; i < Items; i++)
            {
                items.Enqueue(i);
                signal.Wake();
                if (i % 100 == 0)
                {
                    Thread.Yield(); // So that the loop falls asleep now and then.
                }
            }

            return ValueTask.CompletedTask;
        });
        await loop.WaitAsync(TimeSpan.FromSeconds(60));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Who_is_called_while_awake_looks_once_more_before_it_sleeps(bool readsSockets)
    {
        var signal = Create(readsSockets);
        signal.Wake();

        // A thread that has waited for sockets counts as theirs for good, so it must be none of the pool.
        await Task.Factory.StartNew(() => signal.Wait(Patience), TaskCreationOptions.LongRunning)
            .WaitAsync(TimeSpan.FromSeconds(60));
    }

    private static LoopSignal Create(bool readsSockets) =>
        new(readsSockets && OperatingSystem.IsLinux() ? new Poller() : null);
}
