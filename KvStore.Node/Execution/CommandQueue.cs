using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// The queue between client threads and the replication loop. Any thread enqueues commands; the loop dequeues them in
/// order and returns their results in batches. Changes of the settings queue separately, because a lower write quorum
/// may be the remedy for the very writes that fill the queue.
/// </summary>
/// <remarks>Members must be called on the replication loop unless they are documented as thread-safe.</remarks>
/// <param name="logTail">The view in which blocked commands check their keys.</param>
internal sealed class CommandQueue(
    RaftLimits limits,
    KeySource logTail,
    BackgroundPacer pacer,
    ClusterTime clock,
    TimeProvider time,
    INodeThreads threads)
{
    /// <summary>The size of the queued requests above which further writes are rejected.</summary>
    public const int MaxQueuedBytes = 64 << 20;

    private static readonly TimeSpan DrainPollInterval = TimeSpan.FromMilliseconds(10);

    private readonly ConcurrentQueue<PendingCommand> _queue = new();
    private readonly ConcurrentQueue<PendingCommand> _settingsChanges = new();
    private readonly Queue<PendingCommand> _prefetched = new(); // These have left _queue, and still count as queued.
    private readonly GroupCommit _groupCommit = new();
    private List<PendingCommand> _completed = [];
    private long _queuedBytes;
    private int _queuedCount; // Cheaper than _queue.Count. It lags behind an enqueue, so it can briefly be negative.
    private int _unfinishedCount; // Submitted commands whose result has not been published, including blocked ones.

    /// <summary>The number of commands in the queue. Thread-safe.</summary>
    public int QueuedCount => Math.Max(Volatile.Read(ref _queuedCount), 0);

    /// <summary>Whether a change of the settings is queued. Thread-safe.</summary>
    public bool HasSettingsChange => !_settingsChanges.IsEmpty;

    /// <summary>The number of submitted commands without a result, excluding blocked ones. Thread-safe.</summary>
    public int InFlightCount => Volatile.Read(ref _unfinishedCount) - Blocked.Count;

    /// <summary>The commands, such as <c>BLPOP</c>, that are waiting for a key to receive a value.</summary>
    public BlockedCommands Blocked { get; } = new(key => logTail.Read(logTail.Catalog.ToStoredKey(key).Span), time);

    /// <summary>Whether <see cref="DrainAsync"/> has been called, because the node is stopping. Thread-safe.</summary>
    public bool IsDraining
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>
    /// Queues a command behind the caller's earlier ones, or rejects it if the queue is full. Thread-safe.
    /// </summary>
    public void Submit(PendingCommand command)
    {
        if (command is { HasClient: true, IsReadOnly: true })
        {
            pacer.OnRead();
        }
        else if (command.HasClient)
        {
            pacer.OnWrites(count: 1, bytes: 0); // The loop counts what it writes.
        }

        if (command.IsExpensive)
        {
            command.Interrupt(Interruption.OverBudget);
        }

        var isFull = command.UpdateSettings is not null
            ? _settingsChanges.Count >= limits.MaxPendingEntries
            : QueuedCount >= limits.MaxPendingEntries || Volatile.Read(ref _queuedBytes) > MaxQueuedBytes;

        // Writes must not starve a read. Each connection limits its own reads.
        if (isFull && !command.IsReadOnly)
        {
            var result = new WriteResult.Rejected("The write queue is full.");
            command.OnAnswered(result);
            command.Complete(result);
            command.PublishResult();
            return;
        }

        Interlocked.Increment(ref _unfinishedCount);
        Enqueue(command);
    }

    /// <summary>Submits a command, and returns its <see cref="PendingCommand.Completion"/>. Thread-safe.</summary>
    public Task<WriteResult> RunAsync(PendingCommand command)
    {
        Submit(command);
        return command.Completion;
    }

    /// <summary>Waits until no command is in flight. Blocked commands do not count. Thread-safe.</summary>
    public async Task DrainAsync()
    {
        IsDraining = true;
        while (InFlightCount > 0)
        {
            await Task.Delay(DrainPollInterval);
        }
    }

    /// <summary>Requeues all blocked commands, so that they learn that this node cannot accept writes.</summary>
    public void UnblockAll() => Blocked.RemoveAll().ForEach(Enqueue);

    /// <summary>Returns how much longer the next batch should wait for more commands; zero to propose it now.</summary>
    /// <param name="offloadedCount">The commands on worker threads, which a batch does not wait for.</param>
    public TimeSpan GetBatchDelay(int offloadedCount) =>
        _groupCommit.GetDelay(QueuedCount, InFlightCount - offloadedCount, clock.Elapsed);

    /// <summary>Removes the oldest command that does not change the settings; null if there is none.</summary>
    public PendingCommand? Dequeue()
    {
        if (_prefetched.Count == 0)
        {
            Prefetch();
        }

        return _prefetched.TryDequeue(out var command) ? OnDequeued(command) : null;
    }

    /// <summary>Removes the oldest change of the settings; null if there is none.</summary>
    public PendingCommand? DequeueSettingsChange() =>
        _settingsChanges.TryDequeue(out var command) ? OnDequeued(command) : null;

    /// <summary>Sets a command's result. The next <see cref="DispatchResults"/> publishes it.</summary>
    public void Complete(PendingCommand command, WriteResult result)
    {
        command.Complete(result);
        _completed.Add(command);
    }

    /// <summary>Dispatches the results that were set since the last call, as one batch.</summary>
    public void DispatchResults()
    {
        if (_completed.Count > 0)
        {
            var batch = new CompletionBatch(_completed, count => Interlocked.Add(ref _unfinishedCount, -count));
            _completed = new(_completed.Count);
            threads.DispatchCompletions(batch);
        }
    }

    // One large write must not fill the queue for everyone. Large requests have a memory budget of their own.
    // A read is counted by its connection, with a guess at its reply.
    private static long GetQueuedBytes(PendingCommand command) =>
        command.IsReadOnly ? 0 : Math.Min(command.RequestBytes, Limits.LargeBytes);

    private void Enqueue(PendingCommand command)
    {
        command.OnQueued();
        Interlocked.Add(ref _queuedBytes, GetQueuedBytes(command));
        (command.UpdateSettings is null ? _queue : _settingsChanges).Enqueue(command);
        if (_groupCommit.ShouldWakeLoop(Interlocked.Increment(ref _queuedCount)))
        {
            threads.Wake();
        }
    }

    // Looking up the keys of several commands together takes a fraction of the time of looking them up one by one.
    private void Prefetch()
    {
        Span<int> hashes = stackalloc int[KeySource.MaxPrefetchCount];
        var count = 0;
        while (count < hashes.Length && _queue.TryDequeue(out var command))
        {
            _prefetched.Enqueue(command);
            hashes[count++] = command.KeyHash;
        }

        if (count > 1)
        {
            logTail.Prefetch(hashes[..count]);
        }
    }

    private PendingCommand OnDequeued(PendingCommand command)
    {
        _groupCommit.CancelDelay();
        Interlocked.Decrement(ref _queuedCount);
        Interlocked.Add(ref _queuedBytes, -GetQueuedBytes(command));
        return command;
    }
}
