namespace KvStore.Node.Replication;

/// <summary>
/// Decides whether the leader's majority is too poor to commit writes before they time out, while another leader might
/// have a better one (Rule 13). That happens when it reaches only some voters, and needs one with a bad disk or link,
/// or when its own link loses entries.
/// </summary>
internal sealed class LateCommitDetector(RaftStatus raft, TimeSpan writeTimeout)
{
    private const int MaxLateSamples = 2; // In a row. Each lasts for the timeout.

    private static readonly TimeSpan AvoidancePeriod = TimeSpan.FromMinutes(10);

    // A follower cannot tell when its link stops losing entries, so it tries again. FailbackBackoff spaces the tries.
    private static readonly TimeSpan LossyLinkAvoidancePeriod = TimeSpan.FromSeconds(30);

    // A short write timeout must not turn every hiccup into a transfer.
    private readonly TimeSpan _timeout = TimeSpan.FromSeconds(Math.Max(writeTimeout.TotalSeconds, 3));

    private TimeSpan _avoidLeadershipUntil;
    private (long Index, TimeSpan Deadline)? _sample;
    private int _lateCount;
    private bool _hasMissedVoter; // At the last detection.

    /// <summary>Whether this node has recently led with late commits, and their cause may remain.</summary>
    public bool ShouldAvoidLeadership => raft.Now < _avoidLeadershipUntil;

    /// <summary>Ends <see cref="ShouldAvoidLeadership"/> if its cause has gone. Call it in each step.</summary>
    /// <remarks>Among followers, only the preferred leader hears from the others, and so can find that out.</remarks>
    public void Update()
    {
        if (ShouldAvoidLeadership && _hasMissedVoter && !MissesVoter())
        {
            _avoidLeadershipUntil = TimeSpan.Zero;
        }
    }

    /// <summary>Forgets the commits so far. Call it when a term as leader begins.</summary>
    public void Reset()
    {
        _sample = null;
        _lateCount = 0;
    }

    /// <summary>Call it at each heartbeat. After it has returned true, it starts over.</summary>
    public bool AreCommitsLate()
    {
        if (_sample is var (index, deadline))
        {
            var isCommitted = raft.CommitIndex >= index;
            if (!isCommitted && raft.Now < deadline)
            {
                return false;
            }

            _lateCount = isCommitted ? 0 : _lateCount + 1;
        }

        _sample = raft.LastIndex > raft.CommitIndex ? (raft.LastIndex, raft.Now + _timeout) : null;
        if (_lateCount < MaxLateSamples)
        {
            return false;
        }

        Reset();

        // Another leader would have to start a snapshot again, and could not resume a paused follower either.
        if (raft.Followers.Any(follower => follower.IsPaused || IsReceivingSnapshot(follower))
            || !(MissesVoter() || LosesEntries()))
        {
            return false;
        }

        _hasMissedVoter = MissesVoter();
        _avoidLeadershipUntil = raft.Now + (_hasMissedVoter ? AvoidancePeriod : LossyLinkAvoidancePeriod);
        return true;
    }

    // A learner does not help to commit, and an attempt that keeps starting over is no progress.
    private bool IsReceivingSnapshot(Progress follower) =>
        follower is { IsVoter: true, Peer: { SnapshotIndex: > 0 } peer }
        && raft.IsActive(peer)
        && raft.Now - peer.SnapshotStartedAt >= _timeout;

    // Without this sign of a poor link, the cause may be a load or disks that would slow any leader down.
    private bool LosesEntries() =>
        raft.Followers.Any(follower => follower.IsVoter && raft.Now - follower.LastGapAt < MaxLateSamples * _timeout);

    private bool MissesVoter() => raft.Peers.Any(peer => peer.Role.IsInNewConfig && !raft.IsActive(peer));
}
