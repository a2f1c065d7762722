using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using KvStore.Node.Configuration;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Integrity;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Search;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The body of the replication loop. Each iteration feeds commands and messages to <see cref="RaftNode"/>, processes
/// the resulting <see cref="Ready"/> against the store and the network, and completes the requests that are done.
/// </summary>
/// <remarks>
/// The class has no thread and never waits for an event, and its clock and randomness are injected, so the simulation
/// runs the same code as a real node. Members must be used on the loop unless they are documented as thread-safe.
/// </remarks>
internal sealed class Replica
{
    // A halted replica has no timers. This bounds the delay of a wait that times out.
    private static readonly TimeSpan HaltedIterationInterval = TimeSpan.FromMilliseconds(250);

    private readonly ReplicaOptions _options;
    private readonly IPeerNetwork _network;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly CommandScheduler _scheduler;
    private readonly PipelineTurns _turns;
    private readonly WriteAdmission _admission;
    private readonly Proposer _proposer;
    private readonly PendingWrites _writes;
    private readonly PendingReads _reads;
    private readonly Applier _applier;
    private readonly ClockStepper _clockStepper;
    private readonly ReplicaInbox _inbox;
    private Thread? _iteratingThread; // Null between iterations.
    private TimeSpan _nextDeadline; // Of all but the read indexes, whose timer also moves between iterations.

    /// <summary>Restores the replica from the state in a store.</summary>
    /// <param name="alarms">The node's alarms, if they must outlive this replica.</param>
    public Replica(
        ReplicaOptions options,
        NodeStore store,
        StoreHealth health,
        IPeerNetwork network,
        INodeThreads threads,
        TimeProvider time,
        Random random,
        ILogger log,
        Alarms? alarms = null)
    {
        _options = options;
        Store = store;
        Health = health;
        _network = network;
        _time = time;
        _log = log;
        Alarms = alarms ?? new Alarms(time, log);
        RaftNode = new RaftNode(options, store.StoreId, store.Log.HardState, store.Bounds, random);
        Clock = new ClusterTime(time);
        _inbox = new ReplicaInbox(threads, health, Clock);
        Statistics = new WriteStatistics(time);
        var runner = new CommandRunner(Clock, threads, options.MaxCommandTime);
        Pacer = new BackgroundPacer(time);
        store.ObserveLoad(() => Pacer.IsBusy);
        Commands = new CommandQueue(options.Limits, store.State.LogTail, Pacer, Clock, time, threads);
        Executor = new CommandExecutor(store.State.LogTail, runner, Clock, log);
        Expiration = new ExpirationSweeper(store, Commands, Clock);
        IndexBuilds = new IndexBuildDriver(store.State.LogTail, Commands, Clock);
        Search = new SearchEngine(store.State.Visible, time) { BuildLimits = options.IndexBuildLimits };
        store.State.Indexer = Search;
        _clockStepper = new ClockStepper(Raft, store.State.LogTail, Commands, log);
        _writes = new PendingWrites(Raft, Commands, Statistics);
        _reads = new PendingReads(RaftNode, options.WriteTimeout);
        Waits = new WriteWaits(time);
        _turns = new PipelineTurns(Clock);
        _scheduler = new CommandScheduler(
            Commands, Executor, runner, _turns, Waits, Clock, threads, options.MaxCommandTime);
        Policies = new ReplicaPolicies(options, store, RaftNode, network, Alarms);
        var appender = new LogAppender(options, store, RaftNode, Commands.Blocked, _writes, Clock);
        Fences = new AttemptFences(Raft, Clock);
        Failovers = new FailoverRecorder(options.NodeId, Raft, Clock, time);
        Recovery = new SessionRecovery(store, Raft, Fences, _reads, Clock, _inbox.RunOnWorker)
        {
            OnRecoveredAfterFailover = Failovers.OnSessionRecovered,
        };
        store.State.DefaultEviction = options.Eviction;
        Evictor = new Evictor(store.State, Raft, Commands, Quota, Clock, _inbox.RunOnWorker, log);
        var largeWrites = new LargeWrites(options, Raft, Commands, _scheduler, appender, Clock);
        _admission = new WriteAdmission(
            options, store, Raft, Commands, _scheduler, largeWrites, _reads, Fences, Policies, Evictor, Clock);
        _proposer = new Proposer(
            options, Raft, Commands, _scheduler, _turns, Executor, appender, _reads, _admission, largeWrites, Pacer,
            Clock);
        Comparison = new StateComparison(
            options, store, Raft, Clock, Pacer, network, _inbox.RunOnWorker, health, Alarms, log);
        Membership = new MembershipPublisher(options.NodeId, Raft, network);
        CatchUp = new CatchUpTracker(Raft);
        Sender = new MessageSender(options.Limits, store, Raft, Statistics, network, _inbox.RunOnWorker);
        var diagnosis = new ClusterDiagnosis(Raft, network, Sender.GetSnapshotProgress);
        StatusPublisher = new StatusPublisher(options, store, Raft, Membership, diagnosis, Clock, time, log);
        Reads = new ReadCoordinator(store, Raft, _reads, StatusPublisher, Clock, threads);
        ReadIndexServer = new ReadIndexServer(RaftNode, store.State, _reads, Reads, _scheduler, network, Clock);
        ReadIndexes = new ReadIndexClient(options, RaftNode, ReadIndexServer, network, threads, Clock, random);
        ReadExecutor = new ReadExecutor(
            store.State, Reads, ReadIndexes, runner, _scheduler, Pacer, Clock, action => Post(_ => action()));
        Views = new StoreViews(options.NodeId, store, Raft, Clock, health);
        LogWriter = new LogWriter(store, _writes, Statistics, Comparison.Hasher, Clock, time);
        _applier = new Applier(
            options, store.State, RaftNode, Policies.Disk, Comparison.Hasher, Clock, random, _inbox.RunOnWorker);
        Tick();
        PublishMembers();
        health.Damaged += threads.Wake;
        store.OnCorruption = e => health.ReportDamage(e.Message);
        if (health.Failure is not null)
        {
            Halt();
        }

        PublishHealth();
    }

