namespace KvStore.Raft;

/// <summary>Collects what one step asks of the driver, until it is handed over as a <see cref="Ready"/>.</summary>
internal sealed class StepOutput(RaftState state)
{
    private readonly List<RaftEvent> _events = [];
    private readonly List<LogChange> _logChanges = [];
    private readonly List<ProgressUpdate> _progressUpdates = [];
    private readonly List<SendRequest> _sendRequests = [];
    private readonly List<(string To, Message Message)> _messagesAfterSync = [];

    /// <summary>The entries that become visible in this step.</summary>
    public List<long> NewlyVisible { get; } = [];

    /// <summary>The ID to assign to the store when this step is persisted; null to keep the current one.</summary>
    public string? NewStoreId { get; set; }

    /// <summary>Whether entries were discarded in this step.</summary>
    public bool IsCompacted { get; set; }

    /// <summary>Sends a message before this step's fsync. The message must not depend on unpersisted state.</summary>
    public void Send(Peer peer, Message message)
    {
        Invariant.Check(
            message is not (RequestVote or VoteResponse or AppendResponse or SnapshotResponse),
            $"Durability: a {message.GetType().Name} would reach {peer.Id} before the fsync.");
        Invariant.Check(
            state.Leader is not null || message is not (AppendEntries or Probe or TimeoutNow or RebuildGrant),
            $"Election Safety: a {message.GetType().Name} for {peer.Id} without leading term {state.Term}.");
        AddRequest(peer, new SendRequest.WithoutPayload(peer.Id, WithHeader(message)));
    }

    /// <summary>Asks the driver to read log entries and send them before this step's fsync.</summary>
    public void SendEntries(Peer peer, EntriesMessage template)
    {
        Invariant.Check(
            template.FirstIndex >= state.FirstIndex && template.LastIndex <= state.LastIndex,
            $"Log Matching: the log lacks the entries {template.FirstIndex} to {template.LastIndex} for {peer.Id}.");
        Invariant.Check(
            state.Leader is not null || template.LastIndex <= state.PersistedIndex,
            $"Durability: a follower sends entry {template.LastIndex}, but has persisted {state.PersistedIndex}.");
        AddRequest(peer, new SendRequest.Entries(peer.Id, WithHeader(template)));
    }

    /// <summary>Asks the driver to read the next snapshot chunk and send it.</summary>
    public void SendChunk(Peer peer, InstallSnapshot template) =>
        AddRequest(peer, new SendRequest.Chunk(peer.Id, WithHeader(template)));

    /// <summary>Sends a message after this step's fsync.</summary>
    public void SendAfterSync(Peer peer, Message message)
    {
        if (CanReadFormat(peer))
        {
            _messagesAfterSync.Add((peer.Id, WithHeader(message)));
        }
    }

    /// <summary>
    /// Gives the current times to the heartbeats that were requested since the last step. They carry that step's, which
    /// would set the followers' clocks back (Rule 15), and ask for a lease that may be over already (Rule 17).
    /// </summary>
    public void UpdateHeartbeatTimes()
    {
        for (var i = 0; i < _sendRequests.Count; i++)
        {
            if (_sendRequests[i] is SendRequest.WithoutPayload { Message: AppendEntries heartbeat } request)
            {
                var updated = heartbeat with
                {
                    ClusterTimeMs = state.Clock.GetTimeMs(state.Now),
                    LeaseRequestMs = heartbeat.LeaseRequestMs > 0 ? (long)state.Now.TotalMilliseconds : 0,
                };
                _sendRequests[i] = request with { Message = updated };
            }
        }
    }

    public void Emit(RaftEvent raftEvent) => _events.Add(raftEvent);

    public void ReportProgress(string followerId, long firstIndex, long lastIndex, bool isVisible) =>
        _progressUpdates.Add(new ProgressUpdate(followerId, firstIndex, lastIndex, isVisible));

    public void AddLogChange(LogChange change) => _logChanges.Add(change);

    public Ready CreateReady() => new(
        new(_events),
        new(_logChanges),
        IsCompacted ? state.FirstIndex : null,
        new(_progressUpdates),
        new(_sendRequests),
        NewStoreId,
        state.IsHardStateDirty ? state.CreateHardState() : null,
        new(NewlyVisible),
        new(_messagesAfterSync));

    public void Clear()
    {
        _events.Clear();
        _logChanges.Clear();
        _progressUpdates.Clear();
        _sendRequests.Clear();
        _messagesAfterSync.Clear();
        NewlyVisible.Clear();
        NewStoreId = null;
        IsCompacted = false;
    }

    private void AddRequest(Peer peer, SendRequest request)
    {
        if (CanReadFormat(peer))
        {
            _sendRequests.Add(request);
        }
    }

    // Rule 16: nothing is sent to a peer that cannot read the cluster's format.
    private bool CanReadFormat(Peer peer) => peer.Format >= state.Format;

    private T WithHeader<T>(T message)
        where T : Message => message with
        {
            ClusterId = state.ClusterId,
            Term = state.Term,
            StoreId = state.StoreId,
            CommitIndex = state.CommitIndex,
        };
}
