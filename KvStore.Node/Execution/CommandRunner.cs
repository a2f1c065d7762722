using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// Calls every handler, of reads and writes, from Redis and HTTP, within the limits of an <see cref="ExecutionMode"/>.
/// It also hands out the dedicated threads. Thread-safe.
/// </summary>
/// <param name="maxRunTime">How long one run on a dedicated thread may take.</param>
internal sealed class CommandRunner(ClusterTime clock, INodeThreads threads, TimeSpan maxRunTime)
{
    /// <summary>The number of dedicated threads, which also bounds the memory of large commands.</summary>
    public const int MaxDedicatedThreads = 3;

    private readonly Lock _lock = new();
    private readonly Queue<Action> _waiting = new();
    private int _reservedCount;

    /// <summary>Runs a handler once, on the calling thread, and creates the entry for its writes.</summary>
    /// <param name="txn">A transaction that has just begun.</param>
    /// <exception cref="StorageException">A disk read failed on the loop; the process must exit.</exception>
    public RunResult Run<THandler>(ref THandler handler, Transaction txn, ExecutionMode mode)
        where THandler : ICommandHandler
    {
        txn.Budget.IsCacheOnly = mode.IsCacheOnly;
        txn.Budget.MaxSteps = mode.MaxSteps;
        txn.Budget.Checkpoint = mode.IsOnDedicatedThread ? CreateCheckpoint(txn, mode)
            : mode == ExecutionMode.Loop ? CreateLoopCheckpoint()
            : null;
        try
        {
            handler.Execute(txn);
            if (txn.HasCacheMiss)
            {
                return new RunResult(Interruption.NeedsDisk);
            }

            txn.CreateEntry();
            return default;
        }
        catch (ExecutionInterruptedException e)
        {
            // Nothing interleaves on the loop, so another run there would meet the same conflict.
            return new RunResult(mode == ExecutionMode.Loop ? Interruption.OverBudget : e.Reason);
        }
        catch (Exception e) when (mode != ExecutionMode.Loop || e is not StorageException or CorruptionException)
        {
            // A failure means nothing if the handler has read what was never true at one time.
            return txn.IsConsistent
                ? new RunResult(Failure: e)
                : new RunResult(txn.HasCacheMiss ? Interruption.NeedsDisk : Interruption.Conflict);
        }
    }

    /// <summary>
    /// Calls back once a run in this mode can start without waiting for a dedicated thread, so that it holds up no
    /// writes and pins no state meanwhile. <see cref="StartAsync"/> or <see cref="Release"/> must follow.
    /// </summary>
    /// <param name="onReserved">Called on this thread or on any other. It must not block.</param>
    public void Reserve(ExecutionMode mode, Action onReserved)
    {
        if (mode.IsOnDedicatedThread)
        {
            lock (_lock)
            {
                if (_reservedCount == MaxDedicatedThreads)
                {
                    _waiting.Enqueue(onReserved);
                    return;
                }

                _reservedCount++;
            }
        }

        onReserved();
    }

    /// <summary>Runs work on the kind of worker thread that the mode calls for, and ends the reservation.</summary>
    public Task StartAsync(ExecutionMode mode, Action work) => threads.RunOnWorkerAsync(
        () =>
        {
            try
            {
                work();
            }
            finally
            {
                Release(mode);
            }
        },
        mode.IsOnDedicatedThread);

    /// <summary>Ends a reservation, and passes its thread to the command that has waited longest.</summary>
    public void Release(ExecutionMode mode)
    {
        if (!mode.IsOnDedicatedThread)
        {
            return;
        }

        Action? next;
        lock (_lock)
        {
            _reservedCount -= _waiting.TryDequeue(out next) ? 0 : 1;
        }

        next?.Invoke();
    }

    // Steps do not tell how long the disk takes.
    private Action CreateLoopCheckpoint()
    {
        var deadline = clock.Elapsed + ExecutionPolicy.MaxLoopTime;
        return () =>
        {
            if (clock.Elapsed >= deadline)
            {
                throw new ExecutionInterruptedException(Interruption.OverBudget);
            }
        };
    }

    private Action CreateCheckpoint(Transaction txn, ExecutionMode mode)
    {
        var deadline = clock.Elapsed + maxRunTime;
        return () =>
        {
            if (txn.ConflictsWithAllWrites && mode == ExecutionMode.Dedicated)
            {
                txn.ThrowIfInconsistent(); // This takes constant time, and saves the rest of a long run.
            }

            if (txn.Caller is { IsKilled: true })
            {
                throw new ExecutionAbortedException("ERR The client was killed. Nothing was changed.");
            }

            if (clock.Elapsed >= deadline)
            {
                throw new ExecutionAbortedException(
                    $"ERR The command exceeded the time limit of {maxRunTime.TotalSeconds} s (COMMAND_TIMEOUT_MS). "
                    + "Nothing was changed. Split it into smaller ones, for example with SCAN.");
            }
        };
    }
}
