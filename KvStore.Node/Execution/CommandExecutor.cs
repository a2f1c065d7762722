using KvStore.Node.Integrity;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// Executes the commands that the replication loop orders: writes, and the reads that must not overtake one.
/// Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// They use optimistic concurrency control. A command is <i>executed</i> before it is queued: its handler reads the log
/// tail and buffers its writes in a <see cref="Transaction"/>. The loop then <i>validates</i> that nothing the handler
/// read has changed. If something has, or the run was interrupted, <see cref="ExecutionPolicy"/> chooses the next run.
/// </para>
/// <para>
/// A command whose first key is contended (see <see cref="ContendedKeys"/>) is <i>deferred</i>: it is queued without
/// being executed, and the loop executes it. Writes to a hot key therefore execute only once.
/// </para>
/// </remarks>
/// <param name="logTail">The view that handlers read. It includes entries that are not committed yet.</param>
/// <param name="queue">Receives each command once it has been executed or deferred.</param>
internal sealed class CommandExecutor(
    KeySource logTail, CommandQueue queue, CommandRunner runner, BackgroundPacer pacer, ClusterTime clock, ILogger log)
{
    private readonly TransactionPool _transactions = new(logTail);
    private int _offloadedCount;
    private long _writeExecutions;
    private long _writeReexecutions;

    /// <summary>The number of times that the handler of a write command has run to completion.</summary>
    public long WriteExecutions => Volatile.Read(ref _writeExecutions);

    /// <summary>How many <see cref="WriteExecutions"/> repeated one that had conflicted.</summary>
    public long WriteReexecutions => Volatile.Read(ref _writeReexecutions);

    /// <summary>The number of commands that are running on a worker thread or waiting for one.</summary>
    public int OffloadedCount => Volatile.Read(ref _offloadedCount);

    /// <summary>
    /// Executes or defers a command, and queues it for the replication loop. <see cref="PendingCommand.Completion"/>
    /// delivers the result.
    /// </summary>
    /// <returns>
    /// A task that completes when the client's next command can be submitted without overtaking this one. The exception
    /// is a command whose <see cref="PendingCommand.Mode"/> is then on a dedicated thread: it might not be queued yet,
    /// so the caller must also wait for its result to preserve the order.
    /// </returns>
    public Task SubmitAsync(PendingCommand command)
    {
        queue.OnSubmitted();
        if (command is { HasClient: true, IsReadOnly: true })
        {
            pacer.OnRead();
        }
        else if (command.HasClient)
        {
            pacer.OnWrites(count: 1, bytes: 0); // The loop counts what it writes.
        }

        // A node that does not index its entries is a follower, whose loop refuses the command without running it.
        command.OnSubmitted(isContended: queue.ContendedKeys.Add(command) || !logTail.IsIndexing);
        if (command.Mode == ExecutionMode.Inline)
        {
            Record(command, Run(command, command.Mode, clock.NowUs)); // The client's connection times this.
        }

        return ContinueAsync(command);
    }

    /// <summary>Runs a command's handler on this thread, in the command's <see cref="PendingCommand.Mode"/>.</summary>
    /// <exception cref="StorageException">A disk read failed on the loop; the process must exit.</exception>
    public void Execute(PendingCommand command)
    {
        var startedAt = clock.Elapsed;
        var result = Run(command, command.Mode, clock.NowUs);
        Record(command, result with { Duration = clock.Elapsed - startedAt });
    }

    /// <summary>Reserves a worker thread for a command. <see cref="StartAsync"/> must follow.</summary>
    /// <inheritdoc cref="CommandRunner.Reserve"/>
    public void Reserve(PendingCommand command, Action onReserved)
    {
        Interlocked.Increment(ref _offloadedCount);
        runner.Reserve(command.Mode, onReserved);
    }

    /// <summary>Starts a run on the reserved thread. If its mode is pinned, call this on the loop.</summary>
    /// <param name="onFinished">Called on the worker thread. The caller must pass it to <see cref="Record"/>.</param>
    public Task StartAsync(PendingCommand command, Action<RunResult> onFinished)
    {
        var mode = command.Mode;
        var pinned = mode.IsPinned ? logTail.Pin() : null;
        var pinnedAtUs = clock.NowUs;
        return runner.StartAsync(mode, () =>
        {
            var startedAt = clock.Elapsed;
            var result = Run(command, mode, pinned is null ? clock.NowUs : pinnedAtUs, pinned);
            pinned?.Dispose();
            onFinished(result with { Duration = clock.Elapsed - startedAt });
            Interlocked.Decrement(ref _offloadedCount);
        });
    }

    /// <summary>Tells a command how its run has ended. Only the command's owner may call it.</summary>
    public void Record(PendingCommand command, RunResult result)
    {
        if (result.Interruption is { } reason)
        {
            command.Interrupt(reason);
        }
        else if (result.Failure is { } failure)
        {
            command.Fail(Describe(failure));
        }
        else
        {
            command.OnExecuted(result.Duration);
            CountExecution(command);
        }
    }

    private RunResult Run(PendingCommand command, ExecutionMode mode, long nowUs, PinnedState? pinned = null)
    {
        var txn = command.PrepareRun(_transactions);
        txn.BeginAt(nowUs, pinned);
        return runner.Run(ref command, txn, mode);
    }

    // Takes a command that the loop has not seen yet through the modes that do not need the loop.
    private Task ContinueAsync(PendingCommand command)
    {
        if (command.Failure is { } failure)
        {
            queue.Reject(command, failure);
        }
        else if (command is { IsExecuted: false, Mode: ExecutionMode.ThreadPool or ExecutionMode.Dedicated })
        {
            return ExecuteOnWorkerAsync(command);
        }
        else
        {
            queue.Enqueue(command);
        }

        return Task.CompletedTask;
    }

    private Task ExecuteOnWorkerAsync(PendingCommand command)
    {
        // A run on the thread pool has nothing to wait for, so it starts within Reserve.
        var isOnThreadPool = command.Mode == ExecutionMode.ThreadPool;
        var running = Task.CompletedTask;
        command.Wait = (WaitReason.Worker, command.ArrivedAt);
        Reserve(command, () => running = StartAsync(command, OnFinished));
        return isOnThreadPool ? running : Task.CompletedTask;

        void OnFinished(RunResult result)
        {
            Record(command, result);
            _ = ContinueAsync(command);
        }
    }

    private string Describe(Exception failure)
    {
        if (failure is CorruptionException or ExecutionAbortedException)
        {
            return (failure as ExecutionAbortedException)?.Description ?? StoreHealth.DamagedDataMessage;
        }

        log.CommandFailed(failure);
        return "The command failed unexpectedly; see the leader's log for details.";
    }

    private void CountExecution(PendingCommand command)
    {
        if (command.IsReadOnly)
        {
            return;
        }

        Interlocked.Increment(ref _writeExecutions);
        if (command.ConflictCount > 0)
        {
            Interlocked.Increment(ref _writeReexecutions);
        }
    }
}
