using KvStore.Node.Execution;
using KvStore.Transport;

namespace KvStore.Node.Replication;

/// <summary>
/// The production <see cref="INodeThreads"/>: dispatches completions to the socket threads, and runs work on a bounded
/// number of worker threads.
/// </summary>
internal sealed class NodeThreads(LoopSignal signal, SocketThreads threads) : INodeThreads, IDisposable
{
    // Disk reads block thread-pool threads, and the pool must stay available for sending replies.
    private const int MaxConcurrentDiskReads = 16;
    private const int MaxDedicatedThreads = 2 * CommandRunner.MaxDedicatedThreads; // For reads and for writes.

    private readonly SemaphoreSlim _diskReads = new(MaxConcurrentDiskReads);
    private readonly SemaphoreSlim _dedicatedThreads = new(MaxDedicatedThreads);

    public void DispatchCompletions(CompletionBatch completions)
    {
        if (completions.CanRunInline)
        {
            completions.Execute(); // For a single client, a thread switch would be a tenth of the write latency.
        }
        else
        {
            threads.Post(completions); // One thread switch for the whole batch, while the loop continues.
        }
    }

    public void Dispatch(IThreadPoolWorkItem work) => threads.Post(work);

    public void Wake() => signal.Wake();

    public async Task RunOnWorkerAsync(Action work, bool isLongRunning)
    {
        var permits = isLongRunning ? _dedicatedThreads : _diskReads;
        var options = isLongRunning ? TaskCreationOptions.LongRunning : TaskCreationOptions.None;
        await permits.WaitAsync();
        try
        {
            await Task.Factory.StartNew(work, CancellationToken.None, options, TaskScheduler.Default);
        }
        finally
        {
            permits.Release();
        }
    }

    /// <summary>
    /// Tries to acquire permission to read the disk on the calling thread, without waiting. It fails on a thread that
    /// does not belong to the thread pool, and when the limit of concurrent disk reads is reached.
    /// </summary>
    public DiskReadPermit TryAcquireDiskReadPermit()
    {
        var isAcquired = Thread.CurrentThread.IsThreadPoolThread && _diskReads.Wait(0);
        return new DiskReadPermit(isAcquired ? _diskReads : null);
    }

    /// <summary>Waits for running work, which might be reading the store, and prevents new work.</summary>
    public void Stop()
    {
        AcquireAll(_dedicatedThreads, MaxDedicatedThreads);
        AcquireAll(_diskReads, MaxConcurrentDiskReads);
    }

    public void Dispose()
    {
        _dedicatedThreads.Dispose();
        _diskReads.Dispose();
    }

    private static void AcquireAll(SemaphoreSlim permits, int count)
    {
        for (var i = 0; i < count; i++)
        {
            permits.Wait();
        }
    }
}
