using KvStore.Node.Replication;
using KvStore.Node.Runtime;

namespace KvStore.Node.Execution;

/// <summary>
/// Chooses the command that <see cref="Proposer"/> handles next. That is a change of the settings, or else the oldest
/// command whose connection has its turn (<see cref="PipelineTurns"/>) and no command away on a worker thread. Used
/// only on the loop.
/// </summary>
/// <remarks>
/// <para>
/// The later commands of the same <see cref="CommandPipeline"/> wait until the offloaded command is <i>sequenced</i>:
/// appended to the log, blocked, or given a result. Other clients continue. If it has left for the disk, the next
/// commands probably will too, and each would cost an iteration. So they <i>run ahead</i> on the thread pool, and are
/// validated when it is their turn.
/// </para>
/// <para>
/// During an <i>exclusive</i> execution, all commands wait, so that no write can conflict with it. The loop keeps
/// replicating and confirming reads. If the execution is abandoned, the command is validated like any other.
/// </para>
/// <para>
/// Holding writes back does not stop the clock. An ordinary write is validated at the time at which it is logged, and
/// runs again if something that it has found alive has expired by then. A script that takes two seconds, and reads keys
/// of which one expires every second, would never pass. An exclusive command is therefore <i>backdated</i>: it is
/// validated, and takes effect, as of the time at which its run began. No other write has been logged since, so only
/// a read could contradict that, which <see cref="TryPushWriteTime"/> prevents. A large write that pauses all others
/// is backdated too.
/// </para>
/// </remarks>
/// <param name="exclusiveTimeout">The longest time for which one exclusive execution holds other commands back.</param>
internal sealed class CommandScheduler(
    CommandQueue commands,
    CommandExecutor executor,
    CommandRunner runner,
    PipelineTurns turns,
    WriteWaits waits,
    ClusterTime clock,
    INodeThreads threads,
    TimeSpan exclusiveTimeout)
{
    // How many commands of a pipeline run ahead of one that waits for the disk, and what each may keep of its writes
    // and its reply, beyond a multiple of its request.
    private const int MaxCommandsAhead = 128;
    private const int MaxBytesAhead = 16 << 10;

    // Filled by other threads: what to do with each worker thread that has been reserved, and the runs that have ended.
    private readonly ConcurrentQueue<Action> _reserved = new();
    private readonly ConcurrentQueue<(PendingCommand Command, RunResult Result)> _finished = new();
    private readonly Queue<PendingCommand> _resumed = new(); // These are older than the commands in the queue.
    private readonly Queue<PendingCommand> _nextExclusive = new(); // Each has its thread.
    private readonly Queue<Action> _afterBackdated = new();
    private readonly List<PendingCommand>[] _held =
        [.. Enum.GetValues<WaitReason>().Select(static _ => new List<PendingCommand>())];

    private int _heldBackCount; // How many of the queued commands have waited for an exclusive execution.

    /// <summary>The command that is executing exclusively; null if there is none.</summary>
    public PendingCommand? Exclusive { get; private set; }

    /// <summary>When the exclusive execution times out; <see cref="TimeSpan.MaxValue"/> if there is none.</summary>
    public TimeSpan ExclusiveDeadline { get; private set; } = TimeSpan.MaxValue;

    /// <summary>Whether all commands wait, because a large write must not be interrupted again.</summary>
    public bool IsPaused { get; private set; }

    /// <summary>The large write that is backdated to the start of the pause; null if there is none.</summary>
    public PendingCommand? BackdatedWrite { get; private set; }

    /// <summary>Whether the log tail may lack a write that takes effect at a time that has passed.</summary>
    public bool IsBackdating => Exclusive is not null || BackdatedWrite is not null;

    /// <summary>The earliest cluster time to which a command may be backdated, because of the reads so far.</summary>
    public long MinWriteTimeMs { get; private set; }

    /// <summary>What keeps <see cref="Dequeue"/> from returning the commands in the queue, if anything does.</summary>
    public WaitReason QueueWait => Exclusive is not null ? WaitReason.ExclusiveCommand
        : IsPaused ? WaitReason.LargeWrite
        : WaitReason.None;

    /// <summary>
    /// Sets a dequeued command aside, and with it the later commands of its pipeline, until it is resumed or sequenced.
    /// </summary>
    public void Suspend(PendingCommand command, WaitReason reason)
    {
        waits.Set(command, reason);
        command.Pipeline?.Current = command;
    }

    /// <summary>Suspends a command until <see cref="Release"/> is called for its reason.</summary>
    public void Hold(PendingCommand command, WaitReason reason)
    {
        Suspend(command, reason);
        _held[(int)reason].Add(command);
    }

    /// <summary>Returns whether <see cref="Hold"/> has a command for a reason.</summary>
    public bool IsHolding(WaitReason reason) => _held[(int)reason].Count > 0;

    /// <summary>Resumes the commands that are held for a reason, in their order.</summary>
    /// <param name="isReleased">Chooses among them; null for all.</param>
    public void Release(WaitReason reason, Predicate<PendingCommand>? isReleased = null)
    {
        var held = _held[(int)reason];
        var keptCount = 0;
        for (var i = 0; i < held.Count; i++)
        {
            if (isReleased?.Invoke(held[i]) == false)
            {
                held[keptCount++] = held[i];
            }
            else
            {
                Resume(held[i]);
            }
        }

        held.RemoveRange(keptCount, held.Count - keptCount);
    }

    /// <summary>Returns whether <see cref="Dequeue"/> might return a command.</summary>
    /// <inheritdoc cref="Dequeue" path="/param"/>
    public bool HasPending(bool allowWaiting, bool allowBlocked)
    {
        var hasWaiting = commands.QueuedCount > 0
            || _resumed.Count > 0
            || turns.CanContinue
            || _nextExclusive.Count > 0
            || (allowBlocked && commands.Blocked.HasReadyKeys);
        return (hasWaiting && allowWaiting && QueueWait == WaitReason.None)
            || (_afterBackdated.Count > 0 && !IsBackdating)
            || !_reserved.IsEmpty
            || !_finished.IsEmpty;
    }

    /// <summary>
    /// Returns the next command, or null if none can proceed. The caller must pass the command to
    /// <see cref="Offload"/>, <see cref="Suspend"/>, <see cref="Hold"/> or <see cref="OnSequenced"/>.
    /// </summary>
    /// <param name="allowWaiting">
    /// False to return only the <see cref="Exclusive"/> command, for which reads may be waiting.
    /// </param>
    /// <param name="allowBlocked">Whether blocked commands can be retried.</param>
    /// <param name="allowSettingsChange">Whether the command can be a settings change.</param>
    public PendingCommand? Dequeue(bool allowWaiting, bool allowBlocked, bool allowSettingsChange)
    {
        if (!IsBackdating && _afterBackdated.TryDequeue(out var action))
        {
            action();
            return null; // The caller checks its deadline before the next one.
        }

        if (ReceiveFromWorkers() is { } exclusive)
        {
            return exclusive;
        }

        if (!allowWaiting || QueueWait != WaitReason.None)
        {
            return null;
        }

        if (commands.HasSettingsChange)
        {
            return allowSettingsChange ? commands.DequeueSettingsChange() : null;
        }

        // A blocked command whose key is ready goes first, so that a later command cannot take its value.
        if (allowBlocked && commands.Blocked.DequeueReady() is { } unblocked)
        {
            return unblocked;
        }

        // The commands that were queued during the last exclusive execution go before the next one.
        while (_heldBackCount > 0 && commands.Dequeue() is { } heldBack)
        {
            _heldBackCount--;
            if (!TryPark(heldBack))
            {
                return heldBack;
            }
        }

        // So do those that have left the queue, or a chain of exclusive executions could starve them.
        while (!turns.IsOverdue && DequeueOldest(includesQueue: _nextExclusive.Count == 0) is { } command)
        {
            if (!turns.TryYield(command))
            {
                return command;
            }

            Suspend(command, WaitReason.BulkLoad);
        }

        if (turns.Dequeue() is { } yielded)
        {
            waits.OnReleased(yielded);
            return yielded;
        }

        if (_nextExclusive.TryDequeue(out var next))
        {
            Exclusive = next;
            ExclusiveDeadline = clock.Elapsed + exclusiveTimeout;
            Start(next);
        }

        return null;
    }

    /// <summary>Executes a command on a worker thread, after which <see cref="Dequeue"/> returns it again.</summary>
    /// <param name="term">The term in which this node is the leader.</param>
    public void Offload(PendingCommand command, long term)
    {
        Suspend(command, WaitReason.Worker);
        command.OnOffloaded(term);
        executor.Reserve(command, () => SendToLoop(_reserved, () => OnThreadReserved(command)));
        if (command is { Mode.IsOnDedicatedThread: false, Pipeline: { } pipeline })
        {
            pipeline.KeysAhead.Clear();
            pipeline.KeysAhead.Add(command.KeyHash);
            foreach (var later in pipeline.Waiting.Take(MaxCommandsAhead))
            {
                RunAhead(later);
            }
        }
    }

    /// <summary>
    /// Tries to make the backdated command, if there is one, take effect no earlier than a cluster time. A read at that
    /// time can then report any expiry that it finds in the log tail.
    /// </summary>
    /// <remarks>
    /// <para>
    /// Suppose that an exclusive script starts at time 990, a lock expires at 1000, and a GET of the lock arrives at
    /// 1200. If the script has already found the lock alive, it may be renewing it as of 990. The push fails, and the
    /// GET waits for the script. If nothing that the script has found alive expires by 1200, it can as well take effect
    /// at 1200. The push succeeds, and the GET returns nil at once.
    /// </para>
    /// <para>
    /// The script's own clock stays at 990, so it may go on to find the lock alive. <see cref="Proposer"/> then
    /// validates it at <see cref="MinWriteTimeMs"/>, which is 1200, and it has to run again. Only a command's first
    /// exclusive run can be pushed, so reads cannot starve it.
    /// </para>
    /// </remarks>
    /// <returns>False if a read that meets an expiry has to wait for the backdated command.</returns>
    public bool TryPushWriteTime(long timeMs)
    {
        if (Exclusive?.ConflictCount > ExecutionPolicy.ConflictsBeforeExclusive
            || (Exclusive ?? BackdatedWrite)?.Transaction?.Clock.NextExpiryMs <= timeMs)
        {
            return false;
        }

        MinWriteTimeMs = Math.Max(MinWriteTimeMs, timeMs);
        return true;
    }

    /// <summary>Starts a read that has reserved its thread: now if it can, or after the backdated command.</summary>
    /// <remarks>
    /// There are few dedicated threads, so a read that has to wait gives its thread to other reads meanwhile. It does
    /// that only once per run. Otherwise it could starve: whenever it had a thread again, the next exclusive run might
    /// have begun. A read that keeps its thread starts before the next exclusive run does.
    /// </remarks>
    /// <param name="canStart">Whether the read can start now. It must be true unless a command is backdated.</param>
    /// <param name="start">Called on the loop, with the thread reserved.</param>
    /// <param name="hasWaited">Whether the read has already given a thread back.</param>
    public void StartRead(ExecutionMode mode, Func<bool> canStart, Action start, bool hasWaited = false)
    {
        if (canStart())
        {
            start();
        }
        else if (hasWaited || !mode.IsOnDedicatedThread)
        {
            _afterBackdated.Enqueue(start);
        }
        else
        {
            runner.Release(mode);
            _afterBackdated.Enqueue(ReserveAgain);
        }

        void ReserveAgain()
        {
            if (runner.TryReserve(mode))
            {
                start();
                return;
            }

            runner.Reserve(mode, () => SendToLoop(_reserved, () => StartRead(mode, canStart, start, hasWaited: true)));
        }
    }

    /// <summary>Makes <see cref="Dequeue"/> return a suspended command again.</summary>
    public void Resume(PendingCommand command)
    {
        waits.OnReleased(command);
        _resumed.Enqueue(command);
    }

    /// <summary>Makes all commands wait for a large write.</summary>
    /// <param name="backdated">The write, if no other has been logged since it was validated.</param>
    public void Pause(PendingCommand? backdated = null)
    {
        IsPaused = true;
        BackdatedWrite = backdated?.Transaction!.Clock.NextExpiryMs < long.MaxValue ? backdated : null;
    }

    /// <summary>Ends a pause, if there is one. The commands that it held back go first.</summary>
    public void Unpause()
    {
        if (IsPaused)
        {
            _heldBackCount = commands.QueuedCount;
        }

        IsPaused = false;
        BackdatedWrite = null;
    }

    /// <summary>Records that a command is sequenced, and resumes the next command of its pipeline.</summary>
    public void OnSequenced(PendingCommand command)
    {
        waits.Set(command, WaitReason.None);
        command.OnSequenced();
        if (command.Pipeline is { } pipeline && pipeline.Current == command)
        {
            pipeline.Current = null;
            if (pipeline.Waiting.TryDequeue(out var next))
            {
                pipeline.Current = next;
                if (next.State != CommandState.Offloaded)
                {
                    Resume(next);
                }
            }
        }
    }

    /// <summary>Stops holding commands back for the <see cref="Exclusive"/> command, whose run continues.</summary>
    public void AbandonExclusive()
    {
        Exclusive!.EndExclusive(isTimedOut: true);
        EndExclusive();
    }

    private PendingCommand? DequeueOldest(bool includesQueue)
    {
        if (_resumed.TryDequeue(out var resumed))
        {
            return resumed;
        }

        while (includesQueue && commands.Dequeue() is { } command)
        {
            if (!TryPark(command))
            {
                return command;
            }
        }

        return null;
    }

    // Sets a command aside if an earlier command of its pipeline is not sequenced yet.
    private bool TryPark(PendingCommand command)
    {
        if (command.Pipeline is not { Current: not null } pipeline)
        {
            return false;
        }

        if (pipeline.Current is { State: CommandState.Offloaded, Mode.IsOnDedicatedThread: false }
            && pipeline.Waiting.Count < MaxCommandsAhead)
        {
            RunAhead(command);
        }

        waits.Set(command, WaitReason.EarlierCommand);
        pipeline.Waiting.Enqueue(command);
        return true;
    }

    // A second command on the same key would only conflict with the first, which also loads the key for it.
    private void RunAhead(PendingCommand command)
    {
        if (command is { Mode: ExecutionMode.LoopCached, HasRunAhead: false, RunsInOrder: false }
            && (command.Key.IsEmpty || command.Pipeline!.KeysAhead.Add(command.KeyHash)))
        {
            command.OnRunningAhead();
            executor.Reserve(command, onReserved: () => Start(command));
        }
    }

    // Returns the exclusive command if its run has ended. It must be sequenced before any other.
    private PendingCommand? ReceiveFromWorkers()
    {
        while (_reserved.TryDequeue(out var onReserved))
        {
            onReserved();
        }

        while (_finished.TryDequeue(out var item))
        {
            var (command, result) = item;
            command.OnQueued();
            executor.Record(command, result);
            if (command == Exclusive)
            {
                EndExclusive();
                return command;
            }

            var wasAhead = command.Wait.Reason == WaitReason.EarlierCommand;
            var keptBytes = Math.Max(command.Transaction?.Budget.WrittenBytes ?? 0, command.ReplyBytes);
            if (wasAhead && keptBytes > (4 * command.RequestBytes) + MaxBytesAhead)
            {
                command.DiscardExecution(); // Its client is charged only for the request.
            }

            if (command.Pipeline is not { } pipeline || pipeline.Current == command)
            {
                Resume(command);
            }
        }

        return null;
    }

    private void OnThreadReserved(PendingCommand command)
    {
        if (command.Mode == ExecutionMode.Exclusive)
        {
            _nextExclusive.Enqueue(command);
        }
        else if (command.Mode.IsPinned)
        {
            // The read is sequenced when it pins the log tail, and nothing checks later which expiries it has met.
            StartRead(command.Mode, canStart: () => !IsBackdating, () => Start(command));
        }
        else
        {
            Start(command);
        }
    }

    private void Start(PendingCommand command) =>
        executor.Start(command, result => SendToLoop(_finished, (command, result)));

    private void SendToLoop<T>(ConcurrentQueue<T> queue, T item)
    {
        queue.Enqueue(item);
        threads.Wake();
    }

    private void EndExclusive()
    {
        _heldBackCount = commands.QueuedCount;
        Exclusive = null;
        ExclusiveDeadline = TimeSpan.MaxValue;
    }
}
