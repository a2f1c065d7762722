using KvStore.Node.Execution;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Storage;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Simulation;

/// <summary>
/// A simulated machine: a disk, and a node process that can crash and restart. It runs the real
/// <see cref="Node.Replication.Replica"/> in virtual time, in place of the replication loop's thread.
/// </summary>
internal sealed partial class Machine(World world, string name, int index) : IPeerNetwork, INodeThreads, ILogger
{
    private static readonly TimeSpan ExpirationSweepInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan RedialInterval = TimeSpan.FromMilliseconds(100);

    private readonly List<(PendingCommand Command, Action<WriteResult> OnResult)> _pendingWrites = [];
    private readonly HashSet<object> _pendingReads = [];
    private readonly MachineTime _time = new(world.Time);
    private TimeSpan _busyUntil; // The loop is blocked by an fsync or a process pause until this time.
    private TimeSpan _iterationSyncTime; // The duration of each fsync of the current iteration; zero outside one.
    private TimeSpan _syncEndsAt;
    private double? _deferredDrift;
    private long _syncCountBeforeIteration;
    private long _staleUntilIndex; // A rolled-back store is not intact until it has committed this index.
    private (string? StoreId, long Term)? _rejection; // A rightful one of this store as stale. It may arrive late.

    public string Name { get; } = name;

    /// <summary>The machine's position in <see cref="World.Machines"/>.</summary>
    public int Index { get; } = index;

    /// <summary>The address at which peers reach the machine.</summary>
    public string Url { get; } = $"http://{name}";

    /// <summary>Whether the node starts with <c>JOIN</c> in place of <c>NODES</c>.</summary>
    public bool Joins { get; set; }

    /// <summary>Whether the process is not started again once the node is no member.</summary>
    public bool IsRetiring { get; set; }

    /// <summary>The nodes that the process keeps connected to.</summary>
    public IReadOnlyList<string> PeerIds { get; private set; } = [];

    public MemoryDisk Disk { get; set; } = new();

    /// <summary>The running node; null while the process is down.</summary>
    public Replica? Replica { get; private set; }

    /// <summary>The store of the latest process; null before the first start.</summary>
    public NodeStore? Store { get; private set; }

    public bool IsRunning => Replica is not null;

    /// <summary>The number of times that the process has been started.</summary>
    public int Incarnation { get; private set; }

    /// <summary>Whether the store is new, wiped or stale, and its promotion to voter is not durable yet.</summary>
    public bool IsAwaitingPromotion { get; set; } = true;

    /// <summary>
    /// Whether a fault has damaged the store, even if the node has not noticed. Reset when the disk is replaced.
    /// </summary>
    public bool IsStoreDamaged { get; set; }

    /// <summary>Whether the store or its disk has any damage, noticed or not.</summary>
    public bool IsDamaged => IsStoreDamaged || Disk.Defects.HasDamage || Replica?.Health.Damage is not null;

    /// <summary>Whether the store is an undamaged voter. See <see cref="World.CanLoseStore"/>.</summary>
    public bool HasIntactStore => !IsAwaitingPromotion && !IsDamaged;

    /// <summary>The latest format that the installed release can read.</summary>
    public int Format { get; set; } = FormatVersions.Latest;

    /// <summary>The duration of every fsync; null for a random duration up to <see cref="World.MaxSyncMs"/>.</summary>
    public TimeSpan? SyncTime { get; set; }

    /// <summary>
    /// The time that work on a dedicated thread takes; null for a random time up to
    /// <see cref="World.MaxBackgroundWorkMs"/>.
    /// </summary>
    public TimeSpan? LongRunningTime { get; set; }

    /// <summary>The time that work on a worker thread takes; null for a random time.</summary>
    public TimeSpan? WorkerTime { get; set; }

    /// <inheritdoc cref="MachineTime.WallClockSkew"/>
    public TimeSpan WallClockSkew { get => _time.WallClockSkew; set => _time.WallClockSkew = value; }

    /// <inheritdoc cref="MachineTime.WallClockStep"/>
    public TimeSpan WallClockStep
    {
        get => _time.WallClockStep;
        set
        {
            world.ReplacedClockSteps.Add((world.Time.NowMs, _time.WallClockStep));
            _time.WallClockStep = value;
        }
    }

