using System.Runtime.CompilerServices;

namespace KvStore.Node.Replication;

/// <summary>
/// The leader's list of the followers to which proxies should send readers. It is only a hint: a read on any other is
/// just as linearizable, but would have to wait. Used only on the replication loop.
/// </summary>
/// <remarks>
/// A follower <i>catches up</i> whenever it reports that it has stored all that was committed when it last did so. That
/// happens with every heartbeat, unless it is frozen, cut off or falling behind. Simulated lag does not delay it. A
/// follower is listed until that takes an election timeout, and again once it takes less than half as long.
/// </remarks>
internal sealed class ReadableFollowers(RaftStatus raft, RaftTimeouts timeouts)
{
    private readonly ConditionalWeakTable<Progress, Pace> _paces = [];
    private long _term;
    private TimeSpan _updatedAt;
    private TimeSpan _termTime; // Leaves out the leader's own stalls, during which no follower is asked anything.
    private bool _isKnown;

    /// <summary>Returns the followers' IDs; null unless this node leads and has had time to hear from them.</summary>
    public IReadOnlyList<string>? Update()
    {
        if (raft.Role != Role.Leader)
        {
            return null;
        }

        _termTime += new TimeSpan(Math.Min((raft.Now - _updatedAt).Ticks, RaftTimeouts.Heartbeat.Ticks));
        _updatedAt = raft.Now;
        if (_term != raft.Term)
        {
            _term = raft.Term;
            _termTime = TimeSpan.Zero;
            _isKnown = false;
        }

        var timeout = timeouts.Election + raft.LeaseDuration;
        List<string> readable = [];
        foreach (var follower in raft.Followers)
        {
            if (IsKeepingPace(follower, timeout) && CanServe(follower) && !raft.HasLostQuorum)
            {
                readable.Add(follower.Peer.Id);
            }
        }

        _isKnown = _isKnown
            || _termTime >= timeout
            || readable.Count == raft.Followers.Count(static follower => follower.Peer.IsConnected);
        return _isKnown ? readable : null;
    }

    private static bool CanServe(Progress follower) => follower is
    {
        IsStoreListed: true,
        IsPaused: false,
        LastResponse: { IsDamaged: false, IsStopping: false, Health.IsUnfitToLead: false },
        Peer: { IsConnected: true, Role.IsServing: true, Snapshot: null },
    };

    private bool IsKeepingPace(Progress follower, TimeSpan timeout)
    {
        var pace = _paces.GetOrAdd(follower, static (_, index) => new Pace { TargetIndex = index }, raft.CommitIndex);
        var waited = _termTime - pace.CaughtUpAt;
        pace.IsListed &= waited < timeout;
        if (!ReferenceEquals(follower.LastResponse, pace.Response) && follower.MatchIndex >= pace.TargetIndex)
        {
            pace.IsListed |= waited < timeout / 2;
            pace.Response = follower.LastResponse;
            pace.TargetIndex = raft.CommitIndex;
            pace.CaughtUpAt = _termTime;
        }

        return pace.IsListed;
    }

    private sealed class Pace
    {
        public AppendResponse? Response { get; set; }

        public long TargetIndex { get; set; }

        public TimeSpan CaughtUpAt { get; set; }

        public bool IsListed { get; set; }
    }
}
