using KvStore.Node.Replication;
using KvStore.Node.Runtime;

namespace KvStore.Node.Execution;

/// <summary>
/// Chooses the command that <see cref="Proposer"/> handles next. That is the oldest one in the queue, except while a
/// command that is too expensive for the loop is away on a worker thread. Used only on the replication loop.
/// </summary>
/// <remarks>
/// <para>
/// The later commands of the same <see cref="CommandPipeline"/> wait until the offloaded command is <i>sequenced</i>:
/// appended to the log, blocked, or given a result. Other clients continue.
/// </para>
/// <para>
/// During an <i>exclusive</i> execution, all commands wait, so that no write can conflict with it. The loop keeps
/// replicating and confirming reads. The command is validated afterwards like any other, so an exclusive execution can
/// be abandoned at any time without affecting isolation.
/// </para>
/// </remarks>
internal sealed class CommandScheduler(
    CommandQueue commands, CommandExecutor executor, ClusterTime clock, INodeThreads threads)
{
    /// <summary>The number of failed validations after which a long-running command executes exclusively.</summary>
    public const int ConflictsBeforeExclusive = 2;

    /// <summary>The longest time for which one exclusive execution holds other commands back.</summary>
    public static readonly TimeSpan ExclusiveTimeout = TimeSpan.FromSeconds(5);

    private readonly ConcurrentQueue<PendingCommand> _returned = new(); // Filled by worker threads.
    private readonly Queue<PendingCommand> _resumed = new(); // These are older than the commands in the queue.
    private int _heldBackCount; // How many of the queued commands have waited for an exclusive execution.

    /// <summary>The command that is executing exclusively; null if there is none.</summary>
    public PendingCommand? Exclusive { get; private set; }

    /// <summary>When the exclusive execution times out; <see cref="TimeSpan.MaxValue"/> if there is none.</summary>
    public TimeSpan ExclusiveDeadline { get; private set; } = TimeSpan.MaxValue;

    /// <summary>Whether all commands wait, because a large write must not be interrupted again.</summary>
    public bool IsPaused { get; set; }

    /// <summary>
    /// Sets a dequeued command aside, and with it the later commands of its pipeline, until it is resumed or sequenced.
    /// </summary>
    public static void Suspend(PendingCommand command) => command.Pipeline?.Current = command;

    /// <summary>Returns whether <see cref="Dequeue"/> might return a command.</summary>
    /// <param name="allowBlocked">Whether blocked commands can be retried.</param>
    public bool HasPending(bool allowBlocked)
    {
        var hasWaiting =
            commands.QueuedCount > 0 || _resumed.Count > 0 || (allowBlocked && commands.Blocked.HasReadyKeys);
        return (hasWaiting && Exclusive is null && !IsPaused) || !_returned.IsEmpty;
    }

    /// <summary>
    /// Returns the next command, or null if none can proceed. The caller must pass the command to
    /// <see cref="Offload"/>, <see cref="Suspend"/> or <see cref="OnSequenced"/>.
    /// </summary>
    /// <param name="allowBlocked">Whether blocked commands can be retried.</param>
    /// <param name="allowSettingsChange">Whether the command can be a settings change.</param>
    public PendingCommand? Dequeue(bool allowBlocked, bool allowSettingsChange)
    {
        while (_returned.TryDequeue(out var returned))
        {
            if (returned == Exclusive)
            {
                EndExclusive();
                return returned;
            }

            _resumed.Enqueue(returned);
        }

        if (Exclusive is not null || IsPaused)
        {
            return null;
        }

        // A blocked command whose key is ready goes first, so that a later command cannot take its value.
        if (allowBlocked && commands.Blocked.DequeueReady() is { } unblocked)
        {
            return unblocked;
        }

        // The commands that waited for the last exclusive execution go before the resumed ones, any of which might
        // start another.
        while (_heldBackCount > 0 && commands.Dequeue(allowSettingsChange) is { } heldBack)
        {
            _heldBackCount--;
            if (!TryPark(heldBack))
            {
                return heldBack;
            }
        }

        if (_resumed.TryDequeue(out var resumed))
        {
            return resumed;
        }

        while (commands.Dequeue(allowSettingsChange) is { } command)
        {
            if (!TryPark(command))
            {
                return command;
            }
        }

        return null;
    }

    /// <summary>Executes a command on a worker thread, after which <see cref="Dequeue"/> returns it again.</summary>
    /// <param name="isExclusive">Whether all other commands wait for it.</param>
    public void Offload(PendingCommand command, bool isExclusive)
    {
        Suspend(command);
        if (isExclusive)
        {
            Invariant.Check(Exclusive is null, $"Isolation: two commands would execute exclusively at {clock.NowMs}.");
            Exclusive = command;
            ExclusiveDeadline = clock.Elapsed + ExclusiveTimeout;
        }

        _ = executor.ExecuteOnWorkerAsync(command, OnExecuted);
    }

    /// <summary>Makes <see cref="Dequeue"/> return a suspended command again.</summary>
    public void Resume(PendingCommand command) => _resumed.Enqueue(command);

    /// <summary>Ends a pause, if there is one. The commands that it held back go first.</summary>
    public void Unpause()
    {
        _heldBackCount = IsPaused ? commands.QueuedCount : _heldBackCount;
        IsPaused = false;
    }

    /// <summary>Records that a command is sequenced, and resumes the next command of its pipeline.</summary>
    public void OnSequenced(PendingCommand command)
    {
        commands.ContendedKeys.Remove(command);
        if (command.Pipeline is { } pipeline && pipeline.Current == command)
        {
            pipeline.Current = null;
            if (pipeline.Waiting.TryDequeue(out var next))
            {
                pipeline.Current = next;
                _resumed.Enqueue(next);
            }
        }
    }

    /// <summary>Stops holding commands back. If the exclusive command is still executing, it continues.</summary>
    public void EndExclusive()
    {
        _heldBackCount = commands.QueuedCount;
        Exclusive = null;
        ExclusiveDeadline = TimeSpan.MaxValue;
    }

    // Sets a command aside if an earlier command of its pipeline is not sequenced yet.
    private static bool TryPark(PendingCommand command)
    {
        if (command.Pipeline is not { Current: not null } pipeline)
        {
            return false;
        }

        pipeline.Waiting.Enqueue(command);
        return true;
    }

    // Runs on the worker thread.
    private void OnExecuted(PendingCommand command)
    {
        _returned.Enqueue(command);
        threads.Wake();
    }
}