    /// <inheritdoc cref="MachineTime.Drift"/>
    /// <remarks>
    /// The loop has already read the clock at the end of an fsync in progress. Slowing the clock before then would make
    /// it step back, so that waits for the next iteration.
    /// </remarks>
    public double ClockDrift
    {
        get => _time.Drift;
        set
        {
            _deferredDrift = value < 0 && RemainingSyncTime > TimeSpan.Zero ? value : null;
            if (_deferredDrift is null)
            {
                _time.Drift = value;
            }
        }
    }

    /// <inheritdoc cref="MachineTime.TotalDriftError"/>
    public TimeSpan TotalDriftError => _time.TotalDriftError;

    /// <summary>
    /// How far a time that a process has found on its disk can have been in the future. An iteration writes at once
    /// (see <see cref="MachineTime.SyncDelay"/>), so the next process can start before its fsyncs would have ended.
    /// </summary>
    public TimeSpan TimeAheadOnDisk { get; private set; }

    /// <summary>How far the latest iteration's fsyncs, and so its readings of the clock, reach ahead.</summary>
    public TimeSpan RemainingSyncTime => TimeSpans.Max(TimeSpan.Zero, _syncEndsAt - world.Time.Now);

    /// <summary>When the pause or the fsync that blocks the loop ends; in the past if there is none.</summary>
    public TimeSpan BusyUntil => _busyUntil;

    /// <summary>Whether a <see cref="Pause"/> blocks the loop.</summary>
    public bool IsPaused => _busyUntil > world.Time.Now && _busyUntil > _syncEndsAt;

    /// <summary>The chunk that this node has asked for in its latest response to a snapshot.</summary>
    public int NextChunkNumber { get; private set; }

    /// <summary>Called once, at the end of the next fsync of the loop, before its entries become visible.</summary>
    public Action? DuringNextSync { get; set; }

    /// <summary>The number of writes whose result has not been reported yet.</summary>
    public int PendingWriteCount => _pendingWrites.Count;

    /// <summary>The number of reads that the process has started and not finished.</summary>
    public int PendingReadCount => _pendingReads.Count;

    public bool IsLeader => Replica?.Raft.Role == Role.Leader;

    private VirtualTime.Timer WakeTimer => field ??= world.Time.CreateTimer(RunIteration);

    // The time that the current iteration has spent in fsyncs so far.
    private TimeSpan ElapsedSyncTime => (Disk.SyncCount - _syncCountBeforeIteration) * _iterationSyncTime;

    /// <summary>Runs an action as soon as a task completes, on the simulation's thread.</summary>
    private static void When(Task task, Action action) => task.ContinueWith(
        _ => action(), CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);

    /// <summary>Starts the process unless it is already running, or has been retired.</summary>
    public void Start()
    {
        if (IsRunning || (IsRetiring && !world.IsMember(this)))
        {
            return;
        }

        Incarnation++;
        TimeAheadOnDisk = TimeSpans.Max(TimeAheadOnDisk, RemainingSyncTime);
        WakeTimer.Cancel();
        _busyUntil = world.Time.Now;
        _syncEndsAt = world.Time.Now;
        Disk.OnBatchDurable = batch =>
        {
            ReportDiskWait();
            _time.SyncDelay = ElapsedSyncTime;
            world.Oracle.OnBatchDurable(this, batch);
            if (_iterationSyncTime > TimeSpan.Zero && DuringNextSync is { } action)
            {
                DuringNextSync = null;
                action();
            }
        };
        try
        {
            var nodes = Joins ? [] : world.Options.Nodes;
            var options = world.Options with { NodeId = Name, Url = Url, Nodes = nodes, Format = Format };
            _supervisor ??= new StoreSupervisor(this, _time);
            Replica = _supervisor.Open(options, _placeholderIds, this, CreateReplica);
            Store = Replica.Store;
        }
        catch (Exception e) when (IsInjectedFault(e))
        {
            Crash();
            world.Time.Schedule(TimeSpan.FromSeconds(1), Start);
            return;
        }

        world.Trace($"{Name} starts with last index {Replica.Raft.LastIndex}");
        WakeAt(world.Time.Now);
        ScheduleExpirationSweep(Incarnation);
        world.Network.Connect(this);
    }

    /// <summary>Simulates a power failure: the process exits, and unsynced writes may be lost.</summary>
    public void Crash()
    {
        world.Trace($"{Name} crashes");
        world.Count("crash");
        if (IsRunning)
        {
            world.Counts.Increment("cache eviction", Store!.State.CacheUsage.Evictions);
            world.Counts.Increment("row loaded", Store.State.CacheUsage.RowsLoaded);
        }

        Replica = null;
        _supervisor = null;
        EndIteration();
        _pendingWrites.Clear();
        _pendingReads.Clear();
        DuringNextSync = null;
        Disk.Crash(world.Random);
        world.Network.Disconnect(this);
    }

