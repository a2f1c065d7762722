namespace KvStore.Raft;

/// <summary>
/// Transfers leadership (Rule 13; section 3.10 of Ongaro's thesis): to the preferred leader when that node is ready,
/// and to the most up-to-date follower when this node is shutting down, its disk is slow or full, or its store is
/// damaged.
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
    private long _lastIndexAtPreviousHeartbeat;
    private bool _hasSentTimeoutNow;

    public bool IsInProgress => _target is not null;

    /// <summary>When the current phase times out; <see cref="TimeSpan.MaxValue"/> if there is no transfer.</summary>
    public TimeSpan NextTimer => _deadline;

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
        if (state.Followers!.FirstOrDefault(follower => follower.Peer.Id == preferredId) is { } preferred)
        {
            MaybeFailBack(preferred);
        }

        if (state.IsDiskSlow)
        {
            StartToMostUpToDateFollower();
        }
        else if (state.IsDamaged || state.Leader!.Headroom.ShouldTransferLeadership())
        {
            // A follower that needs a snapshot cannot catch up with this node, and each attempt would hold up writes.
            StartToMostUpToDateFollower(minMatchIndex: _lastIndexAtPreviousHeartbeat);
        }

        _lastIndexAtPreviousHeartbeat = state.LastIndex;
    }

    /// <summary>Sends <see cref="TimeoutNow"/> once the target has the whole log, or aborts at the deadline.</summary>
    public void Tick()
    {
        if (_target is null)
        {
            return;
        }

        if (!_hasSentTimeoutNow && _target.IsProbed && _target.MatchIndex == state.LastIndex)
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
            && preferred.MatchIndex >= _lastIndexAtPreviousHeartbeat;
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
        follower is { IsProbed: true, IsVoter: true, IsPaused: false, LastResponse: not { IsDiskSlow: true } }
        && !follower.IsDamaged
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
