using KvStore.Node.Integrity;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Writes the log changes and the hard state of a <see cref="Ready"/> to the store. A leader's own entries come from
/// <see cref="LogAppender"/> instead, and share the fsync. Used only on the replication loop.
/// </summary>
internal sealed class LogWriter(
    NodeStore store,
    PendingWrites writes,
    WriteStatistics statistics,
    RangeHasher hasher,
    ClusterTime clock,
    TimeProvider time)
{
    private readonly FollowerSpans _spans = new(time);

    /// <summary>Called on the loop with the duration of each fsync of the log.</summary>
    public Action<TimeSpan>? OnFsync { get; set; }

    /// <summary>Adds a change of the log to what the next <see cref="Persist"/> writes.</summary>
    public void ProcessLogChange(LogChange change)
    {
        switch (change)
        {
            case LogChange.Truncate truncate:
                store.Truncate(truncate.LastIndex);
                writes.Truncate(truncate.LastIndex);
                _spans.Truncate(truncate.LastIndex);
                break;
            case LogChange.AppendConfig config:
                store.AppendConfig(config.Index, config.Term, clock.NowMs);
                break;
            case LogChange.Append append:
                AppendReceivedEntries(append.Message, append.FirstIndex);
                break;
            case LogChange.InstallChunk install:
                store.Snapshots.AddChunk((SnapshotChunk)install.Chunk.Payload!);
                hasher.LeavePass();
                break;
        }
    }

    /// <summary>Writes this iteration's log changes and hard state to disk.</summary>
    /// <returns>The duration of the fsync; null if none was needed.</returns>
    public TimeSpan? Persist(in Ready ready)
    {
        if (ready.NewStoreId is { } storeId)
        {
            store.SetStoreId(storeId);
        }

        if (ready.HardState is { } hardState)
        {
            CheckSuccession(store.Log.HardState, hardState);
        }

        var startedAt = clock.Elapsed;
        var isSynced = store.Commit(ready.HardState);
        var duration = clock.Elapsed - startedAt;
        Invariant.Check(
            isSynced || (ready.HardState is null && ready.NewStoreId is null),
            $"Durability: the hard state of term {store.Log.HardState.Term} or a new store ID was not synced.");
        _spans.OnPersisted();
        if (isSynced)
        {
            OnFsync?.Invoke(duration);
        }

        return isSynced ? duration : null;
    }

    /// <summary>Lets readers see entries that are on disk and whose simulated lag has passed.</summary>
    public void MakeVisible(ReadOnlyList<long> indexes)
    {
        if (indexes.Count == 0)
        {
            return;
        }

        Invariant.Check(
            !store.State.HasPendingSnapshot,
            $"Durability: entry {indexes[0]} would become visible before the snapshot that it follows is durable.");
        var now = time.GetTimestamp();
        foreach (var index in indexes)
        {
            store.State.MakeVisible(index);
            statistics.FindByIndex(index)?.OnPersisted(now);
            _spans.OnVisible(index);
        }
    }

    // A restart believes the hard state, so it must never take back a term, a vote or a commit.
    private void CheckSuccession(HardState saved, HardState next)
    {
        Invariant.Check(
            next.Term >= saved.Term, $"Election Safety: term {next.Term} would be saved over term {saved.Term}.");
        Invariant.Check(
            next.Term > saved.Term || saved.VotedFor.Length == 0 || next.VotedFor == saved.VotedFor,
            $"Election Safety: the vote of term {next.Term} changes from {saved.VotedFor} to '{next.VotedFor}'.");
        var lastIndex = store.State.LastIndex;
        Invariant.Check(
            next.CommitIndex == saved.CommitIndex
                || (next.CommitIndex > saved.CommitIndex && next.CommitIndex <= lastIndex),
            $"Durability: commit index {next.CommitIndex} follows {saved.CommitIndex}; the log ends at {lastIndex}.");
    }

    // The log stores the bytes as they were received.
    private void AppendReceivedEntries(EntriesMessage message, long firstNewIndex)
    {
        var payload = (EntriesPayload)message.Payload!;
        var received = new LogSlice(message.FirstIndex, message.Count, payload.Batch);
        var added = received.Slice(firstNewIndex, message.LastIndex);
        store.State.Add(added);
        store.Log.Append(added);
        _spans.OnEntriesReceived(payload.Traced, message as AppendEntries, firstNewIndex);
    }
}
