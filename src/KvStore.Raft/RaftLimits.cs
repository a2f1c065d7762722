namespace KvStore.Raft;

/// <summary>
/// Limits on the memory, disk space and network buffers that replication uses. They enforce the Bounded Resources
/// invariant of docs/architecture.md.
/// </summary>
public sealed record RaftLimits
{
    /// <summary>
    /// The maximum number of entries that a follower is sent beyond its visible index, and that the leader accepts
    /// beyond <see cref="RaftStatus.PendingAfterIndex"/>. A higher value uses more memory when followers are slow; a
    /// lower value rejects writes sooner.
    /// </summary>
    public int MaxPendingEntries { get; init; } = 100_000;

    /// <summary>The maximum total size of the entries that <see cref="MaxPendingEntries"/> counts.</summary>
    public long MaxPendingBytes { get; init; } = 64 << 20;

    /// <summary>
    /// The size of the entries or snapshot chunks that any peer may be sent beyond what it has acknowledged. A higher
    /// value lengthens the queue on a slow link; with a lower value, a follower has nothing to do after each fsync.
    /// </summary>
    public int MinWindowBytes { get; init; } = 4 << 20;

    /// <summary>
    /// By how much the windows of all peers together may exceed <see cref="MinWindowBytes"/>, if their links hold more.
    /// A higher value uses more memory on both ends; a lower value leaves fast links to distant peers idle.
    /// </summary>
    public long SharedWindowBytes { get; init; } = 32 << 20;

    /// <summary>The target size of a message's payload. A single larger batch is still sent whole.</summary>
    public int MaxMessageBytes { get; init; } = 256 << 10;

    /// <summary>
    /// The size of a write's rows above which the leader logs them in fragments of <see cref="FragmentBytes"/>.
    /// A snapshot spreads a row of this size over several chunks.
    /// </summary>
    public int MaxEntryBytes { get; init; } = 2 << 20;

    /// <summary>The size of the pieces in which a large write is logged.</summary>
    public int FragmentBytes { get; init; } = 256 << 10;

    /// <summary>
    /// The number of fragments that can be on their way to a quorum, unless the links hold more. A higher value delays
    /// heartbeats and other writes on a slow link; with a lower value, the nodes do not write in parallel.
    /// </summary>
    public int MinWindowFragments { get; init; } = 4;

    /// <summary>
    /// The size of the log that compaction leaves in place. A higher value lets a follower be offline for longer
    /// before it needs a snapshot.
    /// </summary>
    public long RetainedLogBytes { get; init; } = 64 << 20;

    /// <summary>
    /// For how long compaction leaves entries beyond <see cref="RetainedLogBytes"/>, if the disk has ample room. A
    /// higher value uses more disk under load; with a lower one, a proxy may not find its receipts after a failure.
    /// </summary>
    public TimeSpan RetainedLogTime { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>
    /// The size up to which compaction keeps the entries after <see cref="NodeHealth.ArchivedIndex"/>; 0 without
    /// backups. A higher value uses more disk while the backup target is down; a lower value causes a gap sooner.
    /// </summary>
    public long MaxUnarchivedLogBytes { get; init; }
}
