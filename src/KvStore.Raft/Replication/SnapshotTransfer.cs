namespace KvStore.Raft;

/// <summary>
/// Sends and receives snapshots in chunks (Rule 12). A node sends a snapshot when a peer needs entries that have been
/// compacted, either as the leader or in response to a <see cref="LogFetch"/>. A leader also sends one to an empty
/// follower in place of a long log.
/// </summary>
/// <remarks>
/// Whenever chunks may have been lost, the sender suspends the transfer. The receiver names the chunk that it needs in
/// its next response to a probe, or its next fetch request, and the transfer resumes there. The snapshot stays open in
/// the sender's process and is assembled in the receiver's, so it starts over if either of them restarts, or
/// another node becomes the sender.
/// </remarks>
internal sealed class SnapshotTransfer(RaftState state)
{
    // An open snapshot keeps overwritten data on the disk. A transfer waits for as long as it has run, within these.
    private static readonly TimeSpan MinSuspension = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan MaxSuspension = TimeSpan.FromHours(1);

    private IncomingSnapshot? _incoming;

    /// <summary>
    /// Whether the last chunk of a snapshot arrived in this step. Until the step is persisted, the store can neither
    /// receive another snapshot nor send this one.
    /// </summary>
    public bool IsInstalling => state.PersistedIndex < state.Log.AppliedIndex;

    /// <summary>When the latest chunk of an incomplete fetched snapshot arrived; null if there is none.</summary>
    public TimeSpan? LastFetchedChunkAt { get; private set; }

