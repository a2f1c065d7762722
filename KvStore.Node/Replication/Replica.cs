using System.Runtime.ExceptionServices;
using KvStore.Node.Configuration;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The body of a node's loop: takes commands and messages, and works them off turn by turn. What <see cref="RaftNode"/> decides is carried
/// out here, on the store and for whoever waits. It has no thread, clock or waiting of its own, so the simulation runs the same code.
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
    public Replica(ReplicaOptions options, NodeStore store, IReplicaOutput output, TimeProvider time, Random random, ILogger log)
    {
        (_options, _store, _output, _time, _random, _log) = (options, store, output, time, random, log);
        CheckNodes(store.Saved.Configs is [.., var newest] ? newest.Config : null);
        _raft = new RaftNode(options, store.StoreId, store.Saved, store.Bounds, random);
        (_clock, _spans) = (new ClusterTime(time), new FollowerSpans(time));
        Statistics = new WriteStatistics([.. options.Nodes.Where(node => node != options.NodeId)], time);
        Commands = new CommandQueue(options.Limits, store.Newest, _clock, time, output, log);
        _writes = new PendingWrites(_raft, Commands, Statistics);
        _reads = new PendingReads(_raft, options.WriteTimeout);
        Proposals = new Proposer(options, _store, _raft, Commands, _writes, _reads, _clock, log);
        Tick();
        _status = MakeStatus();
    }

    /// <summary>What decides. Others read it, and ask it to pause a follower or to transfer its leadership.</summary>
    public RaftNode Raft => _raft;

    /// <summary>What clients want done.</summary>
    public CommandQueue Commands { get; }

    /// <summary>Puts that into the log.</summary>
    public Proposer Proposals { get; }

    /// <summary>What became of the writes; the loop's alone.</summary>
    public WriteStatistics Statistics { get; }

    /// <summary>The cluster's time, in milliseconds since 1970; any thread.</summary>
    public long NowMs => _clock.NowMs;

    private TimeSpan Now => _clock.Elapsed;

    /// <summary>Has the next <see cref="Turn"/> begin with something; any thread. If that fails, the node does.</summary>
    public void Post(Action<Replica> action)
    {
        _posted.Enqueue(action);
        _output.Wake();
    }

    /// <summary>Takes a message, which is worked off in the next <see cref="Turn"/>.</summary>
    public void Receive(string from, Message message) => _heard.Add(() => _raft.Step(from, message));

    /// <inheritdoc cref="RaftNode.Connected"/>
    public void Connected(string peer, bool isConnected, int? format = null) =>
        _heard.Add(() => _raft.Connected(peer, isConnected, format));

    /// <summary>Works off what has come in, with one fsync at most, and hands out messages and answers.</summary>
    /// <returns>After how long it must be called again, unless <see cref="IReplicaOutput.Wake"/> asks for it earlier.</returns>
    /// <exception cref="StorageException">The disk failed: the process must end.</exception>
    public TimeSpan Turn()
    {
        for (var endsAt = Now + PostedMax; Now < endsAt && _posted.TryDequeue(out var action);)
        {
            action(this);
        }

        Tick();
        var delay = Commands.Delay();
        var takesCommands = delay == TimeSpan.Zero && (!_raft.IsTransferring || Commands.Waiting >= _options.Limits.OpenEntries);
        if (takesCommands)
        {
            Proposals.Take();
        }

        _heard.ForEach(static tell => tell());
        _heard.Clear();
        CarryOut(_raft.Ready());
        _writes.Look(Now);
        _reads.Look(Now);
        Flush();
        var wait = Shorter(Apply(), PublishStatus());
        wait = Shorter(wait, Shorter(_raft.NextTimer, Shorter(_writes.NextDeadline, _reads.NextDeadline)) - Now);
        wait = delay > TimeSpan.Zero ? Shorter(wait, delay) : wait;
        return wait < TimeSpan.Zero || !_posted.IsEmpty || (takesCommands && Proposals.HaveSome) ? TimeSpan.Zero : wait;
    }

    /// <summary>Waits until a session may read here: what it reads in <paramref name="complete"/> holds what it has seen.</summary>
    public void ReadAfter(LogPosition after, Action<ReadOutcome> complete) => _reads.Add(after, Now, complete);

    /// <summary>Waits until what was read at the end of the log is certain: it is committed, and this node still leads (Rule 14).</summary>
    /// <param name="read">Up to here the log was read, in this step of the loop.</param>
    public void ConfirmLatest(LogPosition after, LogPosition read, Action<ReadOutcome> complete)
    {
        var refusal = _reads.Refuse(after);
        if (refusal == ReadOutcome.NotLeader)
        {
            complete(ReadOutcome.NotLeader);
            return;
        }

        // What a session has seen is lost when what stands in its place is committed.
        _reads.AddLatest(
            refusal is null ? read.Index : _raft.LastIndex, Now,
            outcome => complete(outcome == ReadOutcome.Ready ? refusal ?? outcome : outcome));
    }

    /// <summary>Waits until something is so, or for so long. Called on the loop.</summary>
    /// <param name="isSo">Asked after each step.</param>
    public void Await(Func<RaftNode, bool> isSo, TimeSpan patience, Action complete) =>
        _reads.Add(() => isSo(_raft) ? ReadOutcome.Ready : null, Now + patience, _ => complete());

    /// <summary>
    /// The next changes from an index on, in the order of the log, as far as they are committed and everything up to there is visible here.
    /// Called on the loop.
    /// </summary>
    /// <returns>What reads them, on any other thread. It returns null when the log does not reach back so far.</returns>
    public Func<IReadOnlyList<Entry>?> FindChanges(long from)
    {
        var last = _raft.ApplicableIndex;
        if (from < _raft.FirstIndex || from > last)
        {
            return () => from > last ? [] : null;
        }

        var read = _store.FindEntries(from);
        return () => read() is { } entries ? [.. entries.TakeWhile(entry => entry.Index <= last)] : null;
    }

    /// <summary>Everything that is visible here now. Called on the loop, read by any one thread.</summary>
    /// <param name="isPrefix">Whether it ends before the first hidden entry, and so is one beginning of the log.</param>
    public StateView OpenView(bool isPrefix) => _store.OpenView(_raft.VisibleIndex, isPrefix, _clock.NowMs);

    /// <summary>Everything in the log, committed or not: what another cluster can be founded with. Called on the loop.</summary>
    public SnapshotReader OpenBackup() => _store.OpenBackup(_clock.NowMs);

    /// <summary>The state at <see cref="ReplicaStatus.AppliedIndex"/>: equal on all nodes at equal indexes. Called on the loop.</summary>
    public StateView OpenAppliedView() => _store.OpenAppliedView();

    /// <summary>The write at an index; null when there is none, or the log no longer has it. Called on the loop.</summary>
    public Entry? ReadWrite(long index) => index >= _raft.FirstIndex && _store.ReadEntry(index) is { IsConfig: false } entry ? entry : null;

    /// <summary>The process ends: whoever waits is answered, and no more writes are taken.</summary>
    public void Stop()
    {
        Proposals.Stop();
        _writes.End("The node is stopping.");
        _reads.End();
    }

    /// <summary>After the last <see cref="Turn"/>: ends the snapshots that are on their way, which would keep the store open.</summary>
    public void CloseSnapshots() => Array.ForEach([.. _snapshots.Keys], CloseSnapshot);

    private void Flush()
    {
        _output.Flush();
        Commands.Flush();
    }

    // If the work fails, the disk has: the node ends.
    private void RunElsewhere(Action work, Action then) => _ = _output.RunAsync(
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
        isLong: false);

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

    // The log is changed, messages leave while it is written, and what says that it is on disk leaves after the fsync (DURABLE).
    private void CarryOut(Ready ready)
    {
        _clock.Offset = _raft.ClockOffset;
        foreach (var (what, text) in ready.Events)
        {
            if (what is RaftEvent.Leading or RaftEvent.Following)
            {
                (_leaderSince, LedSince) = (_time.GetUtcNow(), _time.GetTimestamp());
            }

            var isWarning = what is RaftEvent.StoppedLeading or RaftEvent.Truncated or RaftEvent.TransferFailed
                or RaftEvent.DiskRenewed or RaftEvent.CommittedLost;
            _log.Log(
                isWarning ? LogLevel.Warning : LogLevel.Information, new EventId(200 + (int)what, $"{what}"), text, null,
                static (text, _) => text);
        }

        PublishStatus(); // Before other nodes hear of a new leader: their clients come at once.
        foreach (var change in ready.Log)
        {
            Change(change);
        }

        if (ready.FirstIndex is { } firstIndex)
        {
            _store.Compact(firstIndex);
        }

        var now = _time.GetTimestamp();
        foreach (var progress in ready.Progress)
        {
            Statistics.Progressed(progress, now);
        }

        foreach (var (_, from, to, _) in ready.Progress.Where(static progress => progress.IsVisible))
        {
            _writes.Look(from, to); // Now that the story of each write says who has acknowledged it.
        }

        foreach (var (to, message) in ready.Messages)
        {
            Send(to, message);
        }

        Flush();
        if (ready.StoreId is { } storeId)
        {
            _store.Rename(storeId);
        }

        var committedAt = Now;
        var isSynced = _store.Commit(ready.State, isSynced: !(Mistakes.Has(Mistake.LeaderCountsBeforeFsync) && _raft.Role == Role.Leader));
        var syncTime = Now - committedAt;
        _spans.Persisted();
        var persistedAt = _time.GetTimestamp();
        foreach (var index in ready.Visible)
        {
            _store.Show(index);
            Statistics.At(index)?.Persisted(persistedAt);
            _spans.Visible(index);
        }

        foreach (var (to, message) in ready.Responses)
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
            case LogChange.Configure own:
                _store.AppendConfig(own.Index, own.Term, _clock.NowMs);
                break;
            case LogChange.Append { Message: var message, From: var first }:
                // Decoded once, and stored as it came.
                var sent = (SentEntries)message.Payload!;
                foreach (var entry in Batch.Parser.ParseFrom(sent.Batch).Entries.Skip((int)(first - message.First)))
                {
                    _store.Add(entry);
                }

                _store.AppendRow(new LogSlice(message.First, message.Count, sent.Batch).Between(first, message.Last));
                _spans.Arrived(sent.Traced, message as AppendEntries, first);
                break;
            case LogChange.Install install:
                _store.TakeSnapshot((SnapshotPart)install.Part.Payload!);
                break;
        }
    }

    // What the core leaves out of its messages, since it knows no values, is put in here.
    private void Send(string to, Message message)
    {
        if (message is EntriesMessage { Count: > 0 } entries)
        {
            var batch = _store.ReadLog(entries.First, entries.Last);
            var traced = message is AppendEntries append ? Statistics.Sent(to, append) : [];
            entries.Payload = new SentEntries { Batch = batch, Traced = { traced } };
            entries.Bytes = batch.Length;
        }
        else if (message is InstallSnapshot part)
        {
            if (part.Number == 0)
            {
                CloseSnapshot(to);
                _snapshots[to] = new(_store.OpenSnapshot(_options.Limits.MessageBytes), RunElsewhere, read => _output.Send(to, read));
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
