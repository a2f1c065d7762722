using System.Runtime.ExceptionServices;
using KvStore.Node.Configuration;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The body of a node's loop: takes commands and messages, and works them off turn by turn. What <see cref="RaftNode"/>
/// decides is carried out here, on the store and for whoever waits. It has no thread, clock or waiting of its own, so
/// the simulation runs the same code.
/// </summary>
internal sealed partial class Replica
{
    // Many long questions must not keep a leader from saying that it lives.
    private static readonly TimeSpan PostedMax = TimeSpan.FromMilliseconds(100);

    private readonly ReplicaOptions _options;
    private readonly NodeStore _store;
    private readonly IReplicaOutput _output;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly RaftNode _raft;
    private readonly ConcurrentQueue<Action<Replica>> _posted = new();
    private readonly List<Action> _heard = []; // Tell the core, in the next step.
    private readonly PendingWrites _writes;
    private readonly PendingReads _reads;
    private readonly ClusterTime _clock;
    private readonly Dictionary<string, SnapshotSender> _snapshots = [];
    private readonly FollowerSpans _spans;
    private readonly Random _random;

    /// <summary>Begins on what the store holds.</summary>
    /// <exception cref="ArgumentException">The store's cluster consists of other nodes than NODES names.</exception>
    public Replica(
        ReplicaOptions options, NodeStore store, IReplicaOutput output, TimeProvider time, Random random, ILogger log)
    {
        _options = options;
        _store = store;
        _output = output;
        _time = time;
        _random = random;
        _log = log;
        CheckNodes(store.Saved.Configs is [.., var newest] ? newest.Config : null);
        _raft = new RaftNode(options, store.StoreId, store.Saved, store.Bounds, random);
        _clock = new ClusterTime(time);
        _spans = new FollowerSpans(time);
        Statistics = new WriteStatistics([.. options.Nodes.Where(node => node != options.NodeId)], time);
        Commands = new CommandQueue(options.Limits, store.LogTail, _clock, time, output, log);
        _writes = new PendingWrites(_raft, Commands, Statistics);
        _reads = new PendingReads(_raft, options.WriteTimeout);
        Proposer = new Proposer(options, _store, _raft, Commands, _writes, _reads, _clock, log);
        Tick();
        _status = MakeStatus();
    }

    /// <summary>What decides. Others read it, and ask it to pause a follower or to transfer its leadership.</summary>
    public RaftNode Raft => _raft;

    /// <summary>What clients want done.</summary>
    public CommandQueue Commands { get; }

    /// <summary>Puts that into the log.</summary>
    public Proposer Proposer { get; }

    /// <summary>What became of the writes; the loop's alone.</summary>
    public WriteStatistics Statistics { get; }

    /// <summary>The cluster's time, in milliseconds since 1970; any thread.</summary>
    public long NowMs => _clock.NowMs;

    private TimeSpan Now => _clock.Elapsed;

    /// <summary>
    /// Has the next <see cref="RunIteration"/> begin with something; any thread. If that fails, the node does.
    /// </summary>
    public void Post(Action<Replica> action)
    {
        _posted.Enqueue(action);
        _output.Wake();
    }

    /// <summary>Takes a message, which is worked off in the next <see cref="RunIteration"/>.</summary>
    public void Receive(string from, Message message) => _heard.Add(() => _raft.Step(from, message));

    /// <inheritdoc cref="RaftNode.SetConnected"/>
    public void SetConnected(string peer, bool isConnected, int? format = null) =>
        _heard.Add(() => _raft.SetConnected(peer, isConnected, format));

    /// <summary>Works off what has come in, with one fsync at most, and hands out messages and answers.</summary>
    /// <returns>
    /// After how long it must be called again, unless <see cref="IReplicaOutput.Wake"/> asks for it earlier.
    /// </returns>
    /// <exception cref="StorageException">The disk failed: the process must end.</exception>
    public TimeSpan RunIteration()
    {
        for (var endsAt = Now + PostedMax; Now < endsAt && _posted.TryDequeue(out var action);)
        {
            action(this);
        }

        Tick();
        var delay = Commands.GetBatchDelay();
        var takesCommands = delay == TimeSpan.Zero
            && (!_raft.IsTransferringLeadership || Commands.QueuedCount >= _options.Limits.MaxPendingEntries);
        if (takesCommands)
        {
            Proposer.ProposePending();
        }

        _heard.ForEach(static tell => tell());
        _heard.Clear();
        ProcessReady(_raft.Ready());
        _writes.CompleteReady(Now);
        _reads.CompleteReady(Now);
        Flush();
        var wait = Shorter(Apply(), PublishStatus());
        wait = Shorter(wait, Shorter(_raft.NextTimer, Shorter(_writes.NextDeadline, _reads.NextDeadline)) - Now);
        wait = delay > TimeSpan.Zero ? Shorter(wait, delay) : wait;
        return wait < TimeSpan.Zero || !_posted.IsEmpty || (takesCommands && Proposer.HasPending)
            ? TimeSpan.Zero
            : wait;
    }