    /// <summary>Does what a node does between SIGTERM and its exit: it gives up leadership for good.</summary>
    public void BeginShutdown() => Post(replica => replica.Resign());

    /// <summary>Crashes the process and starts it again.</summary>
    public void Restart()
    {
        Crash();
        Start();
    }

    /// <summary>Crashes the process and replaces the disk with an empty one.</summary>
    public void Wipe()
    {
        Crash();
        var others = world.Members
            .Where(other => other != this && other.IsAwaitingPromotion)
            .Select(other => other.Name);
        world.Trace($"{Name} is wiped; others awaiting promotion: [{string.Join(", ", others)}]");
        world.Count("wipe");
        world.Oracle.OnWiped(this);
        Joins |= world.HasChangedMembers;
        Disk = new MemoryDisk();
        IsStoreDamaged = false;
        IsAwaitingPromotion = true;
    }

    /// <summary>Copies the disk, including its unsynced writes.</summary>
    public DiskCopy CopyDisk() => new(Disk.Copy(), world.Oracle.CopyDurableTerms(this));

    /// <summary>Replaces the disk with an earlier copy. The process must be down.</summary>
    public void RollBackDisk(DiskCopy copy)
    {
        world.Trace($"The disk of {Name} is rolled back to last index {copy.Terms.Count - 1}");
        world.Count("disk rolled back");
        world.Oracle.OnRolledBack(this, copy);
        Disk = copy.Disk;
        IsStoreDamaged = false;
        IsAwaitingPromotion = true;
        _staleUntilIndex = world.Oracle.CommitIndex;
    }

    /// <summary>Suspends the replication loop. Incoming messages are queued in the meantime.</summary>
    public void Pause(TimeSpan duration)
    {
        world.Trace($"{Name} pauses for {duration.TotalSeconds:0.0} s");
        world.Count("process pause");
        _busyUntil = TimeSpans.Max(world.Time.Now + duration, _syncEndsAt);
    }

    /// <summary>Queues an action for the replication loop. Does nothing while the process is down.</summary>
    public void Post(Action<Replica> action) => Replica?.Post(action);

    /// <summary>Submits a client's write.</summary>
    /// <param name="onResult">Receives the result. Never called if the process is down or crashes first.</param>
    public void Propose(PendingCommand command, Action<WriteResult> onResult)
    {
        if (Replica is not { } replica)
        {
            return;
        }

        _pendingWrites.Add((command, onResult));
        replica.Writes.Queue.Submit(command);
        ReportCompletedWrites();
    }

