namespace KvStore.Node.Replication;

/// <summary>
/// Extends the timeout of a write that has waited for space to those that follow it at once, unless they are less than
/// half its size. Otherwise each write of a pipeline would start a wait of its own.
/// </summary>
internal sealed class SharedTimeout
{
    private static readonly TimeSpan MaxGap = TimeSpan.FromSeconds(1);

    private TimeSpan? _lastAt;
    private long _neededBytes;

    /// <summary>Returns whether a write that does not fit has timed out, by itself or with an earlier one.</summary>
    public bool AppliesTo(long neededBytes, bool hasWaitedEnough, TimeSpan now)
    {
        var isShared = now - _lastAt < MaxGap && 2 * neededBytes >= _neededBytes;
        if (!isShared && !hasWaitedEnough)
        {
            return false;
        }

        _neededBytes = isShared ? _neededBytes : neededBytes;
        _lastAt = now;
        return true;
    }
}
