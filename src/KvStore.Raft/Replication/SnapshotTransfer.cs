namespace KvStore.Raft;

/// <summary>
/// Sends and receives snapshots in chunks (Rule 12). A node sends a snapshot when a peer needs entries that have been
/// compacted, either as the leader or in response to a <see cref="LogFetch"/>. A leader also sends one to an empty
/// follower in place of a long log.
/// </summary>
internal sealed class SnapshotTransfer(RaftState state)
{
    // A transfer cannot resume, so the more it has sent, the longer it waits for a stalled receiver.
    private static readonly TimeSpan MaxTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan ExtraWaitPerChunk = TimeSpan.FromMilliseconds(1);

    private IncomingSnapshot? _incoming;

    /// <summary>
    /// Whether the last chunk of a snapshot arrived in this step. Until the step is persisted, the store can neither
    /// receive another snapshot nor send this one.
    /// </summary>
    public bool IsInstalling => state.PersistedIndex < state.Log.AppliedIndex;

    /// <summary>When the latest chunk of an incomplete fetched snapshot arrived; null if there is none.</summary>
    public TimeSpan? LastFetchedChunkAt { get; private set; }

    /// <summary>Starts to send a snapshot at the current applied index.</summary>
    /// <param name="requesterPosition">For a log fetch, the requester's last entry; otherwise null.</param>
    /// <param name="matchIndex">For a log fetch, the match index of the two logs.</param>
    public void StartSending(Peer peer, LogPosition? requesterPosition = null, long matchIndex = 0)
    {
        if (state.IsDamaged)
        {
            return; // Rule 20: the state machine may be wrong in a way that no checksum shows.
        }

        var index = state.Log.AppliedIndex;
        peer.SnapshotIndex = index;
        peer.SnapshotId = state.Random.NextInt64();
        state.Output.Emit(new RaftEvent.SnapshotSendStarted(peer.Id, index));
        var config = state.Log.ConfigAt(index) ?? state.Log.ConfigAt(state.CommitIndex);
        SendChunk(peer, new InstallSnapshot(index, ChunkNumber: 0, state.Terms.Truncate(index).Starts, config)
        {
            SnapshotId = peer.SnapshotId,
            RequesterPosition = requesterPosition,
            MatchIndex = matchIndex,
        });
    }

    /// <summary>
    /// Sends up to two more chunks for each response, so that the window grows as in TCP slow start until it reaches
    /// <see cref="RaftLimits.MaxInflightBytes"/>.
    /// </summary>
    public void HandleSnapshotResponse(Peer peer, SnapshotResponse response)
    {
        var lastSent = peer.LastChunkNumber;
        if (peer.SnapshotIndex == 0 || response.Index != peer.SnapshotIndex || response.NextChunkNumber > lastSent + 1)
        {
            return;
        }

        var limits = state.Options.Limits;
        var maxWindow = limits.MaxInflightBytes / limits.MaxMessageBytes;
        var lastToSend = Math.Min(lastSent + 2, response.NextChunkNumber + maxWindow - 1);
        for (var number = lastSent + 1; number <= lastToSend; number++)
        {
            SendChunk(peer, new InstallSnapshot(response.Index, number, Terms: null, Config: null)
            {
                SnapshotId = peer.SnapshotId,

                // Any non-null position marks the chunk as part of a log fetch.
                RequesterPosition = state.Leader is null ? state.Log.LastPosition : null,
            });
        }
    }

    /// <summary>
    /// Aborts outgoing transfers in which a chunk or its response was lost, and all of them if the store is damaged. A
    /// later attempt uses a new snapshot. A transfer has stalled if it sends nothing, whatever responses still arrive.
    /// </summary>
    public void AbortStalledTransfers()
    {
        foreach (var peer in state.Roster.All)
        {
            var extension = (ExtraWaitPerChunk * peer.LastChunkNumber) + peer.BlockedSinceLastChunk;
            var timeout = TimeSpans.Min(RaftState.ResponseTimeout + extension, MaxTimeout);
            if (peer.SnapshotIndex > 0 && (state.IsDamaged || state.Now - peer.LastChunkSentAt > timeout))
            {
                peer.SnapshotIndex = 0;
                state.Leader?.FindFollower(peer.Id)?.LatestLoss = (state.Now, state.LastIndex);
            }
        }
    }

