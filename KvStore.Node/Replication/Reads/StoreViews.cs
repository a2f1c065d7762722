using KvStore.Node.Integrity;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Opens the views of the store that depend on how far the log is committed or visible, for scans, watchers and
/// backups. Members must be called on the replication loop; what they return is read off the loop.
/// </summary>
internal sealed class StoreViews(string nodeId, NodeStore store, RaftStatus raft, ClusterTime clock, StoreHealth health)
{
    /// <summary>
    /// Prepares to read a batch of committed, visible log entries that starts at <paramref name="from"/>.
    /// </summary>
    /// <returns>
    /// A function that does the disk read, to be called off the loop. It returns null if the entries were compacted.
    /// A large write lacks its rows until it is passed to <see cref="LogStore.TryReadFragments"/>.
    /// </returns>
    public Func<IReadOnlyList<Entry>?> CreateChangeReader(long from)
    {
        health.ThrowIfHalted();
        var lastIndex = raft.ApplicableIndex;
        if (from > lastIndex)
        {
            return static () => [];
        }

        if (from < raft.FirstIndex)
        {
            return static () => null;
        }

        var read = store.Log.PrepareEntryRead(from);
        return () => read()?.TakeWhile(entry => entry.Index <= lastIndex).ToList();
    }

    /// <summary>Opens a point-in-time view of the visible keys. Any single thread can read it.</summary>
    /// <param name="prefixOnly">
    /// Whether the view stops before the first entry that is not visible, so that it reflects a prefix of the log.
    /// </param>
    public StateView OpenView(bool prefixOnly)
    {
        health.ThrowIfHalted();
        return store.State.OpenView(raft.VisibleIndex, prefixOnly, clock.NowMs);
    }

    /// <summary>Opens a point-in-time view of the keys at the last index that is committed and visible.</summary>
    /// <exception cref="StorageException">The replica is halted, or its data is known to be wrong.</exception>
    public StateView OpenCommittedView()
    {
        health.ThrowIfHalted();
        Invariant.Check(
            store.State.AppliedIndex <= raft.ApplicableIndex,
            $"Recoverability: a view at {raft.ApplicableIndex} would include entry {store.State.AppliedIndex}.");
        return health.Damage is null
            ? store.State.OpenView(raft.ApplicableIndex, prefixOnly: true, clock.NowMs)
            : throw new StorageException($"The data of {nodeId} is damaged, so it is not exported.");
    }

    /// <summary>
    /// Opens a snapshot that includes the whole log, committed or not. A new cluster can be bootstrapped from it.
    /// </summary>
    public SnapshotReader OpenBackup(int chunkBytes) => store.OpenBackup(clock.NowMs, chunkBytes);

    /// <summary>Reads the write at a log index; null if the entry is missing, compacted or no write.</summary>
    public Entry? FindWrite(long index) =>
        index >= raft.FirstIndex && store.ReadEntry(index) is { IsWrite: true } entry ? entry : null;

    /// <summary>Opens the committed entries in an inclusive range; null if the first one has been compacted.</summary>
    /// <exception cref="StorageException">The replica is halted.</exception>
    public LogReader? OpenCommittedLog(long firstIndex, long lastIndex = long.MaxValue)
    {
        health.ThrowIfHalted();
        var committedIndex = Math.Min(raft.CommitIndex, raft.PersistedIndex);
        return firstIndex < raft.FirstIndex
            ? null
            : store.Log.OpenReader(firstIndex, Math.Min(lastIndex, committedIndex));
    }

    /// <inheritdoc cref="NodeStore.OpenAppliedBackup"/>
    /// <exception cref="StorageException">The replica is halted, or its data is known to be wrong.</exception>
    public SnapshotReader OpenAppliedBackup(int chunkBytes)
    {
        health.ThrowIfHalted();
        return health.Damage is null
            ? store.OpenAppliedBackup(clock.NowMs, chunkBytes)
            : throw new StorageException($"The data of {nodeId} is damaged, so it is not backed up.");
    }

    /// <summary>Prepares to measure the age of the oldest log entry that is not visible on a follower.</summary>
    /// <returns>A function that reads the disk to compute the age, to be called off the loop.</returns>
    public Func<TimeSpan> CreateLagReader(PeerStatus follower)
    {
        if (follower.LagEntries <= 0)
        {
            return static () => TimeSpan.Zero;
        }

        var readEntries = store.Log.PrepareEntryRead(Math.Max(follower.VisibleIndex + 1, raft.FirstIndex));
        return () =>
        {
            try
            {
                return readEntries()?.FirstOrDefault() is { } oldest
                    ? TimeSpan.FromMilliseconds(clock.NowMs - oldest.TimeMs)
                    : TimeSpan.Zero;
            }
            catch (CorruptionException)
            {
                return TimeSpan.Zero; // The status must stay readable, because it reports the damage.
            }
        };
    }
}
