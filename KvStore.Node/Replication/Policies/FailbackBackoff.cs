namespace KvStore.Node.Replication;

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
    private bool _isCampaignRecorded; // Since the last leader was elected.

    /// <summary>Returns the delay for a node. A newly preferred node does not inherit another node's delay.</summary>
    public TimeSpan GetDelay(string nodeId) => nodeId == _nodeId ? _delay : MinDelay;

    /// <summary>Resets the delay to its minimum.</summary>
    public void Reset() => _nodeId = null;

    /// <summary>
    /// Records that the preferred leader campaigns or has won. All its campaigns between two leaders count as one
    /// attempt, because they are part of one outage.
    /// </summary>
    public void RecordCampaign(string nodeId, TimeSpan now)
    {
        if (!_isCampaignRecorded)
        {
            _isCampaignRecorded = true;
            RecordAttempt(nodeId, now);
        }
    }

    /// <summary>Notes that some node has become the leader, so that the next campaign counts again.</summary>
    public void OnLeaderElected() => _isCampaignRecorded = false;

    /// <summary>Records an attempt to make a node the leader, such as a transfer that has failed.</summary>
    public void RecordAttempt(string nodeId, TimeSpan now)
    {
        var isRepeated = nodeId == _nodeId && now - _lastAttemptAt < ResetInterval;
        _delay = isRepeated ? TimeSpan.FromTicks(Math.Min(2 * _delay.Ticks, MaxDelay.Ticks)) : MinDelay;
        _nodeId = nodeId;
        _lastAttemptAt = now;
    }
}