    /// <summary>Executes a read as the node does for a client, and confirms it as a Redis connection does.</summary>
    /// <param name="onResult">
    /// Called if the client gets the handler's result, with the term of the leader that has confirmed it, if one has.
    /// </param>
    /// <param name="usesIndex">Whether a lease read first gets a read index, as on the reader endpoint.</param>
    public void Read(
        Action<Transaction> handler, ReadConsistency consistency, Action<long?> onResult, bool usesIndex = false)
    {
        if (Replica is not { Unavailability: null } replica)
        {
            return;
        }

        var id = new object();
        var start = world.Oracle.CaptureLeaderTime();
        var reported = world.Oracle.ReportedTime;
        _pendingReads.Add(id);
        if (usesIndex)
        {
            replica.ReadIndexes.Request(ReadIndexKind.Lease, OnIndex);
        }
        else
        {
            Execute(readIndex: null);
        }

        // The client's thread runs before the loop has finished its iteration, or when the log may have changed again.
        void OnIndex(ReadOutcome outcome, ReadIndex? readIndex)
        {
            world.Count($"read index {outcome}");
            if (readIndex is null)
            {
                _pendingReads.Remove(id);
            }
            else if (world.OneIn(2))
            {
                Execute(readIndex);
            }
            else
            {
                _ = RunOnWorkerAsync(() => Execute(readIndex), isLongRunning: false);
            }
        }

        void Execute(ReadIndex? readIndex) => replica.ReadExecutor.Start(
            handler, consistency, after: default, ExecutionMode.Inline, Confirm, OnFailed, readIndex);

        void Confirm(FinishedRead read)
        {
            _pendingReads.Remove(id);
            var (outcome, ticket, txn) = read;
            if (outcome != ReadOutcome.Ready)
            {
                return;
            }

            if (ticket.Index is { } readIndex)
            {
                ConfirmUnderIndex(readIndex, ticket.GetDependency(txn!), txn!.Clock);
                return;
            }

            var isConfirmed = consistency != ReadConsistency.Lease || ticket.IsConfirmed(txn!.ReadPosition);
            var confirmation = isConfirmed ? Task.FromResult(outcome) : ticket.ConfirmAsync(txn!.ReadPosition);
            When(confirmation, () =>
            {
                if (confirmation.Result == ReadOutcome.Ready)
                {
                    world.Time.Schedule(TimeSpan.Zero, Respond);
                }
            });

            void Respond()
            {
                if (consistency is ReadConsistency.Lease or ReadConsistency.Linearizable
                    && ticket.LeaderTerm is { } term)
                {
                    world.Oracle.OnTimeRead(this, reported, term, txn!.StartTimeMs, reportedMs: txn.StartTimeMs);
                }

                onResult(ticket.LeaderTerm);
            }
        }

        void ConfirmUnderIndex(ReadIndex readIndex, LogPosition position, TransactionClock clock)
        {
            if (consistency != ReadConsistency.Lease || readIndex.IsCommitted(position))
            {
                Respond();
                return;
            }

            _pendingReads.Add(id);
            readIndex.Confirm(position, outcome =>
            {
                _pendingReads.Remove(id);
                world.Count($"read index commit wait {outcome}");
                if (outcome == ReadOutcome.Ready)
                {
                    Respond();
                }
            });

            void Respond() => world.Time.Schedule(TimeSpan.Zero, () =>
            {
                world.Count($"{consistency} read under an index");
                world.Oracle.CheckReadUnderIndex(this, start, (readIndex.Leader.Term, clock.StartMs), position);
                world.Oracle.OnTimeRead(this, reported, readIndex.Leader.Term, clock.StartMs, clock.LatestExpiryMs);
                onResult(readIndex.Leader.Term);
            });
        }

        void OnFailed(Exception e) => world.Time.Schedule(TimeSpan.Zero, () =>
        {
            _pendingReads.Remove(id);
            if (e is not CorruptionException)
            {
                world.Oracle.Fail($"Availability: a read on {Name} has failed: {e}");
            }
        });
    }

    /// <summary>
    /// Reads a key as a socket thread does for a Redis client, whatever the loop is doing. If this node takes itself
    /// for the leader, the oracle checks that the result is linearizable.
    /// </summary>
    /// <param name="onOutcome">Never called if the process is down or crashes first.</param>
    public void ReadWithLease(string key, Action<ReadOutcome>? onOutcome = null)
    {
        if (Replica is not { } replica)
        {
            return;
        }

        var knowledge = world.Oracle.CaptureClientKnowledge(key);
        var ticket = replica.Reads.BeginRead();
        ReadResult read = default;
        if (!TryRead(() => read = KeyName.Read(Store!.State.Visible, key, ticket.NowUs / 1_000)) || !ticket.IsLeader)
        {
            onOutcome?.Invoke(ReadOutcome.NotLeader);
        }
        else if (ticket.IsConfirmed(read.Position))
        {
            world.Oracle.OnImmediateRead(knowledge, key, ticket.NowUs / 1_000, read);
            onOutcome?.Invoke(ReadOutcome.Ready);
        }
        else
        {
            world.Count(ticket.HasLease ? "lease read waits for commit" : "lease read waits for round");
            var confirmation = ticket.ConfirmAsync(read.Position);
            When(confirmation, () =>
            {
                world.Oracle.OnLinearizableRead(knowledge, key, ticket.NowUs / 1_000, confirmation.Result, read);
                onOutcome?.Invoke(confirmation.Result);
            });
        }
    }

    /// <summary>Submits a change of the cluster settings, whose result the oracle checks.</summary>
    public void ChangeSettings(Func<ClusterSettings, ClusterSettings> change) => Propose(
        new PendingCommand(key: default, arrivedAt: 1) { UpdateSettings = change, RequiresCommit = true },
        world.Oracle.OnSettingsResult);

    /// <inheritdoc />
    public void DispatchCompletions(CompletionBatch completions)
    {
        completions.Execute();
        ReportCompletedWrites();
    }

    /// <inheritdoc />
    public void Dispatch(IThreadPoolWorkItem work) => work.Execute();