    /// <summary>The Raft core, for operator requests such as a membership change.</summary>
    public RaftNode RaftNode { get; }

    /// <inheritdoc cref="RaftNode.Status"/>
    public RaftStatus Raft => RaftNode.Status;

    public NodeStore Store { get; }

    public ClusterTime Clock { get; }

    public StoreHealth Health { get; }

    /// <summary>
    /// Why the node lacks the cluster's data, as a message for clients; null if it has it. While there is a reason, the
    /// node can neither answer a read nor authenticate a user. Once gone, a reason returns only if the node is removed
    /// from the cluster, or has yet to join a recovered one. Thread-safe.
    /// </summary>
    public string? Unavailability => Health.Unavailability ?? Membership.Problem;

    /// <inheritdoc cref="Proposer.LargeExportBytes"/>
    public long LargeExportBytes => _proposer.LargeExportBytes;

    public MembershipPublisher Membership { get; }

    public CatchUpTracker CatchUp { get; }

    public StatusPublisher StatusPublisher { get; }

    /// <inheritdoc cref="StatusPublisher.Current"/>
    public ReplicaStatus Status => StatusPublisher.Current;

    public ReadCoordinator Reads { get; }

    public ReadIndexServer ReadIndexServer { get; }

    public ReadIndexClient ReadIndexes { get; }

    /// <summary>The entry point for client reads. Thread-safe.</summary>
    public ReadExecutor ReadExecutor { get; }

    public StoreViews Views { get; }

    public LogWriter LogWriter { get; }

    public MessageSender Sender { get; }

    /// <summary>The node's alarms. Thread-safe.</summary>
    public Alarms Alarms { get; }

