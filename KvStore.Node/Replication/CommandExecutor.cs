using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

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
/// A long-running command is re-executed on a dedicated thread and queued again. Every other command is re-executed on
/// the <see cref="ExecutionThread.Loop"/>, where no other write can interleave, so one re-execution is enough.
/// </para>
/// <para>
/// A transaction interrupts a handler that exceeds a limit by throwing <see cref="OffloadRequiredException"/>.
/// <see cref="RunHandler"/> turns that exception into an <see cref="ExecutionOutcome"/>.
/// </para>
/// </remarks>
/// <param name="logTail">The view that handlers read. It includes entries that are not committed yet.</param>
/// <param name="queue">Receives each command once it has been executed.</param>
internal sealed class CommandExecutor(
    IKeySource logTail, CommandQueue queue, ClusterTime clock, IReplicaOutput output, ILogger log)
{
    /// <summary>
    /// The budget, in <see cref="Transaction.Steps"/>, of a command on a shared thread: a few milliseconds of work.
    /// </summary>
    public const int MaxSharedThreadSteps = 5_000;

    /// <summary>The reason given to a client whose command ended as <see cref="ExecutionOutcome.Failed"/>.</summary>
    public const string FailureReason = "The command failed unexpectedly; see the leader's log for details.";

    // Re-execution can need more steps than the first attempt. A command that exceeds this budget is rejected.
    private const int MaxReexecutionSteps = 10 * MaxSharedThreadSteps;

    private int _offloadedCount;

    /// <summary>The number of commands that are running on a worker thread or waiting for one. Thread-safe.</summary>
    public int OffloadedCount => Volatile.Read(ref _offloadedCount);

    /// <summary>Sets the step budget and the disk access that a transaction is allowed on a kind of thread.</summary>
    public static void ApplyLimits(Transaction txn, ExecutionThread thread)
    {
        // Re-execution on the loop is allowed to read the disk but almost never does: the keys that changed are in
        // memory, the others are in the read set, and a handler rarely reads different keys the second time.
        txn.IsCacheOnly = thread == ExecutionThread.Inline;
        txn.StepBudget = thread switch
        {
            ExecutionThread.Inline or ExecutionThread.ThreadPool => MaxSharedThreadSteps,
            ExecutionThread.Loop => MaxReexecutionSteps,
            _ => long.MaxValue,
        };
    }

    /// <summary>
    /// Executes a command and queues it for the replication loop. <see cref="PendingCommand.Completion"/> delivers the
    /// result. Thread-safe.
    /// </summary>
    /// <returns>
    /// A task that completes when the client's next command can be submitted without overtaking this one. The exception
    /// is a command that turned out to be <see cref="PendingCommand.IsLongRunning"/>: it might not be queued yet, so
    /// the caller must also wait for its result to preserve the order.
    /// </returns>
    public Task SubmitAsync(PendingCommand command)
    {
        queue.OnSubmitted();
        if (command.IsLongRunning)
        {
            return ExecuteOnWorkerAsync(command);
        }

        var outcome = ExecuteAndEnqueue(command, ExecutionThread.Inline);
        return outcome == ExecutionOutcome.NeedsOffload ? ExecuteOnWorkerAsync(command) : Task.CompletedTask;
    }

    /// <summary>
    /// Executes a submitted command from scratch and queues it: on a dedicated thread if it is long-running, otherwise
    /// on the thread pool. Thread-safe.
    /// </summary>
    public Task ExecuteOnWorkerAsync(PendingCommand command)
    {
        Interlocked.Increment(ref _offloadedCount);
        var thread = command.IsLongRunning ? ExecutionThread.Dedicated : ExecutionThread.ThreadPool;
        return output.RunOnWorkerAsync(() => ExecuteOffloaded(command, thread), command.IsLongRunning);
    }

    /// <summary>Re-executes a command that failed validation. Must be called on the replication loop.</summary>
    /// <exception cref="StorageException">A disk read failed; the process must exit.</exception>
    public ExecutionOutcome Reexecute(PendingCommand command) => RunHandler(command, ExecutionThread.Loop);

    private void ExecuteOffloaded(PendingCommand command, ExecutionThread thread)
    {
        if (ExecuteAndEnqueue(command, thread) == ExecutionOutcome.NeedsOffload)
        {
            command.IsLongRunning = true;
            _ = ExecuteOnWorkerAsync(command);
        }

        Interlocked.Decrement(ref _offloadedCount);
    }

    private ExecutionOutcome ExecuteAndEnqueue(PendingCommand command, ExecutionThread thread)
    {
        // A settings change has no handler.
        var outcome = command.Execute is null ? ExecutionOutcome.Completed : RunHandler(command, thread);
        if (outcome == ExecutionOutcome.Completed)
        {
            queue.Enqueue(command);
        }
        else if (outcome == ExecutionOutcome.Failed)
        {
            queue.Reject(command, FailureReason);
        }

        return outcome;
    }

    private ExecutionOutcome RunHandler(PendingCommand command, ExecutionThread thread)
    {
        try
        {
            var txn = BeginTransaction(command, thread);
            command.Execute!(txn);
            txn.PackWrites();
            command.ExecutionCount++;
            return ExecutionOutcome.Completed;
        }
        catch (OffloadRequiredException) when (thread != ExecutionThread.Dedicated)
        {
            return ExecutionOutcome.NeedsOffload;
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

    private Transaction BeginTransaction(PendingCommand command, ExecutionThread thread)
    {
        if (thread == ExecutionThread.Loop)
        {
            // Reusing the transaction keeps its read set, so only the keys that changed are read again.
            command.Transaction!.BeginReexecution(clock.NowMs);
        }
        else
        {
            command.Transaction = new Transaction(logTail);
            command.Transaction.Begin(clock.NowMs);
        }

        ApplyLimits(command.Transaction, thread);
        return command.Transaction;
    }
}