    /// <inheritdoc />
    public Task RunOnWorkerAsync(Action work, bool isLongRunning)
    {
        world.Count(isLongRunning ? "long-running command" : "disk read");
        var incarnation = Incarnation;
        var completion = new TaskCompletionSource();
        var duration = (isLongRunning ? LongRunningTime : WorkerTime) ?? world.PickDuration(world.MaxBackgroundWorkMs);

        // After an fsync the loop's clock is ahead, and the worker's must not be behind it.
        world.Time.Schedule(_time.SyncDelay + duration, () =>
        {
            if (incarnation == Incarnation && IsRunning)
            {
                work();
                ReportCompletedWrites();
                completion.SetResult();
            }
        });
        return completion.Task;
    }

    /// <inheritdoc />
    public void Wake() => WakeAt(world.Time.Now);

    /// <summary>Offers a message to a loop that is waiting, as a socket's event does.</summary>
    public bool TryReceiveAtOnce(string from, Message message)
    {
        if (BusyUntil > world.Time.Now || Replica is not { } replica || !replica.TryReceiveAtOnce(from, message))
        {
            return false;
        }

        WakeAt(world.Time.Now + (replica.UntilNextIteration / (1 + ClockDrift)));
        return true;
    }

    /// <inheritdoc />
    public string? GetHandshakeError(string peer) => null;

    /// <inheritdoc />
    public void SetPeers(IReadOnlyList<Member> peers)
    {
        if (!PeerIds.SequenceEqual(peers.Select(peer => peer.NodeId)))
        {
            PeerIds = [.. peers.Select(peer => peer.NodeId)];
            world.Time.Schedule(TimeSpan.Zero, () => world.Network.Connect(this));
        }
    }

    /// <inheritdoc />
    public void SendBuffered()
    {
        // Send does not buffer.
    }

    /// <inheritdoc />
    public void Send(string to, Message message)
    {
        world.Oracle.OnMessageSent(this, to, message);
        world.Divergences.OnMessageSent(this, to, message);
        if (message is SnapshotResponse { NextChunkNumber: var nextChunkNumber })
        {
            NextChunkNumber = nextChunkNumber;
        }

        if (message is Rejected { IsStaleStore: true } rejected && world.GetMachine(to).IsAwaitingPromotion)
        {
            world.GetMachine(to)._rejection = (rejected.StaleStoreId, message.Term);
        }

        world.Network.Send(Name, to, message, ElapsedSyncTime);
    }

    /// <inheritdoc />
    public TimeSpan? GetSilence(string peer) => world.Network.GetSilence(peer, Name);

    /// <inheritdoc />
    public void SendNow(string to, Message message)
    {
        var wait = TimeSpan.FromMilliseconds(((FitnessReport)message).DiskWaitMs);
        world.Network.Send(Name, to, message, _time.SyncDelay + wait);
    }

    /// <inheritdoc />
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    /// <inheritdoc />
    public bool IsEnabled(LogLevel logLevel) => true;

    /// <inheritdoc />
    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        world.Count(eventId.Name!);
        world.Divergences.OnLogged(this, eventId.Name);
        if (eventId.Name == nameof(RaftEvent.CommittedEntriesMissing))
        {
            world.Oracle.Fail($"Leader Completeness: {formatter(state, exception)} ({Name})");
        }

        IsAwaitingPromotion |=
            eventId.Name == nameof(RaftEvent.StaleStoreDetected) && _rejection?.Term == Replica!.Raft.Term;
        if (eventId.Name == nameof(RaftEvent.StaleStoreDetected) && !IsAwaitingPromotion)
        {
            world.Oracle.Fail($"Availability: the intact store of {Name} is treated as stale and loses its vote.");
        }

        if (eventId.Name == nameof(RaftEvent.RebuildGranted))
        {
            var fields = (IReadOnlyList<KeyValuePair<string, object?>>)state!;
            world.GetMachine($"{fields.Single(field => field.Key == "PeerId").Value}")._grantTerm = Replica!.Raft.Term;
        }

        if (eventId.Name == nameof(RaftEvent.ClusterTimeInitialized))
        {
            world.Oracle.OnClusterTimeInitialized(this);
        }

        if (eventId.Name == nameof(RaftEvent.RebuildDeclined))
        {
            GiveUpVote("has renewed its store ID");
        }