    /// <summary>Runs the commands, and counts that.</summary>
    public CommandExecutor Executor { get; }

    /// <summary>The entry point for writes: the commands that are waiting for the loop.</summary>
    public CommandQueue Commands { get; }

    /// <summary>The attempts of proxies that may no longer write.</summary>
    public AttemptFences Fences { get; }

    /// <summary>Finds the replies that a proxy has lost with a leader or a connection.</summary>
    public SessionRecovery Recovery { get; }

    /// <summary>The steps of the last failover to this node.</summary>
    public FailoverRecorder Failovers { get; }

    /// <summary>The decisions that Raft leaves to its driver.</summary>
    public ReplicaPolicies Policies { get; }

    /// <summary>The node's quota, with its latest measurement of the disk.</summary>
    public DiskQuota Quota => Policies.Quota;

    /// <inheritdoc cref="CommandScheduler.IsPaused"/>
    public bool IsPausedForLargeWrite => _scheduler.IsPaused;

    /// <summary>The sweeper of expired keys, which the owner of the loop calls periodically.</summary>
    public ExpirationSweeper Expiration { get; }

    public IndexBuildDriver IndexBuilds { get; }

    public SearchEngine Search { get; }

    /// <summary>Keeps the databases within their limits while this node leads.</summary>
    public Evictor Evictor { get; }

    /// <summary>This node's part in comparing the nodes' state machines.</summary>
    public StateComparison Comparison { get; }

    /// <summary>The counters and timelines of the writes that this node has proposed.</summary>
    public WriteStatistics Statistics { get; }

    /// <summary>Slows background work down while clients need the node. Thread-safe.</summary>
    public BackgroundPacer Pacer { get; }

    /// <summary>For how long writes wait before they are logged, and why.</summary>
    public WriteWaits Waits { get; }

    /// <summary>The cluster time, in milliseconds. Thread-safe.</summary>
    public long NowMs => Clock.NowMs;

    /// <summary>Called on the loop whenever this node has become the leader.</summary>
    public Action<LeaderChangeReason>? OnElected { get; set; }

    /// <summary>The time until <see cref="RunIteration"/> is due. <see cref="TryReceiveAtOnce"/> changes it.</summary>
    public TimeSpan UntilNextIteration => new(Math.Max(0, (Min(_nextDeadline, ReadIndexes.NextTimer) - Now).Ticks));

    private TimeSpan Now => Clock.Elapsed;

    /// <summary>
    /// Queues an action to run on the loop at the start of an iteration. An exception from the action kills the
    /// process. Thread-safe.
    /// </summary>
    public void Post(Action<Replica> action) => _inbox.Post(action);

    /// <summary>Queues a peer's message for the Raft core, which <see cref="RunIteration"/> delivers.</summary>
    public void Receive(string from, Message message)
    {
        CheckOnLoop();
        _inbox.AddMessage(from, message);
    }

    /// <summary>
    /// Handles a message about a read index that changes nothing in Raft, and so needs no iteration. Call it on the
    /// loop's thread between iterations.
    /// </summary>
    /// <returns>False if the message needs <see cref="Receive"/>.</returns>
    public bool TryReceiveAtOnce(string from, Message message)
    {
        // The message must not overtake those that have been posted.
        if (message is not (ReadIndexRequest or ReadIndexResponse) || _inbox.HasPostedActions || Raft.IsHalted)
        {
            return false;
        }

        try
        {
            return message is ReadIndexRequest request
                ? ReadIndexServer.TryReceiveAtOnce(from, request)
                : ReadIndexes.TryReceiveAtOnce(from, (ReadIndexResponse)message);
        }
        catch (Exception e)
        {
            Post(_ => ExceptionDispatchInfo.Throw(e)); // It is a failure of the loop, and not of the connection.
            return true;
        }
    }

    /// <inheritdoc cref="RaftNode.SetConnected"/>
    public void SetConnected(string peer, bool isConnected, int? format = null, string? url = null, string? zone = null)
    {
        CheckOnLoop();
        _inbox.AddConnectionChange(peer, isConnected, format, url, zone);
    }

