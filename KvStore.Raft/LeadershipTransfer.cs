namespace KvStore.Raft;

/// <summary>
/// Leadership transfer (section 3.10 of Ongaro's thesis, Rule 13): to the preferred leader when it could lead, and to
/// the nearest follower when this node is about to stop, or its disk is slow.
/// </summary>
internal sealed class LeadershipTransfer(RaftState state)
{
    private const int TriesMax = 3;

    // How long writes wait for a follower to have the whole log, and then for it to be elected.
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);

    private Progress? _target;
    private List<Progress>? _tried; // In vain, since this node was told to stop; null until then.
    private TimeSpan _endsAt = TimeSpan.MaxValue;
    private long _lastIndexBefore; // At the heartbeat before.
    private bool _isSent;

    public bool IsUnderWay => _target is not null;

    public TimeSpan NextTimer => _endsAt;

    /// <summary>
    /// This node is about to stop. The follower that it picks may hang just then, so it tries up to three.
    /// </summary>
    public void Leave()
    {
        _tried = [];
        BeginToNearest();
    }

    /// <summary>Looks with each heartbeat whether another node should lead.</summary>
    public void Watch()
    {
        if (state.Followers!.FirstOrDefault(follower =>
            follower.Peer.Id == state.Settings?.PreferredLeader) is { } preferred)
        {
            var keepsUp = CouldLead(preferred)
                && preferred.LastResponse?.HasActiveMajority == true
                && preferred.MatchIndex >= _lastIndexBefore;
            preferred.KeepsUpSince = keepsUp ? preferred.KeepsUpSince ?? state.Now : null;
            if (state.Now - preferred.KeepsUpSince >= state.FailbackBackoff.WaitOf(preferred.Peer.Id)
                && state.HasActiveLeader)
            {
                Begin(preferred);
            }
        }

        if (state.IsSlow)
        {
            BeginToNearest();
        }

        _lastIndexBefore = state.LastIndex;
    }

    public void Tick()
    {
        if (_target is null)
        {
            return;
        }

        if (!_isSent && _target.IsProbed && _target.MatchIndex == state.LastIndex)
        {
            _isSent = true;
            _endsAt = state.Now + Patience;
            state.Send(_target.Peer, new TimeoutNow());
        }
        else if (state.Now >= _endsAt)
        {
            // No higher term has come: this node goes on leading.
            state.Note(
                RaftEvent.TransferFailed,
                $"{_target.Peer.Id} did not take over; this node goes on leading term {state.Term}");
            state.FailbackBackoff.Note(_target.Peer.Id, state.Now);
            _target.KeepsUpSince = null;
            _tried?.Add(_target);
            _target = null;
            _endsAt = TimeSpan.MaxValue;
            if (_tried?.Count < TriesMax)
            {
                BeginToNearest();
            }
        }
    }

    // That is the follower with most of the log.
    private void BeginToNearest()
    {
        var able = state.Followers!.Where(follower => CouldLead(follower) && _tried?.Contains(follower) != true);
        if (state.HasActiveLeader && able.MaxBy(follower => follower.MatchIndex) is { } nearest)
        {
            Begin(nearest);
        }
    }

    private bool CouldLead(Progress follower) =>
        follower is { IsProbed: true, IsVoter: true, IsPaused: false, LastResponse: not { IsDiskSlow: true } }
        && state.IsActive(follower.Peer);

    private void Begin(Progress target)
    {
        if (_target is null)
        {
            _target = target;
            _isSent = false;
            _endsAt = state.Now + Patience;
            state.Note(
                RaftEvent.Transferring,
                $"{target.Peer.Id} has the whole log and takes the lead over from term {state.Term}");
        }
    }
}

/// <summary>
/// How long the preferred leader must have kept up before it leads again. A node that keeps dying must not take the
/// cluster along: each return soon after the one before doubles the wait for the next.
/// </summary>
internal sealed class FailbackBackoff
{
    private static readonly TimeSpan WaitMin = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Soon = TimeSpan.FromMinutes(10);

    private (string Node, TimeSpan At, TimeSpan Wait)? _last;

    /// <summary>A node that has just been named waits for no other's returns.</summary>
    public TimeSpan WaitOf(string preferred) => _last is { } last && last.Node == preferred ? last.Wait : WaitMin;

    /// <summary>The next return waits no longer than the first.</summary>
    public void Forget() => _last = null;

    /// <summary>The preferred leader leads, or could not be elected.</summary>
    public void Note(string preferred, TimeSpan now)
    {
        var wait = _last is { } last && last.Node == preferred && now - last.At < Soon ? 2 * last.Wait : WaitMin;
        _last = (preferred, now, wait < Soon ? wait : Soon);
    }
}