    /// <summary>
    /// Waits until a session may read here: what it reads in <paramref name="complete"/> holds what it has seen.
    /// </summary>
    public void ReadAfter(LogPosition after, Action<ReadOutcome> complete) =>
        _reads.AddSessionRead(after, Now, complete);

    /// <summary>
    /// Waits until what was read at the end of the log is certain: it is committed, and this node still leads (Rule
    /// 14).
    /// </summary>
    /// <param name="read">Up to here the log was read, in this step of the loop.</param>
    public void ConfirmLatest(LogPosition after, LogPosition read, Action<ReadOutcome> complete)
    {
        var refusal = _reads.CheckLeaderAccess(after);
        if (refusal == ReadOutcome.NotLeader)
        {
            complete(ReadOutcome.NotLeader);
            return;
        }

        // What a session has seen is lost when what stands in its place is committed.
        _reads.AddLinearizableRead(
            refusal is null ? read.Index : _raft.LastIndex, Now,
            outcome => complete(outcome == ReadOutcome.Ready ? refusal ?? outcome : outcome));
    }

    /// <summary>Waits until something is so, or for so long. Called on the loop.</summary>
    /// <param name="condition">Asked after each step.</param>
    public void WaitUntil(Func<RaftNode, bool> condition, TimeSpan timeout, Action complete) =>
        _reads.Add(() => condition(_raft) ? ReadOutcome.Ready : null, Now + timeout, _ => complete());

    /// <summary>
    /// The next changes from an index on, in the order of the log, as far as they are committed and everything up to
    /// there is visible here. Called on the loop.
    /// </summary>
    /// <returns>
    /// What reads them, on any other thread. It returns null when the log does not reach back so far.
    /// </returns>
    public Func<IReadOnlyList<Entry>?> CreateChangeReader(long from)
    {
        var last = _raft.ApplicableIndex;
        if (from < _raft.FirstIndex || from > last)
        {
            return () => from > last ? [] : null;
        }

        var read = _store.PrepareEntryRead(from);
        return () => read() is { } entries ? [.. entries.TakeWhile(entry => entry.Index <= last)] : null;
    }

    /// <summary>Everything that is visible here now. Called on the loop, read by any one thread.</summary>
    /// <param name="isPrefix">
    /// Whether it ends before the first hidden entry, and so is one beginning of the log.
    /// </param>
    public StateView OpenView(bool isPrefix) => _store.OpenView(_raft.VisibleIndex, isPrefix, _clock.NowMs);

    /// <summary>
    /// Everything in the log, committed or not: what another cluster can be founded with. Called on the loop.
    /// </summary>
    public SnapshotReader OpenBackup() => _store.OpenBackup(_clock.NowMs);

    /// <summary>
    /// The state at <see cref="ReplicaStatus.AppliedIndex"/>: equal on all nodes at equal indexes. Called on the loop.
    /// </summary>
    public StateView OpenAppliedView() => _store.OpenAppliedView();

    /// <summary>
    /// The write at an index; null when there is none, or the log no longer has it. Called on the loop.
    /// </summary>
    public Entry? ReadWrite(long index) =>
        index >= _raft.FirstIndex && _store.ReadEntry(index) is { IsConfig: false } entry ? entry : null;

    /// <summary>The process ends: whoever waits is answered, and no more writes are taken.</summary>
    public void Stop()
    {
        Proposer.Stop();
        _writes.CompleteAllAsUnknown("The node is stopping.");
        _reads.Stop();
    }

    /// <summary>
    /// After the last <see cref="RunIteration"/>: ends the snapshots that are on their way, which would keep the store
    /// open.
    /// </summary>
    public void CloseSnapshots() => Array.ForEach([.. _snapshots.Keys], CloseSnapshot);

    private void Flush()
    {
        _output.Flush();
        Commands.FlushCompletions();
    }

    // If the work fails, the disk has: the node ends.
    private void RunOnWorker(Action work, Action then) => _ = _output.RunOnWorkerAsync(
        () =>
        {
            try
            {
                work();
                Post(_ => then());
            }
            catch (Exception e)
            {
                Post(_ => ExceptionDispatchInfo.Throw(e));
            }
        },
        isLongRunning: false);

    private static TimeSpan Shorter(TimeSpan a, TimeSpan b) => a < b ? a : b;

    private void Tick()
    {
        _raft.Tick(Now, _time.GetUtcNow().ToUnixTimeMilliseconds());
        _clock.Offset = _raft.ClockOffset;
    }

    private void CheckNodes(ClusterConfig? config)
    {
        var nodes = config?.Voters.Select(voter => voter.NodeId).ToHashSet();
        if (nodes?.SetEquals(_options.Nodes) == false)
        {
            throw new ArgumentException(
                $"NODES names {string.Join(", ", _options.Nodes)}, and the cluster consists of {string.Join(", ", nodes)}. "
                + "It has these nodes as long as its data: name them for every node, or begin anew with an empty DATA_DIR on each.");
        }
    }

