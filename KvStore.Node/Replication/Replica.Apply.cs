namespace KvStore.Node.Replication;

/// <content>When what is committed and visible moves from the log into the state.</content>
internal sealed partial class Replica
{
    private const int BytesForEntry = 8 << 10; // So many of one with many rows count as much as a small one.

    private static readonly TimeSpan ApplyPause = TimeSpan.FromMilliseconds(500);

    // Many rows come as files, which are merged later: the fewer there are, the less often.
    private static readonly TimeSpan BlocksPause = TimeSpan.FromSeconds(3);

    private TimeSpan _appliedAt;
    private int _applyFrom;
    private bool _isApplying; // On another thread.

    // In bulk: now and then, or when enough has come together. How much that is differs each time: if all nodes were
    // busy with it at once, the writes of that moment would wait for their quorum.
    private TimeSpan Apply()
    {
        var target = _raft.ApplicableIndex;
        var now = Now;
        var waiting = target - _store.AppliedIndex;
        if (waiting <= 0 || _isApplying)
        {
            return TimeSpan.MaxValue;
        }

        var blockBytes = _store.BlockBytes;
        var pause = blockBytes > 0 ? BlocksPause : ApplyPause;
        if (waiting < _applyFrom && blockBytes < _applyFrom * BytesForEntry && now - _appliedAt < pause)
        {
            return _appliedAt + pause - now;
        }

        (_appliedAt, _applyFrom) = (now, _random.Next(_options.MaxApplyEntries / 4, _options.MaxApplyEntries));
        var write = _store.BeginApply(target, _options.MaxApplyEntries, out _isApplying);
        if (_isApplying)
        {
            RunOnWorker(write, EndApply);
            return TimeSpan.MaxValue;
        }

        write();
        EndApply();
        return _store.AppliedIndex < target ? TimeSpan.Zero : TimeSpan.MaxValue;
    }

    private void EndApply()
    {
        _store.EndApply();
        _raft.AppliedTo(_store.AppliedIndex);
        _isApplying = false;
    }
}