    /// <summary>Processes all pending input with at most one fsync, and sends the messages and results.</summary>
    /// <returns>
    /// The time until the next call is due, unless <see cref="INodeThreads.Wake"/> requests an earlier one.
    /// </returns>
    /// <exception cref="StorageException">
    /// The disk failed, and the process must exit. A full disk or damaged data halts the replica instead.
    /// </exception>
    public TimeSpan RunIteration()
    {
        Invariant.Check(_iteratingThread is null, $"Two iterations of {_options.NodeId} overlap.");
        _iteratingThread = Thread.CurrentThread;
        try
        {
            return Health.Failure is null ? RunStep() : RunHaltedIteration();
        }
        catch (StorageException e) when (e is CorruptionException or DiskFullException)
        {
            Fail(e);
        }
        catch (IOException e) when (DiskFullException.IsCauseOf(e))
        {
            Fail(new DiskFullException(e.Message, e));
        }
        finally
        {
            _iteratingThread = null;
        }

        return TimeSpan.Zero;
    }

    /// <inheritdoc cref="Proposer.CancelBlocking"/>
    public void CancelBlocking(PendingCommand command)
    {
        CheckOnLoop();
        _proposer.CancelBlocking(command);
    }

    /// <summary>Ends a command's wait for its proxy or its client.</summary>
    public void EndWait(PendingCommand command)
    {
        CheckOnLoop();
        _scheduler.Release(command.Wait.Reason, held => held == command);
    }

    /// <summary>Tells the peers that this node is about to stop, and makes a leader hand over.</summary>
    public void Resign()
    {
        CheckOnLoop();
        RaftNode.MarkStopping();
        Policies.Leadership.Resign();
    }

    /// <summary>Completes all pending requests and rejects new writes, because the node is shutting down.</summary>
    public void Stop()
    {
        CheckOnLoop();
        _proposer.Stop(WriteResult.Rejected.Stopping);
        _writes.CompleteAllAsUnknown("The node is stopping.");
        _reads.Stop();
        ReadIndexes.Stop();
    }

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    private TimeSpan RunStep()
    {
        _inbox.RunPostedActions(this);
        PublishHealth();
        Tick();
        RaftNode.SetApplyBehind(_applier.IsBehind);
        Reads.StartConfirmation();

        var mayDelayBatch = _scheduler.QueueWait == WaitReason.None
            && !_turns.HasYielded
            && _admission is { HasApplyBacklog: false, NextTimer: null };
        var batchDelay = mayDelayBatch ? Commands.GetBatchDelay(Executor.OffloadedCount) : TimeSpan.Zero;
        var wasTransferring = Raft.IsTransferringLeadership;
        var queueWait = _admission.GetQueueWait(isCollecting: batchDelay > TimeSpan.Zero);
        var mayPropose = queueWait == WaitReason.None;
        if (mayPropose)
        {
            _proposer.ProposePending(Policies.Disk.SyncMs);
            queueWait = _admission.HasApplyBacklog ? WaitReason.ApplyBacklog : _scheduler.QueueWait;
        }

        Waits.SetQueueWait(queueWait);
        var lastIndex = Raft.LastIndex;
        var appendedBytes = Raft.AppendedBytes;
        _inbox.DeliverMessages(this);
        Pacer.OnWrites(Math.Max(0, Raft.LastIndex - lastIndex), Math.Max(0, Raft.AppendedBytes - appendedBytes));
        Pacer.Sample();
        ReadIndexes.SendRequests();
        if (Raft.OverdueLeaderId is { } leaderId && _network.GetSilence(leaderId) is { } silence)
        {
            RaftNode.ObserveLeaderTraffic(Raft.Now - silence);
        }

        Policies.BeforeReady();
        ProcessReady(RaftNode.Ready());
        PublishHealth();

        _proposer.CheckExclusiveExecution();
        _writes.CompleteReady(Now);
        _reads.CompleteReady(Now);
        ReadIndexes.CompleteReady();
        Recovery.ScanIfDue();
        Comparison.Tick();
        _clockStepper.StepIfDue();
        SendOutput();

        var untilApply = _applier.ApplyIfDue();
        var untilStatus = StatusPublisher.PublishIfDue();
        var hasWaitChanged = (wasTransferring && !Raft.IsTransferringLeadership)
            || (queueWait == WaitReason.PreviousLease && !_admission.MustOutwaitPreviousLease)
            || (queueWait == WaitReason.HeadroomReports && !Quota.IsAwaitingReports)
            || Raft.IsApplyBehind != _applier.IsBehind;
        if (_inbox.HasPostedActions || hasWaitChanged || (mayPropose && _proposer.HasPending))
        {
            _nextDeadline = TimeSpan.Zero;
            return TimeSpan.Zero;
        }

        var requestDeadline = Min(_scheduler.ExclusiveDeadline, Min(_writes.NextDeadline, _reads.NextDeadline));
        var nextTimer = Min(RaftNode.NextTimer, Min(Comparison.NextTimer, Policies.Fitness.NextTimer));
        var now = Now;
        var wait = Min(Min(nextTimer, requestDeadline) - now, Min(untilApply, untilStatus));
        if (mayPropose && _admission.NextTimer is { } admissionTimer)
        {
            wait = Min(wait, admissionTimer - now);
        }

        if (batchDelay > TimeSpan.Zero)
        {
            wait = Min(wait, batchDelay);
        }

        _nextDeadline = now + wait;
        return UntilNextIteration;
    }

