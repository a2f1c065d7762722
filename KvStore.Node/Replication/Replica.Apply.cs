namespace KvStore.Node.Replication;

/// <content>
/// Schedules the application of committed, visible entries to the state machine. Readers see unapplied entries in
/// memory, so applying is not on the path of any request and is done in bulk.
/// </content>
internal sealed partial class Replica
{
    // This many bytes count as one entry towards _applyThreshold.
    private const int BytesPerEntry = 512;

    private static readonly TimeSpan ApplyInterval = TimeSpan.FromMilliseconds(150);

    // Bulk writes are ingested as SST files. Fewer, larger files cause less compaction.
    private static readonly TimeSpan BlockApplyInterval = TimeSpan.FromSeconds(3);

    private TimeSpan _lastAppliedAt;
    private int _applyThreshold; // The number of entries that triggers an apply before the interval has elapsed.
    private bool _isApplyingOnWorker;

    /// <summary>Applies entries if enough of them have accumulated or the interval has elapsed.</summary>
    /// <returns>The time until the next apply is due; <see cref="TimeSpan.MaxValue"/> if none is scheduled.</returns>
    private TimeSpan ApplyIfDue()
    {
        var targetIndex = Math.Min(_store.GetApplyTarget(_raft.ApplicableIndex), Comparison.ApplyLimit);
        var backlog = targetIndex - _store.AppliedIndex;

        // Applying bulk writes takes fsyncs, during which the target of a leadership transfer could not catch up.
        var isLeavingSlowDisk = _raft.IsTransferringLeadership && _raft.IsDiskSlow;
        if (backlog <= 0 || _isApplyingOnWorker || isLeavingSlowDisk)
        {
            return TimeSpan.MaxValue;
        }

        var now = Now;
        var dueAt = _lastAppliedAt + (_store.BlockBytes > 0 ? BlockApplyInterval : ApplyInterval);
        var weightedBacklog = Math.Max(backlog, _store.UnappliedBytes / BytesPerEntry);
        if (weightedBacklog < _applyThreshold && now < dueAt)
        {
            return dueAt - now;
        }

        // The threshold is random, because writes would wait for their quorum if all nodes applied at the same time.
        _applyThreshold = _random.Next(_options.MaxApplyEntries / 4, _options.MaxApplyEntries);
        _lastAppliedAt = now;

        var write = _store.BeginApply(targetIndex, _options.MaxApplyEntries, out var isBulk);
        if (isBulk)
        {
            _isApplyingOnWorker = true;
            RunOnWorker(write, EndApply);
            return TimeSpan.MaxValue;
        }

        write();
        EndApply();
        return _store.AppliedIndex < _store.GetApplyTarget(_raft.ApplicableIndex) ? TimeSpan.Zero : TimeSpan.MaxValue;
    }

    private void EndApply()
    {
        _store.EndApply();
        _raft.AppliedTo(_store.AppliedIndex);
        _isApplyingOnWorker = false;
        Comparison.HashIfDue();
    }
}
