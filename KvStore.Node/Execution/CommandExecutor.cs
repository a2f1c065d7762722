using KvStore.Node.Integrity;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// Runs the handlers of the commands that the replication loop orders: writes, and the reads that must not overtake
/// one. Used only on the loop.
/// </summary>
/// <remarks>
/// A command runs on the loop, in its batch: its handler reads the log tail and buffers its writes in a
/// <see cref="Transaction"/>, and no other write can come between that and its entry. Only a command that needs the
/// disk or takes long moves to a worker thread. The loop then <i>validates</i> that nothing it has read there has
/// changed. If something has, <see cref="ExecutionPolicy"/> chooses the next run.
/// </remarks>
/// <param name="logTail">The view that handlers read. It includes entries that are not committed yet.</param>
internal sealed class CommandExecutor(KeySource logTail, CommandRunner runner, ClusterTime clock, ILogger log)
{
    // One command after another runs in it, and so finds the metadata of the previous one's collections decoded.
    private Transaction _shared = new(logTail);
    private PendingCommand? _lastRun;
    private int _offloadedCount;
    private long _writeExecutions;
    private long _writeReexecutions;

    /// <summary>How often the handler of a write command has run to completion. Thread-safe.</summary>
    public long WriteExecutions => Volatile.Read(ref _writeExecutions);

    /// <summary>How many <see cref="WriteExecutions"/> repeated one that had conflicted. Thread-safe.</summary>
    public long WriteReexecutions => Volatile.Read(ref _writeReexecutions);

    /// <summary>The number of commands that are running on a worker thread or waiting for one. Thread-safe.</summary>
    public int OffloadedCount => Volatile.Read(ref _offloadedCount);

    /// <summary>Runs a command's handler on the loop, in the command's <see cref="PendingCommand.Mode"/>.</summary>
    /// <param name="now">The current monotonic time.</param>
    /// <exception cref="StorageException">A disk read failed; the process must exit.</exception>
    public void Execute(PendingCommand command, TimeSpan now)
    {
        if (_lastRun != command)
        {
            ReclaimTransaction();
            _lastRun = command;
        }

        command.BeginRun(_shared);
        Record(command, Run(command, command.Mode, clock.ToClusterTimeUs(now)));
    }

    /// <summary>Lets go of the last command of a batch, and of all that it has read and written.</summary>
    public void EndBatch()
    {
        if (_lastRun is not null)
        {
            ReclaimTransaction();
            _shared.Clear();
            _lastRun = null;
        }
    }

    /// <summary>Reserves a worker thread for a command. <see cref="Start"/> must follow.</summary>
    /// <inheritdoc cref="CommandRunner.Reserve"/>
    public void Reserve(PendingCommand command, Action onReserved)
    {
        Interlocked.Increment(ref _offloadedCount);
        runner.Reserve(command.Mode, onReserved);
    }

    /// <summary>Starts a run on the reserved thread.</summary>
    /// <param name="onFinished">Called on the worker thread. The caller must pass it to <see cref="Record"/>.</param>
    public void Start(PendingCommand command, Action<RunResult> onFinished)
    {
        var mode = command.Mode;
        var pinned = mode.IsPinned ? logTail.Pin() : null;
        var pinnedAtUs = clock.NowUs;
        var txn = new Transaction(logTail);
        txn.BeginAt(pinnedAtUs); // The loop asks it for the expiries that it has met, even before the worker starts.
        command.BeginRun(txn);
        _ = runner.StartAsync(mode, () =>
        {
            var startedAt = clock.Elapsed;
            var result = Run(command, mode, pinned is null ? clock.NowUs : pinnedAtUs, pinned);
            pinned?.Dispose();
            command.AddRunTime(clock.Elapsed - startedAt);
            onFinished(result);
            Interlocked.Decrement(ref _offloadedCount);
        });
    }

    /// <summary>Tells a command how its run has ended.</summary>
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
            command.OnExecuted();
            if (!command.IsReadOnly)
            {
                _writeExecutions++;
                _writeReexecutions += command.ConflictCount > 0 ? 1 : 0;
            }
        }
    }

    // A command that has run but has to wait, as for space, keeps its transaction until it is validated.
    private void ReclaimTransaction()
    {
        if (_lastRun?.Transaction == _shared)
        {
            _shared = new Transaction(logTail);
        }
    }

    private RunResult Run(PendingCommand command, ExecutionMode mode, long nowUs, PinnedState? pinned = null)
    {
        var txn = command.Transaction!;
        txn.Caller = null;
        txn.Budget = new();
        txn.BeginAt(nowUs, pinned);
        return runner.Run(ref command, txn, mode);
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
}
