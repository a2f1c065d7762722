namespace KvStore.Node.Replication;

/// <summary>
/// Extends the timeout of a write that has waited for space to those that follow it at once, unless they are less than
/// half its size. Otherwise each write of a pipeline would start a wait of its own.
/// </summary>
internal sealed class SharedTimeout
{
    private static readonly TimeSpan MaxGap = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxDuration = TimeSpan.FromSeconds(5);

    private TimeSpan? _timedOutAt;
    private TimeSpan? _lastAt;
    private long _neededBytes;

    /// <summary>Returns whether a write that does not fit has timed out, by itself or with an earlier one.</summary>
    /// <param name="canFit">Whether eviction could make room for it. Retries of other writes prolong nothing.</param>
    public bool AppliesTo(long neededBytes, bool hasWaitedEnough, TimeSpan now, bool canFit = true)
    {
        var isShared = now - _lastAt < MaxGap && now - _timedOutAt < MaxDuration && 2 * neededBytes >= _neededBytes;
        if (hasWaitedEnough)
        {
            _timedOutAt = now;
        }

        if (hasWaitedEnough || (isShared && canFit))
        {
            if (!isShared)
            {
                _neededBytes = neededBytes;
            }

            _lastAt = now;
        }

        return hasWaitedEnough || isShared;
    }
}
