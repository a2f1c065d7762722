namespace KvStore.Raft;

/// <summary>A snapshot that is being sent to a peer, or whose transfer waits to be resumed (Rule 12).</summary>
public sealed class OutgoingSnapshot
{
    private readonly TimeSpan _startedAt;

    internal OutgoingSnapshot(long index, long id, TimeSpan startedAt)
    {
        Index = index;
        Id = id;
        _startedAt = startedAt;
    }

    /// <summary>The last log index that the snapshot includes.</summary>
    public long Index { get; }

    /// <summary>The number of chunks that the peer has confirmed. The driver may be asked again for the rest.</summary>
    public int ReceivedChunkCount { get; internal set; }

    /// <summary>Whether nothing is sent until the peer has said which chunk it needs.</summary>
    public bool IsSuspended { get; internal set; }

    /// <inheritdoc cref="InstallSnapshot.SnapshotId"/>
    internal long Id { get; }

    /// <summary>The time from the first chunk to the latest.</summary>
    internal TimeSpan RunningTime => LastChunkSentAt - _startedAt;

    /// <summary>The chunk to send next.</summary>
    internal int NextChunkNumber { get; set; }

    /// <summary>When a chunk was last sent.</summary>
    internal TimeSpan LastChunkSentAt { get; set; }

    /// <summary>Whether it was suspended because the responses ceased, on a connection that is still open.</summary>
    internal bool HasStalled { get; set; }
}
