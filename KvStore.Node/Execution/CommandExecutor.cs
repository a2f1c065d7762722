using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>Runs the handlers of submitted commands, and chooses the thread that runs each one.</summary>
/// <remarks>
/// <para>
/// Writes use optimistic concurrency control. A command is <i>executed</i> before it is queued: its handler reads the
/// log tail and buffers its writes in a <see cref="Transaction"/>. On the replication loop, <see cref="Proposer"/> then
/// <i>validates</i> that nothing the handler read has changed. If something has, the command is <i>re-executed</i>.
/// </para>
/// <para>Execution starts on the cheapest thread, and starts over on the next one when it exceeds a limit:</para>
/// <list type="number">
/// <item>
/// <see cref="ExecutionThread.Inline"/>: cached data only, and at most <see cref="MaxSharedThreadSteps"/> steps. Most
/// commands finish here without a thread switch.
/// </item>
/// <item><see cref="ExecutionThread.ThreadPool"/>: disk reads are allowed, with the same step budget.</item>
/// <item>
/// <see cref="ExecutionThread.Dedicated"/>: no limits. A command that is submitted as
/// <see cref="PendingCommand.IsLongRunning"/> starts here.
/// </item>
/// </list>
/// <para>
/// A command whose first key is contended (see <see cref="ContendedKeys"/>) is <i>deferred</i>: it is queued without
/// being executed, and the loop executes it with the inline limits. Writes to a hot key therefore execute only once.
/// </para>
/// <para>
/// A long-running command is re-executed on a dedicated thread. Every other command is re-executed on the
/// <see cref="ExecutionThread.Loop"/>, where no other write can interleave, so one re-execution is enough.
/// </para>
/// <para>
/// A transaction interrupts a handler that exceeds a limit by throwing <see cref="OffloadRequiredException"/>.
/// <see cref="RunHandler"/> turns that exception into an <see cref="ExecutionOutcome"/>.
/// </para>
/// </remarks>
/// <param name="logTail">The view that handlers read. It includes entries that are not committed yet.</param>
/// <param name="queue">Receives each command once it has been executed or deferred.</param>
internal sealed class CommandExecutor(
    KeySource logTail, CommandQueue queue, ClusterTime clock, INodeThreads threads, ILogger log)
{
    /// <summary>
    /// The budget, in <see cref="ExecutionBudget.Steps"/>, of a command on a shared thread: a few milliseconds of work.
    /// </summary>
    public const int MaxSharedThreadSteps = 5_000;

    // Re-execution can need more steps than the first attempt. A command that exceeds this budget is long-running.
    private const int MaxReexecutionSteps = 10 * MaxSharedThreadSteps;

    private int _offloadedCount;
    private long _writeExecutions;
    private long _writeReexecutions;

    /// <summary>The number of times that the handler of a write command has run to completion. Thread-safe.</summary>
    public long WriteExecutions => Volatile.Read(ref _writeExecutions);

    /// <summary>How many <see cref="WriteExecutions"/> repeated one that failed validation. Thread-safe.</summary>
    public long WriteReexecutions => Volatile.Read(ref _writeReexecutions);

    /// <summary>The number of commands that are running on a worker thread or waiting for one. Thread-safe.</summary>
    public int OffloadedCount => Volatile.Read(ref _offloadedCount);

    /// <summary>Returns the reason to give a client whose command could not be executed.</summary>
    public static string DescribeFailure(PendingCommand command) => command.Outcome == ExecutionOutcome.DataDamaged
        ? StoreHealth.DamagedDataMessage
        : "The command failed unexpectedly; see the leader's log for details.";

    /// <summary>Sets the step budget and the disk access that a transaction is allowed on a kind of thread.</summary>
    public static void ApplyLimits(Transaction txn, ExecutionThread thread)
    {
        // Re-execution on the loop is allowed to read the disk but almost never does: the first execution has brought
        // its keys into the cache, and a handler rarely reads different keys the second time.
        txn.Budget.IsCacheOnly = thread == ExecutionThread.Inline;
        txn.Budget.MaxSteps = thread switch
        {
            ExecutionThread.Inline or ExecutionThread.ThreadPool => MaxSharedThreadSteps,
            ExecutionThread.Loop => MaxReexecutionSteps,
            _ => long.MaxValue,
        };
    }

    /// <summary>
    /// Executes or defers a command, and queues it for the replication loop. <see cref="PendingCommand.Completion"/>
    /// delivers the result. Thread-safe.
    /// </summary>
    /// <returns>
    /// A task that completes when the client's next command can be submitted without overtaking this one. The exception
    /// is a command that turned out to be <see cref="PendingCommand.IsLongRunning"/>: it might not be queued yet, so
    /// the caller must also wait for its result to preserve the order.
    /// </returns>
    public Task SubmitAsync(PendingCommand command)
    {
        queue.OnSubmitted();
        var isContended = queue.ContendedKeys.Add(command);
        if (command.IsLongRunning)
        {
            return ExecuteOnWorkerAsync(command, EnqueueOrReject);
        }

        // A settings change has no handler.
        var shouldExecute = command.Execute is not null && !isContended;
        if (shouldExecute && Execute(command, ExecutionThread.Inline) == ExecutionOutcome.NeedsOffload)
        {
            return ExecuteOnWorkerAsync(command, EnqueueOrReject);
        }

        EnqueueOrReject(command);
        return Task.CompletedTask;
    }

    /// <summary>
    /// Executes a submitted command from scratch: on a dedicated thread if it is long-running, otherwise on the thread
    /// pool first. Thread-safe.
    /// </summary>
    /// <param name="onExecuted">Called on the worker thread, whatever the <see cref="PendingCommand.Outcome"/>.</param>
    /// <returns>A task that completes when the first of those threads is done with the command.</returns>
    public Task ExecuteOnWorkerAsync(PendingCommand command, Action<PendingCommand> onExecuted)
    {
        Interlocked.Increment(ref _offloadedCount);
        var thread = command.IsLongRunning ? ExecutionThread.Dedicated : ExecutionThread.ThreadPool;
        return threads.RunOnWorkerAsync(Run, command.IsLongRunning);

        void Run()
        {
            if (Execute(command, thread) == ExecutionOutcome.NeedsOffload && !command.IsLongRunning)
            {
                command.IsLongRunning = true;
                _ = ExecuteOnWorkerAsync(command, onExecuted);
            }
            else
            {
                onExecuted(command);
            }

            Interlocked.Decrement(ref _offloadedCount);
        }
    }

    /// <summary>Runs a command's handler on this thread, and sets <see cref="PendingCommand.Outcome"/>.</summary>
    /// <param name="thread">The kind of thread whose limits apply.</param>
    /// <exception cref="StorageException">A disk read failed on the loop; the process must exit.</exception>
    public ExecutionOutcome Execute(PendingCommand command, ExecutionThread thread)
    {
        var outcome = RunHandler(command, thread);
        command.Outcome = outcome;
        return outcome;
    }

    private void EnqueueOrReject(PendingCommand command)
    {
        if (command.Outcome is ExecutionOutcome.Failed or ExecutionOutcome.DataDamaged)
        {
            queue.Reject(command, DescribeFailure(command));
        }
        else
        {
            queue.Enqueue(command);
        }
    }

    private ExecutionOutcome RunHandler(PendingCommand command, ExecutionThread thread)
    {
        try
        {
            var txn = command.Transaction ??= new Transaction(logTail);
            txn.Begin(clock.NowMs);
            ApplyLimits(txn, thread);

            // A blocking command can keep state between executions, so it must not mistake a miss for a missing key.
            txn.ContinuesAfterCacheMiss = command.BlockingKeys is null;
            command.Execute!(txn);
            if (txn.HasCacheMiss)
            {
                return ExecutionOutcome.NeedsOffload;
            }

            txn.CreateEntry();
            CountExecution(command);
            return ExecutionOutcome.Completed;
        }
        catch (OffloadRequiredException)
        {
            return ExecutionOutcome.NeedsOffload;
        }
        catch (CorruptionException)
        {
            return ExecutionOutcome.DataDamaged;
        }
        catch (StorageException) when (thread == ExecutionThread.Loop)
        {
            throw; // A disk failure on the loop is fatal; see LoopThread.
        }
        catch (Exception e)
        {
            log.CommandFailed(e);
            return ExecutionOutcome.Failed;
        }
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
