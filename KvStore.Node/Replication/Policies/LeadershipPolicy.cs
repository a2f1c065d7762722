namespace KvStore.Node.Replication;

/// <summary>
/// Decides when the leader transfers leadership, and to whom (Rule 13): to the preferred leader when that node is
/// ready, and to the most suitable follower when this node is shutting down, its disk is slow or full, its store is
/// damaged, it cannot serve its clients or commit or apply their writes in time, or it is being removed.
/// </summary>
internal sealed class LeadershipPolicy(
    string nodeId, RaftNode raftNode, DiskQuota quota, SlowDiskDetector disk, LateCommitDetector commits)
{
    private const int MaxShutdownAttempts = 3;

    // Writes wait while the target catches up.
    private static readonly TimeSpan CatchUpTimeout = TimeSpan.FromSeconds(1);

    // With a slow disk the target can be far behind, because no entries are sent during an fsync.
    private static readonly TimeSpan SlowDiskCatchUpTimeout = TimeSpan.FromSeconds(5);

    // Longer than a batch takes in a bulk load, which would slow down any other leader as much.
    private static readonly TimeSpan MaxApplyStall = TimeSpan.FromSeconds(10);

    private readonly RaftStatus _raft = raftNode.Status;
    private readonly FailbackBackoff _backoff = new();

    // Those since another node last led, the most recent one last. They outlast a term, because a target that reaches
    // too few voters deposes this node, which can then be elected again.
    private readonly List<string> _triedTargets = [];

    private (Progress Follower, TimeSpan Since)? _readyToLead; // The preferred leader, while it could take over.
    private List<string>? _failedShutdownTargets; // Null unless this leader is shutting down.
    private (TimeSpan At, long LastIndex)? _lateCommits; // Null unless this leader has just found its commits late.
    private TimeSpan? _applyBehindSince;
    private bool _isRetryDue;

    /// <summary>Whether a thread that serves clients makes no progress. Any thread may set it.</summary>
    public bool AreClientsStalled
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Whether this node gives up leadership, and asks the leader not to transfer leadership to it.</summary>
    public bool IsUnfitToLead => disk.IsSlow || AreClientsStalled;

    /// <summary>Starts a transfer before a shutdown. If the target does not take over, others are tried.</summary>
    public void Resign()
    {
        _failedShutdownTargets = [];
        TransferToBestFollower(mustKeepUp: false);
    }

    /// <summary>Resets the failback delay to its minimum, at the operator's request.</summary>
    public void ResetFailbackBackoff() => _backoff.Reset();

    /// <summary>At each heartbeat, starts a transfer if the preferred leader is ready or this node is unfit.</summary>
    public void TransferIfDue()
    {
        _applyBehindSince = _raft.IsApplyBehind ? _applyBehindSince ?? _raft.Now : null;
        if (!_raft.IsHeartbeatDue)
        {
            return;
        }

        MaybeFailBack();
        InviteElectionIfDue();
        if (commits.AreCommitsLate())
        {
            _lateCommits = (_raft.Now, _raft.LastIndex);
            TransferToBestFollower(mustKeepUp: false);
        }
        else if (IsUnfitToLead)
        {
            TransferToBestFollower(mustKeepUp: false);
        }
        else if (_raft.IsDamaged
            || _raft.IsLeaving
            || (quota.ShouldTransferLeadership && FindBestFollower() is { } next && RelievesFullLeader(next)))
        {
            // A follower that needs a snapshot cannot catch up with this node, and each attempt would hold up writes.
            TransferToBestFollower(mustKeepUp: true);
        }
        else if (_raft.Now - _applyBehindSince >= MaxApplyStall
            && FindBestFollower() is { } best
            && CanTakeOverWrites(best))
        {
            TransferTo(best);
        }
    }

    /// <summary>Tries the next follower if a transfer before a shutdown has failed in the last step.</summary>
    public void RetryIfDue()
    {
        if (_isRetryDue)
        {
            _isRetryDue = false;
            TransferToBestFollower(mustKeepUp: false);
        }
    }

    /// <summary>Follows the elections and transfers, on every node, for the failback delay and next target.</summary>
    public void OnEvent(RaftEvent raftEvent)
    {
        switch (raftEvent)
        {
            case RaftEvent.VoteRequested requested:
                OnLeadershipClaimed(requested.CandidateId); // A failback interrupts writes even if its election fails.
                break;
            case RaftEvent.BecameLeader:
                _failedShutdownTargets = null;
                _lateCommits = null;
                commits.Reset();
                OnLeadershipClaimed(nodeId);
                _backoff.OnLeaderElected();
                break;
            case RaftEvent.LeaderDiscovered discovered:
                _triedTargets.Clear();
                OnLeadershipClaimed(discovered.LeaderId);
                _backoff.OnLeaderElected();
                break;
            case RaftEvent.LeadershipTransferStarted started:
                _triedTargets.Remove(started.PeerId);
                _triedTargets.Add(started.PeerId);
                break;
            case RaftEvent.LeadershipTransferFailed failed:
                if (failed.PeerId == _raft.LatestSettings?.PreferredLeader)
                {
                    _backoff.RecordAttempt(failed.PeerId, _raft.Now);
                }

                _readyToLead = _readyToLead?.Follower.Peer.Id == failed.PeerId ? null : _readyToLead;
                _failedShutdownTargets?.Add(failed.PeerId);
                _isRetryDue = _failedShutdownTargets is { Count: < MaxShutdownAttempts };
                break;
        }
    }

    private void OnLeadershipClaimed(string claimantId)
    {
        if (claimantId == _raft.LatestSettings?.PreferredLeader)
        {
            _backoff.RecordCampaign(claimantId, _raft.Now);
        }
    }

    // What makes commits late can also keep the target of the transfer from catching up.
    private void InviteElectionIfDue()
    {
        if (_lateCommits is not var (foundAt, lastIndex) || _raft.Now - foundAt < CatchUpTimeout)
        {
            return;
        }

        _lateCommits = null;
        if (_raft.CommitIndex < lastIndex && _raft.Followers.Any(IsEligible))
        {
            raftNode.InviteElection();
        }
    }

    private void MaybeFailBack()
    {
        var preferredId = _raft.Settings?.PreferredLeader;
        var preferred = _raft.Followers.FirstOrDefault(follower => follower.Peer.Id == preferredId);
        if (preferred is null || !IsReadyToLead(preferred))
        {
            _readyToLead = null;
            return;
        }

        var since = _readyToLead?.Follower == preferred ? _readyToLead.Value.Since : _raft.Now;
        _readyToLead = (preferred, since);
        if (_raft.Now - since >= _backoff.GetDelay(preferred.Peer.Id))
        {
            TransferTo(preferred);
        }
    }

    private bool IsReadyToLead(Progress preferred) => IsEligible(preferred)
        && !(QuorumHeadroom.IsFull(preferred) && quota.Followers.GetQuorumBytes() >= quota.Followers.AmpleBytes)
        && preferred.LastResponse is { HasActiveMajority: true }
        && IsUpToDate(preferred);

    private bool CanTakeOverWrites(Progress follower) => IsUpToDate(follower) && !QuorumHeadroom.IsFull(follower);

    private bool RelievesFullLeader(Progress follower) =>
        CanTakeOverWrites(follower) || quota.Followers.HasAmpleHeadroom(follower);

    private bool IsUpToDate(Progress follower) =>
        _raft.IsKeepingUp(follower) && follower.LastResponse is not { IsApplyBehind: true };

    private Progress? FindBestFollower() => _raft.Followers
        .Where(follower => IsEligible(follower) && _failedShutdownTargets?.Contains(follower.Peer.Id) != true)
        .MaxBy(follower => (
            CanTakeOverWrites(follower),
            _raft.IsKeepingUp(follower),
            quota.Followers.HasAmpleHeadroom(follower),
            IsUpToDate(follower),
            -_triedTargets.IndexOf(follower.Peer.Id),
            follower.MatchIndex));

    private void TransferToBestFollower(bool mustKeepUp)
    {
        if (FindBestFollower() is { } target && (!mustKeepUp || _raft.IsKeepingUp(target)))
        {
            TransferTo(target);
        }
    }

    private bool IsEligible(Progress follower) =>
        follower is { IsProbed: true, IsVoter: true, IsPaused: false, IsDamaged: false, Peer.Role.IsInNewConfig: true }
        && follower.LastResponse is not ({ Health.IsUnfitToLead: true } or { IsStopping: true })
        && _raft.IsActive(follower.Peer);

    private void TransferTo(Progress target)
    {
        // Without a majority the target would only depose this node, and lose its election.
        if (_raft.HasActiveLeader)
        {
            raftNode.TransferLeadership(target.Peer.Id, disk.IsSlow ? SlowDiskCatchUpTimeout : CatchUpTimeout);
        }
    }
}
