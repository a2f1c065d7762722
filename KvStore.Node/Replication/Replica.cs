using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Integrity;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Search;
using KvStore.Storage;
using static KvStore.Raft.TimeSpans;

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
    private readonly PendingReads _reads;
    private readonly Applier _applier;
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
        Search = new SearchEngine(store.State.Visible, time) { BuildLimits = options.IndexBuildLimits };
        store.State.Indexer = Search;
        store.State.DefaultEviction = options.Eviction;
        Policies = new ReplicaPolicies(options, store, RaftNode, network, Alarms);
        Sender = new MessageSender(options.Limits, store, Raft, Statistics, network, _inbox.RunOnWorker);
        Reporting = new StatusReporting(options, store, Raft, Statistics, Sender, network, Clock, time, log);
        _reads = new PendingReads(RaftNode, options.WriteTimeout);
        Writes = new WritePath(
            options, store, RaftNode, Policies, _reads, Statistics, Reporting.Failovers, runner, Pacer, _inbox, threads,
            Clock, time, log);

        Reads = new ReadCoordinator(store, Raft, _reads, Reporting.Publisher, Clock, threads);
        ReadIndexServer = new ReadIndexServer(RaftNode, store.State, _reads, Reads, Writes.Scheduler, network, Clock);
        ReadIndexes = new ReadIndexClient(options, RaftNode, ReadIndexServer, network, threads, Clock, random);
        ReadExecutor = new ReadExecutor(
            store.State, Reads, ReadIndexes, runner, Writes.Scheduler, Pacer, Clock, action => Post(_ => action()));

        Comparison = new StateComparison(
            options, store, Raft, Clock, Pacer, network, _inbox.RunOnWorker, health, Alarms, log);
        Views = new StoreViews(options.NodeId, store, Raft, Clock, health);
        LogWriter = new LogWriter(store, Writes.Pending, Statistics, Comparison.Hasher, Clock, time);
        _applier = new Applier(
            options, store.State, RaftNode, Policies.Disk, Comparison.Hasher, Clock, random, _inbox.RunOnWorker);
        Tick();
        Reporting.PublishMembers();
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
    public string? Unavailability => Health.Unavailability ?? Reporting.Membership.Problem;

    public WritePath Writes { get; }

    public StatusReporting Reporting { get; }

    /// <inheritdoc cref="StatusPublisher.Current"/>
    public ReplicaStatus Status => Reporting.Publisher.Current;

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

    /// <summary>The decisions that Raft leaves to its driver.</summary>
    public ReplicaPolicies Policies { get; }

    /// <summary>The node's quota, with its latest measurement of the disk.</summary>
    public DiskQuota Quota => Policies.Quota;

    public SearchEngine Search { get; }

    /// <summary>This node's part in comparing the nodes' state machines.</summary>
    public StateComparison Comparison { get; }

    /// <summary>The counters and timelines of the writes that this node has proposed.</summary>
    public WriteStatistics Statistics { get; }

    /// <summary>Slows background work down while clients need the node. Thread-safe.</summary>
    public BackgroundPacer Pacer { get; }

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
        Writes.Proposer.CancelBlocking(command);
    }

    /// <summary>Ends a command's wait for its proxy or its client.</summary>
    public void EndWait(PendingCommand command)
    {
        CheckOnLoop();
        Writes.Scheduler.Release(command.Wait.Reason, held => held == command);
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
        Writes.Stop(WriteResult.Rejected.Stopping);
        _reads.Stop();
        ReadIndexes.Stop();
    }

    private TimeSpan RunStep()
    {
        _inbox.RunPostedActions(this);
        PublishHealth();
        Tick();
        RaftNode.SetApplyBehind(_applier.IsBehind);
        Reads.StartConfirmation();
        Writes.ProposeIfAllowed();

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

        Writes.CompleteReady();
        _reads.CompleteReady(Now);
        ReadIndexes.CompleteReady();
        Writes.Recovery.ScanIfDue();
        Comparison.Tick();
        Writes.ClockStepper.StepIfDue();
        SendOutput();

        var untilApply = _applier.ApplyIfDue();
        var untilStatus = Reporting.Publisher.PublishIfDue();
        if (_inbox.HasPostedActions || Writes.NeedsIteration || Raft.IsApplyBehind != _applier.IsBehind)
        {
            _nextDeadline = TimeSpan.Zero;
            return TimeSpan.Zero;
        }

        var now = Now;
        var nextTimer = Min(RaftNode.NextTimer, Min(Comparison.NextTimer, Policies.Fitness.NextTimer));
        var untilRequest = Min(Writes.GetWait(now), _reads.NextDeadline - now);
        _nextDeadline = now + Min(Min(nextTimer - now, untilRequest), Min(untilApply, untilStatus));
        return UntilNextIteration;
    }

    private TimeSpan RunHaltedIteration()
    {
        _inbox.RunPostedActions(this);
        _inbox.DiscardMessages();
        Pacer.Sample();
        Writes.Proposer.CheckExclusiveExecution();
        Writes.Proposer.ProposePending(Policies.Disk.SyncMs); // Rejects the commands.
        ReadIndexes.SendRequests();
        ReadIndexes.CompleteReady();
        _reads.CompleteReady(Now);
        Writes.Queue.DispatchResults();
        return _inbox.HasPostedActions || Writes.Proposer.HasPending ? TimeSpan.Zero : HaltedIterationInterval;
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
        Reporting.Publisher.Refresh();
        Reads.Depose();
        ReadIndexes.ObserveTerm();
        Writes.Stop(WriteResult.Rejected.Stopping with { Reason = reason });
        Sender.CloseSnapshots();
        _network.DisconnectPeers();
    }

    private void PublishHealth()
    {
        if (Health.Update(RaftNode, Alarms))
        {
            Reporting.Publisher.StoreProblem = Health.Problem;
            Reporting.Publisher.Refresh();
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
                Reporting.CatchUp.OnSnapshotChunk();
            }
        }

        // Peers redirect their clients as soon as they learn of a new leader, so its status must be published first.
        Reads.PublishLeaderReads(ready);
        Reporting.PublishMembers();
        Reporting.Publisher.PublishIfDue();

        if (ready.FirstIndex is { } firstIndex)
        {
            Store.Log.Compact(firstIndex);
        }

        Writes.OnFollowerProgress(ready.ProgressUpdates);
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
        if (!Writes.Scheduler.IsBackdating)
        {
            Reads.AdvanceSafeTime();
        }

        ReadIndexes.OnVisible();
        Reporting.OnPersisted();
        Sender.ReleaseSnapshots();
    }

    private void ReportEvents(ReadOnlyList<RaftEvent> events)
    {
        foreach (var raftEvent in events)
        {
            Reporting.OnEvent(raftEvent);
            if (raftEvent is RaftEvent.BecameLeader elected)
            {
                OnElected?.Invoke(elected.Change.Reason);
            }

            Policies.OnEvent(raftEvent);
            RaftEventLog.Write(_log, raftEvent);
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
        Writes.Queue.DispatchResults();
    }
}
