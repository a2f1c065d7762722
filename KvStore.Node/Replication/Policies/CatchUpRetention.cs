namespace KvStore.Node.Replication;

/// <summary>
/// Decides which entries compaction keeps for peers that are behind, so that they do not need one snapshot after
/// another while writes continue (Rule 12).
/// </summary>
/// <remarks>
/// The log kept for a peer is limited to a multiple of the retained size, plus the size of the latest snapshot that the
/// peer was sent (the Bounded Resources invariant). No fixed limit would do, because a larger snapshot takes longer.
/// With this one, a single snapshot of any size is enough if it is transferred faster than the log grows.
/// </remarks>
internal static class CatchUpRetention
{
    private const int RetainedSizeFactor = 4;

    /// <summary>Returns the highest index that may be discarded; <see cref="long.MaxValue"/> for any.</summary>
    /// <param name="retainedBytes">The size of the log that is kept regardless of peers.</param>
    /// <param name="isDiskLow">Whether space is too short to keep more for the sake of a large snapshot.</param>
    public static long GetCompactionLimit(RaftStatus raft, RaftLimits limits, long retainedBytes, bool isDiskLow)
    {
        var limit = long.MaxValue;
        foreach (var peer in raft.KnownNodes)
        {
            if (peer.SnapshotIndex > 0)
            {
                KeepEntriesAfter(peer.SnapshotIndex, peer);
            }
        }

        foreach (var follower in raft.Followers)
        {
            if (follower is { IsProbed: true, IsPaused: false, Peer.SnapshotIndex: 0 })
            {
                KeepEntriesAfter(follower.MatchIndex, follower.Peer);
            }
        }

        return limit;

        void KeepEntriesAfter(long index, Peer peer)
        {
            var snapshotBytes = isDiskLow ? 0 : (long)peer.LastChunkNumber * limits.MaxMessageBytes;
            var maxBytes = (RetainedSizeFactor * retainedBytes) + snapshotBytes;
            if (index >= raft.FirstIndex - 1 && raft.GetLogBytesAfter(index) <= maxBytes)
            {
                limit = Math.Min(limit, index);
            }
        }
    }
}
