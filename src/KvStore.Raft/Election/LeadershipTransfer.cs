namespace KvStore.Raft;

/// <summary>
/// Transfers leadership (Rule 13; section 3.10 of Ongaro's thesis): to the preferred leader when that node is ready,
/// and to the most up-to-date follower when this node is shutting down, its disk is slow or full, its store is
/// damaged, or it is being removed.
/// </summary>
internal sealed class LeadershipTransfer(RaftState state)
{
    private const int MaxShutdownAttempts = 3;

    // Applies first to the target catching up, and then again to its election. Writes wait during both phases.
    private static readonly TimeSpan PhaseTimeout = TimeSpan.FromSeconds(1);

    // With a slow disk the target can be far behind, because no entries are sent during an fsync.
    private static readonly TimeSpan SlowDiskCatchUpTimeout = TimeSpan.FromSeconds(5);

    private Progress? _target;
    private List<Progress>? _failedShutdownTargets; // Null unless this node is shutting down.
    private TimeSpan _deadline = TimeSpan.MaxValue;
    private TimeSpan _startedAt;
    private bool _hasSentTimeoutNow;

    public bool IsInProgress => _target is not null;

    /// <summary>The leader's last index at the previous heartbeat. A follower that has it is keeping up.</summary>
    public long LastIndexAtPreviousHeartbeat { get; private set; }

    /// <summary>When the current phase times out; <see cref="TimeSpan.MaxValue"/> if there is no transfer.</summary>
    public TimeSpan NextTimer => _deadline;

    // Rule 22: the successor finds the removal committed, and completes it.
    private bool IsLeaving => state.Quorum.OwnRole == MemberRole.Outgoing && !state.Roster.HasUncommittedChange;

    /// <summary>Starts a transfer before a shutdown. If the target does not take over, others are tried.</summary>
    public void StartForShutdown()
    {
        _failedShutdownTargets = [];
        StartToMostUpToDateFollower();
    }

    /// <summary>Transfers if the preferred leader is ready or this node is unfit. Called per heartbeat.</summary>
    public void MaybeStart()
    {
        var preferredId = state.Settings?.PreferredLeader;
        if (state.Leader!.FindFollower(preferredId ?? "") is { } preferred)
        {
            MaybeFailBack(preferred);
        }

        if (state.IsDiskSlow)
        {
            StartToMostUpToDateFollower();
        }
        else if (state.IsDamaged || IsLeaving || state.Leader.Headroom.ShouldTransferLeadership())
        {
            // A follower that needs a snapshot cannot catch up with this node, and each attempt would hold up writes.
            StartToMostUpToDateFollower(minMatchIndex: LastIndexAtPreviousHeartbeat);
        }

        LastIndexAtPreviousHeartbeat = state.LastIndex;
    }

    /// <summary>Sends <see cref="TimeoutNow"/> once the target has the whole log, or aborts at the deadline.</summary>
    public void Tick()
    {
        if (_target is null)
        {
            return;
        }

        if (_target.LastResponse is { IsStopping: true })
        {
            Abort(_target);
        }
        else if (!_hasSentTimeoutNow && _target.IsProbed && _target.MatchIndex == state.LastIndex)
        {
            _hasSentTimeoutNow = true;
            _deadline = state.Now + PhaseTimeout;
            state.Send(_target.Peer, new TimeoutNow());
        }
        else if (state.Now >= _deadline)
        {
            Abort(_target);
        }
    }

    /// <summary>
    /// Starts the timeout only after the fsync of the step that has started the transfer. No entries are sent during
    /// that fsync, and on a slow disk it would use up the target's time to catch up.
    /// </summary>
    public void OnSynced(TimeSpan syncTime)
    {
        if (IsInProgress && _startedAt == state.Now)
        {
            _deadline += syncTime;
        }
    }

    /// <summary>Restarts the target's time to catch up if a slow disk has blocked this node until now.</summary>
    public void OnProcessPause(TimeSpan now)
    {
        if (IsInProgress && !_hasSentTimeoutNow && state.IsDiskSlow)
        {
            _deadline = now + SlowDiskCatchUpTimeout;
        }
    }

    private void MaybeFailBack(Progress preferred)
    {
        var isReady = IsEligible(preferred)
            && !(preferred.IsFull && state.Leader!.Headroom.GetQuorumBytes() >= state.AmpleHeadroomBytes)
            && preferred.LastResponse?.HasActiveMajority == true
            && preferred.MatchIndex >= LastIndexAtPreviousHeartbeat;
        if (!isReady)
        {
            preferred.ReadyToLeadSince = null;
            return;
        }

        preferred.ReadyToLeadSince ??= state.Now;
        var delay = state.FailbackBackoff.GetDelay(preferred.Peer.Id);
        if (state.Now - preferred.ReadyToLeadSince >= delay && state.HasActiveLeader)
        {
            Start(preferred);
        }
    }

    private void StartToMostUpToDateFollower(long minMatchIndex = 0)
    {
        var target = state.Followers!
            .Where(follower => IsEligible(follower) && _failedShutdownTargets?.Contains(follower) != true)
            .MaxBy(follower => (state.Leader!.Headroom.HasAmpleHeadroom(follower), follower.MatchIndex));
        if (target?.MatchIndex >= minMatchIndex && state.HasActiveLeader)
        {
            Start(target);
        }
    }

    private bool IsEligible(Progress follower) =>
        follower is { IsProbed: true, IsVoter: true, IsPaused: false, IsDamaged: false, Peer.Role.IsInNewConfig: true }
        && follower.LastResponse is not ({ IsDiskSlow: true } or { IsStopping: true })
        && state.IsActive(follower.Peer);

    private void Start(Progress target)
    {
        if (IsInProgress)
        {
            return;
        }

        _target = target;
        _startedAt = state.Now;
        _hasSentTimeoutNow = false;
        _deadline = state.Now + (state.IsDiskSlow ? SlowDiskCatchUpTimeout : PhaseTimeout);
        state.Emit(new RaftEvent.LeadershipTransferStarted(target.Peer.Id, state.Term));
    }

    private void Abort(Progress target)
    {
        state.Emit(new RaftEvent.LeadershipTransferFailed(target.Peer.Id, state.Term));
        state.FailbackBackoff.RecordAttempt(target.Peer.Id, state.Now);
        target.ReadyToLeadSince = null;
        _failedShutdownTargets?.Add(target);
        _target = null;
        _deadline = TimeSpan.MaxValue;
        if (_failedShutdownTargets is { Count: < MaxShutdownAttempts })
        {
            StartToMostUpToDateFollower();
        }
    }
}