    /// <summary>The snapshot of which this node can take further chunks; null if there is none.</summary>
    public PartialSnapshot? Received => _incoming is { } incoming && incoming.LastPosition == state.Log.LastPosition
        ? new PartialSnapshot(incoming.FirstChunk.SnapshotId, incoming.NextChunkNumber)
        : null;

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
        Invariant.Check(!IsInstalling, $"Durability: the snapshot at {index} would be sent before it is persisted.");
        peer.Snapshot = new OutgoingSnapshot(index, state.Random.NextInt64(), state.Now);
        peer.LastChunkNumber = 0;
        peer.Link.ForgetInflight();
        state.Output.Emit(new RaftEvent.SnapshotSendStarted(peer.Id, index));
        var config = state.Log.ConfigAt(index) ?? state.Log.ConfigAt(state.CommitIndex);
        SendChunk(peer, peer.Snapshot, new(index, ChunkNumber: 0, state.Terms.Truncate(index).Starts, config)
        {
            RequesterPosition = requesterPosition,
            MatchIndex = matchIndex,
        });
    }

    /// <summary>Continues the transfer that a peer has received in part, or else abandons it.</summary>
    /// <returns>Whether the transfer continues.</returns>
    public bool TryResume(Peer peer, PartialSnapshot? received)
    {
        if (peer.Snapshot is not { } snapshot
            || received?.Id != snapshot.Id
            || received.ChunkCount < snapshot.ReceivedChunkCount
            || received.ChunkCount > peer.LastChunkNumber + 1
            || !IsWorthResuming(snapshot, received.ChunkCount))
        {
            peer.Snapshot = null;
            return false;
        }

        snapshot.IsSuspended = false;
        snapshot.HasStalled = false;
        snapshot.ReceivedChunkCount = received.ChunkCount;
        snapshot.NextChunkNumber = received.ChunkCount;
        peer.Link.ForgetInflight();
        state.Output.Emit(new RaftEvent.SnapshotSendResumed(peer.Id, snapshot.Index, received.ChunkCount));
        SendNextChunk(peer, snapshot);
        return true;
    }

    /// <summary>
    /// Sends up to two more chunks for each response that confirms one, so that their number grows as in TCP slow start
    /// until it fills the peer's window. Any other response is late or follows a loss, and must not hide a stall.
    /// </summary>
    public void HandleSnapshotResponse(Peer peer, SnapshotResponse response)
    {
        if (peer.Snapshot is not { IsSuspended: false } snapshot
            || response.Index != snapshot.Index
            || response.NextChunkNumber <= snapshot.ReceivedChunkCount
            || response.NextChunkNumber > snapshot.NextChunkNumber)
        {
            return;
        }

        snapshot.ReceivedChunkCount = response.NextChunkNumber;
        peer.Link.OnAcknowledged(response.NextChunkNumber - 1, state.Now);
        var window = state.GetWindowBytes(peer) / state.Options.Limits.MaxMessageBytes;
        var end = Math.Min(snapshot.NextChunkNumber + 2, response.NextChunkNumber + window);
        while (snapshot.NextChunkNumber < end)
        {
            SendNextChunk(peer, snapshot);
        }
    }

    /// <summary>
    /// Suspends the outgoing transfers that have stalled, and abandons those that are of no more use. A transfer has
    /// stalled if it sends nothing, whatever responses still arrive.
    /// </summary>
    public void CheckTransfers()
    {
        foreach (var peer in state.Roster.All)
        {
            if (peer.Snapshot is not { } snapshot)
            {
                continue;
            }

            if (state.IsDamaged || (snapshot.IsSuspended && !IsWorthResuming(snapshot, snapshot.NextChunkNumber)))
            {
                peer.Snapshot = null;
            }
            else if (!snapshot.IsSuspended && state.Now - snapshot.LastChunkSentAt > RaftState.ResponseTimeout)
            {
                snapshot.IsSuspended = true;
                snapshot.HasStalled = true;
                if (peer.IsMember)
                {
                    state.Leader?.Tracker.SendProbe(peer);
                }
            }
        }
    }

    /// <inheritdoc cref="RaftNode.AbandonDispensableSnapshots"/>
    public void AbandonDispensable()
    {
        foreach (var peer in state.Roster.All)
        {
            if (peer.Snapshot is { } snapshot
                && (state.Now - snapshot.LastChunkSentAt > MinSuspension
                    || (peer.Role == MemberRole.ReadReplica && snapshot.Index < state.FirstIndex - 1)))
            {
                peer.Snapshot = null;
                if (peer.IsMember)
                {
                    state.Leader?.Tracker.SendProbe(peer);
                }
            }
        }
    }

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
        Invariant.Check(
            state is { Leader: null, IsCandidate: false },
            $"Leader Completeness: the leader or a candidate of term {state.Term} replaces its log.");
        state.Log.Restore(firstChunk.Index, LogTerms.From(firstChunk.Terms!), firstChunk.Config!);
        state.Visibility.Restore(firstChunk.Index);
        state.Roster.Update();
        state.IsHardStateDirty = true;
        state.Output.Emit(new RaftEvent.SnapshotInstalled(peer.Id, firstChunk.Index));
    }

    // Without the entries that follow the snapshot, the peer would need another one right afterwards. And while
    // another node leads, the peer gets a snapshot from that. Resuming saves the chunks that have arrived, but a new
    // snapshot saves the entries that have been applied since, so the larger of the two decides.
    private bool IsWorthResuming(OutgoingSnapshot snapshot, long chunkCount)
    {
        var maxSuspension = TimeSpans.Min(TimeSpans.Max(snapshot.RunningTime, MinSuspension), MaxSuspension);
        var limits = state.Options.Limits;
        var savedBytes = Math.Max(chunkCount * limits.MaxMessageBytes, limits.MinWindowBytes);
        return !state.IsDamaged
            && (state.Leader is not null || !state.HasActiveLeader)
            && snapshot.Index >= state.FirstIndex - 1
            && state.Log.BytesBetween(snapshot.Index, state.Log.AppliedIndex) <= savedBytes
            && state.Now - snapshot.LastChunkSentAt < maxSuspension;
    }

    private void SendNextChunk(Peer peer, OutgoingSnapshot snapshot) =>
        SendChunk(peer, snapshot, new(snapshot.Index, snapshot.NextChunkNumber, Terms: null, Config: null)
        {
            // Any non-null position marks the chunk as part of a log fetch.
            RequesterPosition = state.Leader is null ? state.Log.LastPosition : null,
        });

    private void SendChunk(Peer peer, OutgoingSnapshot snapshot, InstallSnapshot template)
    {
        Invariant.Check(
            !snapshot.IsSuspended && template.ChunkNumber <= peer.LastChunkNumber + 1,
            $"Convergence: chunk {template.ChunkNumber} is sent while suspended, or after {peer.LastChunkNumber}.");
        snapshot.NextChunkNumber++;
        snapshot.LastChunkSentAt = state.Now;
        peer.LastChunkNumber = Math.Max(peer.LastChunkNumber, template.ChunkNumber);
        long inflightCount = snapshot.NextChunkNumber - snapshot.ReceivedChunkCount;
        peer.Link.OnSent(template.ChunkNumber, inflightCount * state.Options.Limits.MaxMessageBytes, state.Now);
        state.Output.SendChunk(peer, template with { SnapshotId = snapshot.Id });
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
