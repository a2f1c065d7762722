namespace KvStore.Raft;

/// <summary>
/// Recognizes a peer that keeps being elected and disconnecting right afterwards (Rule 2). The preferred leader
/// campaigns as soon as it starts, so in a fast crash loop it would win every election and never commit anything.
/// </summary>
internal sealed class CrashLoopDetector
{
    private static readonly TimeSpan MaxShortTerm = TimeSpan.FromSeconds(5);

    // Exceeds the election timeout after a disconnect, so that another node is elected first.
    private static readonly TimeSpan Penalty = TimeSpan.FromSeconds(3);

    private TimeSpan? _termStartedAt; // Null once the term has been judged.
    private Peer? _lastShortLeader;
    private TimeSpan _penaltyEndsAt = TimeSpan.MinValue;

    public void OnNewTerm(TimeSpan now) => _termStartedAt = now;

    /// <summary>Records the disconnect of the current term's leader, or of the candidate that has the vote.</summary>
    public void OnLeaderDisconnected(Peer leader, TimeSpan now)
    {
        if (_termStartedAt is not { } startedAt)
        {
            return;
        }

        var isShort = now - startedAt < MaxShortTerm;
        _penaltyEndsAt = isShort && leader == _lastShortLeader ? now + Penalty : TimeSpan.MinValue;
        _lastShortLeader = isShort ? leader : null;
        _termStartedAt = null;
    }

    /// <summary>Whether the peer has just ended its second short term in a row.</summary>
    public bool IsCrashLooping(Peer peer, TimeSpan now) => peer == _lastShortLeader && now < _penaltyEndsAt;
}