    private TimeSpan RunHaltedIteration()
    {
        _inbox.RunPostedActions(this);
        _inbox.DiscardMessages();
        Pacer.Sample();
        _proposer.CheckExclusiveExecution();
        _proposer.ProposePending(Policies.Disk.SyncMs); // Rejects the commands.
        ReadIndexes.SendRequests();
        ReadIndexes.CompleteReady();
        _reads.CompleteReady(Now);
        Commands.DispatchResults();
        return _inbox.HasPostedActions || _proposer.HasPending ? TimeSpan.Zero : HaltedIterationInterval;
    }

    private void Fail(StorageException failure)
    {
        if (Health.Failure is null)
        {
            Health.Fail(failure);
            Halt();
        }
    }

    // The step that failed is half done, so neither the Raft core nor the store can take another. To the peers this is
    // a crash, and the writes in flight have the unknown outcome that a crash gives them.
    private void Halt()
    {
        var reason = Health.Failure is DiskFullException
            ? $"The disk of {_options.NodeId} is full."
            : $"The data of {_options.NodeId} is damaged.";
        RaftNode.Halt();
        UpdateClock(); // The step may have learned the cluster time.
        PublishHealth();
        StatusPublisher.Refresh();
        Reads.Depose();
        ReadIndexes.ObserveTerm();
        _proposer.Stop(WriteResult.Rejected.Stopping with { Reason = reason });
        _writes.CompleteAllAsUnknown(reason);
        Sender.CloseSnapshots();
        _network.DisconnectPeers();
    }

    private void PublishHealth()
    {
        if (Health.Update(RaftNode, Alarms))
        {
            StatusPublisher.StoreProblem = Health.Problem;
            StatusPublisher.Refresh();
        }
    }

