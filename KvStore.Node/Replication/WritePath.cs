using KvStore.Node.Configuration;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The part of a <see cref="Replica"/> that takes a command from the queue to its result, and the node's own sources
/// of commands. Members must be used on the loop unless they are documented as thread-safe.
/// </summary>
internal sealed class WritePath
{
    private readonly RaftStatus _raft;
    private readonly ReplicaPolicies _policies;
    private readonly WriteStatistics _statistics;
    private readonly ClusterTime _clock;
    private readonly TimeProvider _time;
    private readonly PipelineTurns _turns;
    private readonly WriteAdmission _admission;

    // What the latest ProposeIfAllowed has found. The rest of its iteration can change that.
    private TimeSpan _batchDelay;
    private WaitReason _queueWait;
    private bool _wasTransferring;
    private bool _hasProposed;

    /// <param name="reads">Confirms the results of commands that wrote nothing.</param>
    public WritePath(
        ReplicaOptions options,
        NodeStore store,
        RaftNode raftNode,
        ReplicaPolicies policies,
        PendingReads reads,
        WriteStatistics statistics,
        FailoverRecorder failovers,
        CommandRunner runner,
        BackgroundPacer pacer,
        ReplicaInbox inbox,
        INodeThreads threads,
        ClusterTime clock,
        TimeProvider time,
        ILogger log)
    {
        _raft = raftNode.Status;
        _policies = policies;
        _statistics = statistics;
        _clock = clock;
        _time = time;
        var logTail = store.State.LogTail;
        Queue = new CommandQueue(options.Limits, logTail, pacer, clock, time, threads);
        Executor = new CommandExecutor(logTail, runner, clock, log);
        Waits = new WriteWaits(time);
        _turns = new PipelineTurns(clock);
        Scheduler = new CommandScheduler(
            Queue, Executor, runner, _turns, Waits, clock, threads, options.MaxCommandTime);

        Expiration = new ExpirationSweeper(store, Queue, clock);
        IndexBuilds = new IndexBuildDriver(logTail, Queue, clock);
        ClockStepper = new ClockStepper(_raft, logTail, Queue, log);
        Evictor = new Evictor(store.State, _raft, Queue, policies.Quota, clock, inbox.RunOnWorker, log);

        Fences = new AttemptFences(_raft, clock);
        Recovery = new SessionRecovery(store, _raft, Fences, reads, clock, inbox.RunOnWorker)
        {
            OnRecoveredAfterFailover = failovers.OnSessionRecovered,
        };

        Pending = new PendingWrites(_raft, Queue, statistics);
        var appender = new LogAppender(options, store, raftNode, Queue.Blocked, Pending, clock);
        var largeWrites = new LargeWrites(options, _raft, Queue, Scheduler, appender, clock);
        _admission = new WriteAdmission(
            options, store, _raft, Queue, Scheduler, largeWrites, reads, Fences, policies, Evictor, clock);
        Proposer = new Proposer(
            options, _raft, Queue, Scheduler, _turns, Executor, appender, reads, _admission, largeWrites, pacer, clock);
    }

    /// <summary>The entry point for writes: the commands that are waiting for the loop. Thread-safe.</summary>
    public CommandQueue Queue { get; }

    /// <summary>Decides which command runs next.</summary>
    public CommandScheduler Scheduler { get; }

    /// <summary>Runs the commands, and counts that.</summary>
    public CommandExecutor Executor { get; }

    /// <summary>Appends what the commands have written to the log.</summary>
    public Proposer Proposer { get; }

    /// <summary>The logged writes that wait for their quorum.</summary>
    public PendingWrites Pending { get; }

    /// <summary>For how long writes wait before they are logged, and why.</summary>
    public WriteWaits Waits { get; }

    /// <summary>The attempts of proxies that may no longer write.</summary>
    public AttemptFences Fences { get; }

    /// <summary>Finds the replies that a proxy has lost with a leader or a connection.</summary>
    public SessionRecovery Recovery { get; }

    /// <summary>The sweeper of expired keys, which the owner of the loop calls periodically.</summary>
    public ExpirationSweeper Expiration { get; }

    public IndexBuildDriver IndexBuilds { get; }

    public ClockStepper ClockStepper { get; }

    /// <summary>Keeps the databases within their limits while this node leads.</summary>
    public Evictor Evictor { get; }

    /// <summary>Whether commands are left over, or what they were waiting for has happened in this iteration.</summary>
    public bool NeedsIteration => (_wasTransferring && !_raft.IsTransferringLeadership)
        || (_queueWait == WaitReason.PreviousLease && !_admission.MustOutwaitPreviousLease)
        || (_queueWait == WaitReason.HeadroomReports && !_policies.Quota.IsAwaitingReports)
        || (_hasProposed && Proposer.HasPending);

    /// <summary>Runs the queued commands, unless they must wait or a batch is still being collected.</summary>
    public void ProposeIfAllowed()
    {
        var mayDelayBatch = Scheduler.QueueWait == WaitReason.None
            && !_turns.HasYielded
            && _admission is { HasApplyBacklog: false, NextTimer: null };
        _batchDelay = mayDelayBatch ? Queue.GetBatchDelay(Executor.OffloadedCount) : TimeSpan.Zero;
        _wasTransferring = _raft.IsTransferringLeadership;
        _queueWait = _admission.GetQueueWait(isCollecting: _batchDelay > TimeSpan.Zero);
        _hasProposed = _queueWait == WaitReason.None;
        if (_hasProposed)
        {
            Proposer.ProposePending(_policies.Disk.SyncMs);
            _queueWait = _admission.HasApplyBacklog ? WaitReason.ApplyBacklog : Scheduler.QueueWait;
        }

        Waits.SetQueueWait(_queueWait);
    }

    /// <summary>Completes the writes that the followers' acknowledgements have given their quorum.</summary>
    public void OnFollowerProgress(ReadOnlyList<ProgressUpdate> updates)
    {
        if (updates.Count == 0)
        {
            return;
        }

        // All updates are recorded before any write completes, so that its timeline lists every acknowledgement.
        var now = _time.GetTimestamp();
        foreach (var update in updates)
        {
            _statistics.OnProgress(update, now);
        }

        foreach (var update in updates)
        {
            if (update.IsVisible)
            {
                Pending.CompleteAcknowledged(update.FirstIndex, update.LastIndex);
            }
        }
    }

    /// <summary>Completes the writes that the iteration's fsync or the passing of time has decided.</summary>
    public void CompleteReady()
    {
        Proposer.CheckExclusiveExecution();
        Pending.CompleteReady(_clock.Elapsed);
    }

    /// <summary>Returns how long the loop may sleep, unless <see cref="NeedsIteration"/>.</summary>
    public TimeSpan GetWait(TimeSpan now)
    {
        var deadline = TimeSpans.Min(Scheduler.ExclusiveDeadline, Pending.NextDeadline);
        if (_hasProposed && _admission.NextTimer is { } admissionTimer)
        {
            deadline = TimeSpans.Min(deadline, admissionTimer);
        }

        return _batchDelay > TimeSpan.Zero ? TimeSpans.Min(deadline - now, _batchDelay) : deadline - now;
    }

    /// <summary>Rejects all commands from now on. The outcome of those that are logged is unknown.</summary>
    public void Stop(WriteResult.Rejected rejection)
    {
        Proposer.Stop(rejection);
        Pending.CompleteAllAsUnknown(rejection.Reason);
    }
}
