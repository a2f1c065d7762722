namespace KvStore.Raft;

/// <summary>
/// Hands leadership to a follower that the driver has chosen (Rule 13; section 3.10 of Ongaro's thesis). The leader
/// waits until the target has the whole log, and then tells it to campaign.
/// </summary>
internal sealed class LeadershipTransfer(RaftState state)
{
    // The target gets this much time to catch up, and again to win its election. Writes wait meanwhile.
    private const int SyncsPerPhase = 4;
    private static readonly TimeSpan PhaseTimeout = TimeSpan.FromSeconds(1);

    private Progress? _target;
    private LeaderChange _change = LeaderChange.Unknown;
    private TimeSpan _catchUpTimeout;
    private TimeSpan _campaignTimeout;
    private TimeSpan? _deadline; // Null until the next Tick starts the timeout.
    private bool _isFirstStep;
    private bool _hasSentTimeoutNow;

    public bool IsInProgress => _target is not null;

    /// <inheritdoc cref="RaftStatus.IsSuccessorCampaigning"/>
    public bool IsTargetCampaigning => IsInProgress && _hasSentTimeoutNow;

    /// <summary>When the current phase times out; <see cref="TimeSpan.MaxValue"/> if there is no transfer.</summary>
    public TimeSpan NextTimer => IsInProgress ? _deadline ?? state.Now : TimeSpan.MaxValue;

    /// <inheritdoc cref="RaftNode.TransferLeadership"/>
    public void Start(Progress target, LeaderChange change, TimeSpan syncTime, TimeSpan targetSyncTime)
    {
        if (IsInProgress)
        {
            return;
        }

        _target = target;
        _change = change;
        _catchUpTimeout = PhaseTimeout + (SyncsPerPhase * TimeSpans.Max(syncTime, targetSyncTime));
        _campaignTimeout = PhaseTimeout + (SyncsPerPhase * targetSyncTime);
        _deadline = null;
        _isFirstStep = true;
        _hasSentTimeoutNow = false;
        state.Output.Emit(new RaftEvent.LeadershipTransferStarted(target.Peer.Id, state.Term, change));
    }

    /// <summary>Sends <see cref="TimeoutNow"/> once the target has the whole log, or aborts at the deadline.</summary>
    public void Tick()
    {
        if (_target is null)
        {
            return;
        }

        _deadline ??= state.Now + _catchUpTimeout;

        // A target that campaigns is in the next term, and owes this node no responses.
        var isGone = _hasSentTimeoutNow ? !_target.Peer.IsConnected : !state.IsActive(_target.Peer);
        if (isGone || _target.LastResponse is { IsStopping: true })
        {
            Abort(_target);
        }
        else if (!_hasSentTimeoutNow && _target.IsProbed && _target.MatchIndex == state.LastIndex)
        {
            _hasSentTimeoutNow = true;
            _deadline = state.Now + _campaignTimeout;

            // The target skips the pre-vote, so it can learn the cluster time only from this node (Rule 15).
            state.Leader!.Sender.SendHeartbeat(_target);
            SendTimeoutNow();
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
        if (_isFirstStep)
        {
            _isFirstStep = false;
            _deadline += syncTime;
        }
    }

    /// <summary>Repeats <see cref="TimeoutNow"/>, which may have been lost.</summary>
    public void OnHeartbeat()
    {
        if (IsTargetCampaigning && state.Now < _deadline)
        {
            SendTimeoutNow();
        }
    }

    /// <summary>Restarts the target's time to catch up, because this node has sent it nothing for a while.</summary>
    public void OnProcessPause() => _deadline = _hasSentTimeoutNow ? _deadline : null;

    private void SendTimeoutNow() => state.Output.Send(_target!.Peer, new TimeoutNow { Change = _change });

    private void Abort(Progress target)
    {
        state.Output.Emit(new RaftEvent.LeadershipTransferFailed(target.Peer.Id, state.Term, _change));
        state.Cooldowns.RecordFailure(target.Peer);
        _target = null;
    }
}