    // The order is the protocol. Entries are sent before the fsync, so that followers write them in parallel with the
    // leader. Messages that claim that something is on disk are sent only after the fsync (Durability).
    private void ProcessReady(in Ready ready)
    {
        UpdateClock();
        ReportEvents(ready.Events);
        ReadIndexes.ObserveTerm();
        foreach (var change in ready.LogChanges)
        {
            LogWriter.ProcessLogChange(change);
            if (change is LogChange.InstallChunk)
            {
                CatchUp.OnSnapshotChunk();
            }
        }

        // Peers redirect their clients as soon as they learn of a new leader, so its status must be published first.
        Reads.PublishLeaderReads(ready);
        PublishMembers();
        StatusPublisher.PublishIfDue();

        if (ready.FirstIndex is { } firstIndex)
        {
            Store.Log.Compact(firstIndex);
        }

        HandleFollowerProgress(ready.ProgressUpdates);
        _reads.CompleteLinearizable(Now);
        foreach (var request in ready.SendRequests)
        {
            Sender.Send(request);
        }

        SendOutput();
        if (!Store.State.HasPendingSnapshot)
        {
            ReadIndexes.CompleteReady();
        }

        var fsyncTime = LogWriter.Persist(ready);
        LogWriter.MakeVisible(ready.NewlyVisible);
        foreach (var (to, message) in ready.MessagesAfterSync)
        {
            _network.Send(to, message);
        }

        RaftNode.Advance(fsyncTime ?? TimeSpan.Zero);
        Policies.AfterAdvance(fsyncTime, Now);
        Reads.PublishLeaderReads(ready); // The fsync can have advanced the commit index.
        if (!_scheduler.IsBackdating)
        {
            Reads.AdvanceSafeTime();
        }

        ReadIndexes.OnVisible();
        CatchUp.Update();
        Failovers.Update();
        PublishMembers();
        Sender.ReleaseSnapshots();
    }

    private void ReportEvents(ReadOnlyList<RaftEvent> events)
    {
        foreach (var raftEvent in events)
        {
            if (raftEvent is RaftEvent.BecameLeader elected)
            {
                StatusPublisher.OnLeaderKnown(elected.Change);
                Failovers.OnElected(elected);
                OnElected?.Invoke(elected.Change.Reason);
            }
            else if (raftEvent is RaftEvent.LeaderDiscovered discovered)
            {
                StatusPublisher.OnLeaderKnown(discovered.Change);
            }

            Policies.OnEvent(raftEvent);
            RaftEventLog.Write(_log, raftEvent);
        }
    }

    // All updates are recorded before any write completes, so that its timeline lists every acknowledgement.
    private void HandleFollowerProgress(ReadOnlyList<ProgressUpdate> updates)
    {
        if (updates.Count == 0)
        {
            return;
        }

        var now = _time.GetTimestamp();
        foreach (var update in updates)
        {
            Statistics.OnProgress(update, now);
        }

        foreach (var update in updates)
        {
            if (update.IsVisible)
            {
                _writes.CompleteAcknowledged(update.FirstIndex, update.LastIndex);
            }
        }
    }

    private void PublishMembers()
    {
        if (Membership.Publish())
        {
            var voters = Raft.PeerMembers.Where(peer => peer.Role.IsVoting);
            Statistics.Followers = [.. voters.Select(peer => peer.NodeId)];
            StatusPublisher.Refresh();
        }
    }

    private void CheckOnLoop([CallerMemberName] string member = "") => Invariant.Check(
        _iteratingThread == Thread.CurrentThread, $"{member} was called off the replication loop; use Post.");

    private void UpdateClock()
    {
        Clock.SetOffset(Raft.ClockOffset, Raft.Role == Role.Leader ? Raft.Term : null);
        RaftNode.HeldTimeMs = Clock.HeldTimeMs;
    }

    private void Tick()
    {
        var catalog = Store.State.LogTail.Catalog;
        Clock.Steps = catalog.Clock;
        RaftNode.UnixOffsetMs = catalog.Clock.OffsetMs;
        RaftNode.IsSlewPaused = catalog.Slots?.Move is { TimeShiftMs: not 0 };
        RaftNode.Tick(Now, _time.GetUtcNow().ToUnixTimeMilliseconds());
        UpdateClock();
        Quota.MeasureIfDue(Now);
    }

    private void SendOutput()
    {
        _network.SendBuffered();
        Commands.DispatchResults();
    }
}
