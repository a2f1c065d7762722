using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <content>Processes a <see cref="Ready"/>: log changes, messages, the fsync, and outgoing snapshots.</content>
internal sealed partial class Replica
{
    private readonly Dictionary<string, SnapshotSender> _snapshotSenders = []; // By peer ID.

    /// <summary>Called on the loop with the duration of each fsync of the log.</summary>
    public Action<TimeSpan>? OnFsync { get; set; }

    /// <summary>
    /// Cancels all outgoing snapshots, which would keep the store open. Call it after the last iteration.
    /// </summary>
    public void CloseSnapshots()
    {
        foreach (var peerId in _snapshotSenders.Keys.ToList())
        {
            CloseSnapshot(peerId);
        }
    }

    // The order matters. Entries are sent before the fsync, so that followers write them in parallel with the leader.
    // Messages that claim that something is on disk are sent only after the fsync (Durability).
    private void ProcessReady(in Ready ready)
    {
        _clock.Offset = _raft.ClockOffset;
        ReportEvents(ready.Events);
        foreach (var change in ready.LogChanges)
        {
            ProcessLogChange(change);
        }

        // Peers redirect their clients as soon as they learn of a new leader, so its status must be published first.
        PublishLeaderReads(ready);
        PublishMembers();
        PublishStatusIfDue();

        if (ready.FirstIndex is { } firstIndex)
        {
            _store.Compact(firstIndex);
        }

        HandleFollowerProgress(ready.ProgressUpdates);
        _reads.CompleteLinearizable(Now);
        foreach (var request in ready.SendRequests)
        {
            Send(request);
        }

        Flush();
        var fsyncTime = Persist(ready);
        MakeVisible(ready.NewlyVisible);
        foreach (var (to, message) in ready.MessagesAfterSync)
        {
            _output.Send(to, message);
        }

        _raft.Advance(fsyncTime, _store.GetCompactionLimit(Quota.IsTrimmingLog ? 0 : _raft.RetainedLogBytes));
        PublishLeaderReads(ready); // The fsync can have advanced the commit index.
        PublishMembers();
        CloseFinishedSnapshots();
    }

    private void ReportEvents(ReadOnlyList<RaftEvent> events)
    {
        foreach (var raftEvent in events)
        {
            if (raftEvent is RaftEvent.BecameLeader or RaftEvent.LeaderDiscovered)
            {
                _leaderSince = _time.GetUtcNow();
                LeaderKnownAt = _time.GetTimestamp();
            }

            RaftEventLog.Write(_log, raftEvent);
        }
    }

    private void ProcessLogChange(LogChange change)
    {
        switch (change)
        {
            case LogChange.Truncate truncate:
                _store.Truncate(truncate.LastIndex);
                _writes.Truncate(truncate.LastIndex);
                _spans.Truncate(truncate.LastIndex);
                break;
            case LogChange.AppendConfig config:
                _store.AppendConfig(config.Index, config.Term, _clock.NowMs);
                break;
            case LogChange.Append append:
                AppendReceivedEntries(append.Message, append.FirstIndex);
                break;
            case LogChange.InstallChunk install:
                _store.InstallSnapshot((SnapshotChunk)install.Chunk.Payload!);
                Comparison.DiscardHash();
                break;
        }
    }

    // The entries are decoded once, for readers. The log stores the bytes as they were received.
    private void AppendReceivedEntries(EntriesMessage message, long firstNewIndex)
    {
        var payload = (EntriesPayload)message.Payload!;
        var entries = EntryBatch.Parser.ParseFrom(payload.Batch.Span).Entries;
        for (var i = (int)(firstNewIndex - message.FirstIndex); i < entries.Count; i++)
        {
            _store.Add(entries[i]);
        }

        var received = new LogSlice(message.FirstIndex, message.Count, payload.Batch);
        _store.AppendRow(received.Slice(firstNewIndex, message.LastIndex));
        _spans.OnEntriesReceived(payload.Traced, message as AppendEntries, firstNewIndex);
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

    /// <summary>Writes this iteration's log changes and hard state to disk.</summary>
    /// <returns>The duration of the fsync; null if none was needed.</returns>
    private TimeSpan? Persist(in Ready ready)
    {
        if (ready.NewStoreId is { } storeId)
        {
            _store.SetStoreId(storeId);
        }

        var skipFsync = BugInjection.IsActive(InjectedBug.LeaderCountsBeforeFsync) && _raft.Role == Role.Leader;
        var startedAt = Now;
        var isSynced = false;
        try
        {
            isSynced = _store.Commit(ready.HardState, sync: !skipFsync);
        }
        catch (DiskFullException) when (BugInjection.IsActive(InjectedBug.IgnoresFullDisk))
        {
            // The step continues as if it were durable.
        }

        var duration = Now - startedAt;
        _spans.OnPersisted();
        if (isSynced)
        {
            OnFsync?.Invoke(duration);
        }

        return isSynced ? duration : null;
    }

    private void MakeVisible(ReadOnlyList<long> indexes)
    {
        if (indexes.Count == 0)
        {
            return;
        }

        var now = _time.GetTimestamp();
        foreach (var index in indexes)
        {
            _store.MakeVisible(index);
            Statistics.FindByIndex(index)?.OnPersisted(now);
            _spans.OnVisible(index);
        }
    }

    // The Raft core never sees data, so the payloads of entries and snapshot chunks are read from the store here.
    private void Send(SendRequest request)
    {
        switch (request)
        {
            case SendRequest.WithoutPayload plain:
                _output.Send(plain.To, plain.Message);
                break;
            case SendRequest.Entries entries:
                SendEntries(entries);
                break;
            case SendRequest.Chunk chunk:
                SendChunk(chunk);
                break;
        }
    }

    private void SendEntries(SendRequest.Entries request)
    {
        var batch = _store.ReadLog(request.Template.FirstIndex, request.Template.LastIndex);
        var traced = request.Template is AppendEntries append ? Statistics.OnSent(request.To, append) : [];
        var payload = new EntriesPayload { Batch = batch, Traced = { traced } };
        _output.Send(request.To, request.CreateMessage(payload, batch.Length));
    }

    private void SendChunk(SendRequest.Chunk request)
    {
        var to = request.To;
        if (request.Template.ChunkNumber == 0)
        {
            CloseSnapshot(to);
            var reader = _store.OpenSnapshot(_options.Limits.MaxMessageBytes, _options.Limits.MaxEntryBytes);
            _snapshotSenders[to] = new SnapshotSender(reader, RunOnWorker, chunk => _output.Send(to, chunk));
        }

        _snapshotSenders[to].Send(request);
    }

    private void CloseFinishedSnapshots()
    {
        if (_snapshotSenders.Count == 0)
        {
            return;
        }

        foreach (var peerId in _snapshotSenders.Keys.Where(id => _raft.FindPeer(id)?.SnapshotIndex is not > 0).ToList())
        {
            CloseSnapshot(peerId);
        }
    }

    private void CloseSnapshot(string peerId)
    {
        if (_snapshotSenders.Remove(peerId, out var sender))
        {
            sender.Dispose();
        }
    }
}
