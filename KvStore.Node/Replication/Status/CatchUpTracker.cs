namespace KvStore.Node.Replication;

/// <summary>
/// Tracks whether the node's visible state is up to date, which decides whether its ACL users can be trusted. The
/// properties are thread-safe.
/// </summary>
/// <param name="raft">The status of a Raft core that has just been restored from the store.</param>
internal sealed class CatchUpTracker(RaftStatus raft)
{
    private readonly bool _wasListedAtStart = raft is { IsStoreListed: true, CommitIndex: > 0 };
    private volatile bool _hasCaughtUp;
    private volatile bool _isCatchingUp = true;
    private volatile bool _isInSync;

    // Fixed once it is known, because with a simulated lag the latest commit index may never be visible.
    private long? _targetIndex;

    /// <summary>Whether the node has caught up with a leader since it started.</summary>
    public bool HasCaughtUp => _hasCaughtUp;

    /// <summary>Whether the node has not caught up since it started, or since it began to install a snapshot.</summary>
    public bool IsCatchingUp => _isCatchingUp;

    /// <summary>Whether the node has caught up, has a leader, and knows of no committed entry that it lacks.</summary>
    public bool IsInSync => _isInSync;

    /// <summary>
    /// Whether the store has been up to date at some time. An empty, restored or partly filled one says nothing about
    /// the cluster.
    /// </summary>
    public bool HasBeenCurrent => _wasListedAtStart || _hasCaughtUp;

    /// <summary>Notes that the node is so far behind that it receives a snapshot. Call it on the loop.</summary>
    public void OnSnapshotChunk()
    {
        _isInSync = false;
        _isCatchingUp = true;
        _targetIndex = null;
    }

    /// <summary>Updates the properties. Call it on the loop, once a step's entries are visible in the store.</summary>
    public void Update()
    {
        // A follower that has lost its leader still has all that it heard of.
        var hasAllCommitted = raft is { IsCaughtUp: true, ActiveLeaderId: not null, HasLostQuorum: false };
        if (_isCatchingUp)
        {
            _targetIndex ??= hasAllCommitted ? raft.CommitIndex : null;
            if (raft.VisibleIndex >= _targetIndex)
            {
                _hasCaughtUp = true;
                _isCatchingUp = false;
            }
        }

        // Every request reads this object, and a redundant write would evict it from the other processors' caches.
        var isInSync = !_isCatchingUp && hasAllCommitted;
        if (isInSync != _isInSync)
        {
            _isInSync = isInSync;
        }
    }
}