        if (eventId.Name == nameof(RaftEvent.ClusterBootstrapped))
        {
            // If the first node is wiped right after a bootstrap, it bootstraps again, and no store is a voter in the
            // new cluster until it has joined that cluster.
            world.ClusterId = Replica!.Raft.ClusterId;
            world.Machines.ForEach(machine => machine.IsAwaitingPromotion = true);
        }

        if (world.IsTracing)
        {
            world.Trace($"{Name}: {formatter(state, exception)}");
        }
    }

    private static bool IsInjectedFault(Exception e) => e is SimulatedCrashException or SimulatedDiskErrorException;

    // Replaces the background thread that deletes expired keys in a real node.
    private void ScheduleExpirationSweep(int incarnation)
    {
        Action? sweep = null;
        sweep = () =>
        {
            if (incarnation == Incarnation && Replica is { } replica)
            {
                if (world.Time.Now >= _busyUntil)
                {
                    replica.Writes.Expiration.Sweep(replica.Status.IsLeader);
                    replica.Writes.IndexBuilds.Advance(replica.Status.IsLeader);
                }

                world.Time.Schedule(ExpirationSweepInterval, sweep!);
            }
        };
        world.Time.Schedule(ExpirationSweepInterval, sweep);
    }

    // Replaces the KeepAliveThread of a real node. The clock is still at the start of the fsync that has just ended.
    private void ReportDiskWait()
    {
        var interval = RaftTimeouts.Heartbeat;
        for (var wait = interval; _time.SyncDelay + wait < ElapsedSyncTime; wait += interval)
        {
            Replica?.Policies.Fitness.SendDiskWait(wait);
        }
    }

    private void ReportCompletedWrites()
    {
        if (!_pendingWrites.Exists(write => write.Command.Completion.IsCompleted))
        {
            return;
        }

        var completed = _pendingWrites.FindAll(write => write.Command.Completion.IsCompleted);
        _pendingWrites.RemoveAll(write => write.Command.Completion.IsCompleted);
        foreach (var (command, onResult) in completed)
        {
            onResult(command.Completion.Result);
        }
    }

    private void WakeAt(TimeSpan time) => WakeTimer.FireBy(time > _busyUntil ? time : _busyUntil);

    private void EndIteration()
    {
        _iterationSyncTime = TimeSpan.Zero;
        _time.SyncDelay = TimeSpan.Zero;
    }

    private void RunIteration()
    {
        if (Replica is not { } replica)
        {
            return;
        }

        if (world.Time.Now < _busyUntil)
        {
            WakeAt(_busyUntil);
            return;
        }

        if (_deferredDrift is { } drift)
        {
            ClockDrift = drift;
        }

        _iterationSyncTime = SyncTime ?? TimeSpan.FromMilliseconds(world.Random.NextDouble() * world.MaxSyncMs);
        _syncCountBeforeIteration = Disk.SyncCount;
        try
        {
            var appliedIndex = replica.Store.State.HasEntriesInCache ? long.MaxValue : replica.Store.State.AppliedIndex;
            var delay = replica.RunIteration();
            if (replica.Store.State is { HasEntriesInCache: false } state && state.AppliedIndex > appliedIndex)
            {
                world.Count("unindexed apply");
            }

            _syncEndsAt = world.Time.Now + ElapsedSyncTime;
            EndIteration();
            world.Count("step");
            world.Oracle.CheckAfterStep(this);
            var raft = replica.Raft;
            if (IsAwaitingPromotion
                && raft.State is { IsStoreListed: true, IsHardStateDirty: false }
                && raft.ClusterId == world.ClusterId
                && raft.CommitIndex >= _staleUntilIndex)
            {
                IsAwaitingPromotion = false;
                if (_rejection?.StoreId != raft.State.StoreId)
                {
                    _rejection = null;
                }
            }

            _busyUntil = _syncEndsAt;
            WakeAt(world.Time.Now + (delay / (1 + ClockDrift)));
            Supervise(replica);
        }
        catch (InvariantViolationException e)
        {
            world.Oracle.Fail($"{e.Message} (invariant on {Name})");
        }
        catch (Exception e) when (IsInjectedFault(e))
        {
            _syncEndsAt = world.Time.Now + ElapsedSyncTime; // A read may have used the time at the end of the fsync.
            EndIteration();
            world.Count("crash during fsync");
            world.Oracle.CheckAfterStep(this, hasCrashed: true); // Checks the responses that were sent before.
            Crash();
            world.Time.Schedule(world.PickDuration(maxMs: 5_000), Start);
        }
    }
}