    /// <summary>Notes a time in which this node or the receiver was blocked, which is no sign of a loss.</summary>
    public void ExtendTimeout(Peer peer, TimeSpan duration) => peer.BlockedSinceLastChunk =
        TimeSpans.Min(peer.BlockedSinceLastChunk + duration, state.Now - peer.LastChunkSentAt);

    /// <summary>Stores a chunk if it is the next one expected. The last chunk installs the snapshot.</summary>
    /// <returns>Whether the snapshot was installed.</returns>
    public bool ReceiveChunk(Peer peer, InstallSnapshot chunk)
    {
        if (chunk.ChunkNumber == 0 && CanStartReceiving(chunk.Index))
        {
            _incoming = new IncomingSnapshot(chunk, state.Log.LastPosition);
        }

        if (_incoming is null || !_incoming.Includes(chunk) || _incoming.LastPosition != state.Log.LastPosition)
        {
            return false;
        }

        if (chunk.ChunkNumber == _incoming.NextChunkNumber)
        {
            _incoming.NextChunkNumber++;
            _incoming.LastChunkAt = state.Now;
            LastFetchedChunkAt = chunk is { RequesterPosition: not null, IsLast: false } ? state.Now : null;
            state.Output.AddLogChange(new LogChange.InstallChunk(chunk));
            if (chunk.IsLast)
            {
                Install(peer, _incoming.FirstChunk);
                _incoming = null;
                return true;
            }
        }

        state.Output.SendAfterSync(peer, new SnapshotResponse(chunk.Index, _incoming.NextChunkNumber));
        return false;
    }

    private bool CanStartReceiving(long snapshotIndex)
    {
        // An older snapshot does not interrupt a newer one unless that has stalled: the newer one's sender may be
        // gone, and the older one may be all that the leader has.
        var isReceivingNewer = _incoming is not null
            && snapshotIndex < _incoming.FirstChunk.Index
            && state.Now - _incoming.LastChunkAt < RaftState.ResponseTimeout;
        return !IsInstalling && snapshotIndex > state.LastIndex && !isReceivingNewer;
    }

    private void Install(Peer peer, InstallSnapshot firstChunk)
    {
        state.Log.Restore(firstChunk.Index, LogTerms.From(firstChunk.Terms!), firstChunk.Config!);
        state.Visibility.Restore(firstChunk.Index);
        state.Roster.Update();
        state.IsHardStateDirty = true;
        state.Output.Emit(new RaftEvent.SnapshotInstalled(peer.Id, firstChunk.Index));
    }

    private void SendChunk(Peer peer, InstallSnapshot template)
    {
        peer.LastChunkNumber = template.ChunkNumber;
        peer.LastChunkSentAt = state.Now;
        peer.BlockedSinceLastChunk = TimeSpan.Zero;
        state.Output.SendChunk(peer, template);
    }

    /// <summary>A snapshot that is partly received.</summary>
    /// <param name="FirstChunk">The chunk that carries the snapshot's terms and configuration.</param>
    /// <param name="LastPosition">The local log's last entry at the start. The transfer is void if it changes.</param>
    private sealed record IncomingSnapshot(InstallSnapshot FirstChunk, LogPosition LastPosition)
    {
        public int NextChunkNumber { get; set; }

        public TimeSpan LastChunkAt { get; set; }

        public bool Includes(InstallSnapshot chunk) =>
            chunk.Index == FirstChunk.Index && chunk.SnapshotId == FirstChunk.SnapshotId;
    }
}
