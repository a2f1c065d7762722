namespace KvStore.Raft;

/// <summary>
/// Computes how long the preferred leader must keep up with the log before leadership returns to it (Rule 13). Each
/// attempt soon after the previous one doubles the delay, so that a crash-looping node does not cause repeated outages.
/// </summary>
internal sealed class FailbackBackoff
{
    private static readonly TimeSpan MinDelay = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan MaxDelay = TimeSpan.FromMinutes(10);

    // An attempt this long after the previous one resets the delay.
    private static readonly TimeSpan ResetInterval = TimeSpan.FromMinutes(10);

    private string? _nodeId; // The target of the last attempt; null for none.
    private TimeSpan _lastAttemptAt;
    private TimeSpan _delay;
    private long _lastElectionTerm;

    /// <summary>Returns the delay for a node. A newly preferred node does not inherit another node's delay.</summary>
    public TimeSpan GetDelay(string nodeId) => nodeId == _nodeId ? _delay : MinDelay;

    /// <summary>Resets the delay to its minimum.</summary>
    public void Reset() => _nodeId = null;

    /// <summary>Records that the preferred leader campaigns in a term or has won it. Each term counts once.</summary>
    public void RecordElection(string nodeId, long term, TimeSpan now)
    {
        if (term != _lastElectionTerm)
        {
            _lastElectionTerm = term;
            RecordAttempt(nodeId, now);
        }
    }

    /// <summary>Records an attempt to make a node the leader, such as a transfer that has failed.</summary>
    public void RecordAttempt(string nodeId, TimeSpan now)
    {
        var isRepeated = nodeId == _nodeId && now - _lastAttemptAt < ResetInterval;
        _delay = isRepeated ? TimeSpans.Min(2 * _delay, MaxDelay) : MinDelay;
        _nodeId = nodeId;
        _lastAttemptAt = now;
    }
}
