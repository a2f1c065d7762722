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
    /// <summary>
    /// The number of dedicated threads for writes, and of those for reads, which so never wait for a write. It also
    /// bounds the memory of large commands.
    /// </summary>
    public const int MaxDedicatedThreads = 2;

    private readonly Reservations _forWrites = new();
    private readonly Reservations _forReads = new();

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
        if (!mode.IsOnDedicatedThread || GetReservations(mode).TryReserve(onReserved))
        {
            onReserved();
        }
    }

    /// <summary>Like <see cref="Reserve"/> for a dedicated thread, but only if one is free now.</summary>
    public bool TryReserve(ExecutionMode mode) => GetReservations(mode).TryReserve(onReserved: null);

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
        if (mode.IsOnDedicatedThread)
        {
            GetReservations(mode).Release()?.Invoke();
        }
    }

    private Reservations GetReservations(ExecutionMode mode) => mode.IsPinned ? _forReads : _forWrites;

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

            txn.Caller?.ThrowIfAborted(txn.Budget.Steps);
            if (clock.Elapsed >= deadline)
            {
                throw new ExecutionAbortedException(
                    $"ERR The command exceeded the time limit of {maxRunTime.TotalSeconds} s (COMMAND_TIMEOUT_MS). "
                    + "Nothing was changed. Split it into smaller ones, for example with SCAN.");
            }
        };
    }

    private sealed class Reservations
    {
        private readonly Lock _lock = new();
        private readonly Queue<Action> _waiting = new();
        private int _count;

        // Returns false if no thread is free. The callback, if there is one, then waits.
        public bool TryReserve(Action? onReserved)
        {
            lock (_lock)
            {
                if (_count < MaxDedicatedThreads)
                {
                    _count++;
                    return true;
                }

                if (onReserved is not null)
                {
                    _waiting.Enqueue(onReserved);
                }

                return false;
            }
        }

        // Returns the callback that takes the reservation over, if any.
        public Action? Release()
        {
            lock (_lock)
            {
                _count -= _waiting.TryDequeue(out var next) ? 0 : 1;
                return next;
            }
        }
    }
}
