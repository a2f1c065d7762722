using System.Collections.Concurrent;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Tests.Replication;

/// <summary>Tests that the replication loop never sleeps through a wake-up, with and without a poller.</summary>
public sealed class LoopSignalTests
{
    private const int Producers = 4;
    private const int ItemsPerProducer = 50_000;

    private static readonly TimeSpan TestTimeout = TimeSpan.FromSeconds(60);

    // Longer than the test's timeout, so that a lost wake-up fails the test.
    private static readonly TimeSpan WaitTimeout = TimeSpan.FromMinutes(5);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task No_wake_up_is_lost(bool usesPoller)
    {
        var signal = CreateSignal(usesPoller);
        var items = new ConcurrentQueue<int>();

        var consumer = RunOnDedicatedThread(Consume);
        var producers = Enumerable.Range(0, Producers).Select(_ => RunOnDedicatedThread(Produce));

        await Task.WhenAll(producers);
        await consumer.WaitAsync(TestTimeout, TestRun.Token);

        void Consume()
        {
            var remaining = Producers * ItemsPerProducer;
            while (remaining > 0)
            {
                signal.Wait(WaitTimeout);
                while (items.TryDequeue(out _))
                {
                    remaining--;
                }
            }
        }

        void Produce()
        {
            for (var i = 0; i < ItemsPerProducer; i++)
            {
                items.Enqueue(i);
                signal.Wake();
                if (i % 100 == 0)
                {
                    Thread.Yield(); // Lets the consumer catch up and go to sleep.
                }
            }
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_wake_up_before_the_wait_makes_it_return_immediately(bool usesPoller)
    {
        var signal = CreateSignal(usesPoller);
        signal.Wake();

        await RunOnDedicatedThread(() => signal.Wait(WaitTimeout)).WaitAsync(TestTimeout, TestRun.Token);
    }

    [LinuxTheory("epoll")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_wait_goes_on_only_after_an_event_that_needs_no_iteration(bool lastEventWakes)
    {
        var signal = CreateSignal(usesPoller: true);
        var events = new HandledEvents(signal, lastEventWakes);
        signal.Poller!.Post(events);

        await RunOnDedicatedThread(() => signal.Wait(WaitTimeout)).WaitAsync(TestTimeout);

        Assert.Equal(3, events.Count);
    }

    [LinuxFact("epoll")]
    public async Task An_event_that_needs_no_iteration_can_bring_the_next_one_forward()
    {
        var signal = CreateSignal(usesPoller: true);
        signal.Poller!.Post(new ShorteningEvent(signal));

        await RunOnDedicatedThread(() => signal.Wait(WaitTimeout)).WaitAsync(TestTimeout);
    }

    // Waiting sets Poller.Current for the rest of the thread's life, so it must not happen on the thread pool.
    private static Task RunOnDedicatedThread(Action action) =>
        Task.Factory.StartNew(action, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private static LoopSignal CreateSignal(bool usesPoller) =>
        new(usesPoller && OperatingSystem.IsLinux() ? new Poller() : null);

    private sealed class ShorteningEvent(LoopSignal signal) : IThreadPoolWorkItem
    {
        public void Execute() => signal.KeepWaiting(TimeSpan.FromMilliseconds(1));
    }

    private sealed class HandledEvents(LoopSignal signal, bool lastEventWakes) : IThreadPoolWorkItem
    {
        public int Count { get; private set; }

        public void Execute()
        {
            signal.Poller!.Post(this);
            if (++Count < 3)
            {
                signal.KeepWaiting(WaitTimeout);
            }
            else if (lastEventWakes)
            {
                signal.KeepWaiting(WaitTimeout);
                signal.Wake();
            }
        }
    }
}