    // The log is changed, messages leave while it is written, and what says that it is on disk leaves after the fsync
    // (DURABLE).
    private void ProcessReady(Ready ready)
    {
        _clock.Offset = _raft.ClockOffset;
        foreach (var (what, text) in ready.Events)
        {
            if (what is RaftEvent.Leading or RaftEvent.Following)
            {
                (_leaderSince, LeaderKnownAt) = (_time.GetUtcNow(), _time.GetTimestamp());
            }

            var isWarning = what is RaftEvent.StoppedLeading or RaftEvent.Truncated or RaftEvent.TransferFailed
                or RaftEvent.DiskRenewed or RaftEvent.CommittedLost;
            _log.Log(
                isWarning ? LogLevel.Warning : LogLevel.Information,
                new EventId(200 + (int)what, $"{what}"),
                text,
                null,
                static (text, _) => text);
        }

        PublishStatus(); // Before other nodes hear of a new leader: their clients come at once.
        foreach (var change in ready.LogChanges)
        {
            Change(change);
        }

        if (ready.FirstIndex is { } firstIndex)
        {
            _store.Compact(firstIndex);
        }

        var now = _time.GetTimestamp();
        foreach (var progress in ready.ProgressUpdates)
        {
            Statistics.OnProgress(progress, now);
        }

        foreach (var (_, from, to, _) in ready.ProgressUpdates.Where(static progress => progress.IsVisible))
        {
            _writes.CompleteAcknowledged(from, to); // Now that the story of each write says who has acknowledged it.
        }

        foreach (var (to, message) in ready.Messages)
        {
            Send(to, message);
        }

        Flush();
        if (ready.NewStoreId is { } storeId)
        {
            _store.SetStoreId(storeId);
        }

        var committedAt = Now;
        var isSynced = _store.Commit(
            ready.HardState,
            sync: !(BugInjection.IsActive(InjectedBug.LeaderCountsBeforeFsync) && _raft.Role == Role.Leader));
        var syncTime = Now - committedAt;
        _spans.OnPersisted();
        var persistedAt = _time.GetTimestamp();
        foreach (var index in ready.NewlyVisible)
        {
            _store.MakeVisible(index);
            Statistics.FindByIndex(index)?.OnPersisted(persistedAt);
            _spans.OnVisible(index);
        }

        foreach (var (to, message) in ready.MessagesAfterSync)
        {
            Send(to, message);
        }

        _raft.Advance(isSynced ? syncTime : null, _store.DurableIndex);
        foreach (var peer in _raft.Peers.Where(static peer => peer.SnapshotIndex == 0))
        {
            CloseSnapshot(peer.Id);
        }
    }

    private void Change(LogChange change)
    {
        switch (change)
        {
            case LogChange.Truncate cut:
                _store.Truncate(cut.LastIndex);
                _writes.Truncate(cut.LastIndex);
                _spans.Truncate(cut.LastIndex);
                break;
            case LogChange.AppendConfig own:
                _store.AppendConfig(own.Index, own.Term, _clock.NowMs);
                break;
            case LogChange.Append { Message: var message, FirstIndex: var first }:
                // Decoded once, and stored as it came.
                var sent = (EntriesPayload)message.Payload!;
                foreach (var entry in EntryBatch.Parser.ParseFrom(sent.Batch)
                    .Entries.Skip((int)(first - message.FirstIndex)))
                {
                    _store.Add(entry);
                }

                _store.AppendRow(
                    new LogSlice(message.FirstIndex, message.Count, sent.Batch).Slice(first, message.LastIndex));
                _spans.OnEntriesReceived(sent.Traced, message as AppendEntries, first);
                break;
            case LogChange.InstallChunk install:
                _store.InstallSnapshot((SnapshotChunk)install.Chunk.Payload!);
                break;
        }
    }

    // What the core leaves out of its messages, since it knows no values, is put in here.
    private void Send(string to, Message message)
    {
        if (message is EntriesMessage { Count: > 0 } entries)
        {
            var batch = _store.ReadLog(entries.FirstIndex, entries.LastIndex);
            var traced = message is AppendEntries append ? Statistics.OnSent(to, append) : [];
            entries.Payload = new EntriesPayload { Batch = batch, Traced = { traced } };
            entries.PayloadBytes = batch.Length;
        }
        else if (message is InstallSnapshot part)
        {
            if (part.ChunkNumber == 0)
            {
                CloseSnapshot(to);
                _snapshots[to] = new(
                    _store.OpenSnapshot(_options.Limits.MaxMessageBytes), RunOnWorker, read => _output.Send(to, read));
            }

            _snapshots[to].Send(part);
            return;
        }

        _output.Send(to, message);
    }

    private void CloseSnapshot(string to)
    {
        _snapshots.Remove(to, out var snapshot);
        snapshot?.Dispose();
    }
}
