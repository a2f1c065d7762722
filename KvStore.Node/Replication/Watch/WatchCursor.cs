using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// One watcher's position in the committed log. It decides which changes the watcher receives, with which ID the
/// watcher can resume on any node, and when the stream must end because it would have a gap.
/// </summary>
/// <remarks>
/// The class does no I/O, so that the simulation can drive it as <c>GET /watch</c> does: read the entries from
/// <see cref="NextIndex"/> with <see cref="StoreViews.CreateChangeReader"/>, and pass each to <see cref="Advance"/>.
/// It can be used on any thread, but not concurrently.
/// </remarks>
internal sealed class WatchCursor(int database, long nextIndex, LogPosition? lastEventId)
{
    private int? _namespace; // Holds the database as of the cursor's position.

    /// <summary>The index of the first entry that the watcher has not passed.</summary>
    public long NextIndex { get; private set; } = nextIndex;

    /// <summary>
    /// The position of the last entry that the watcher has passed. Null while the watcher waits for an entry that this
    /// node has not committed, because the term of that entry can still change.
    /// </summary>
    public LogPosition? ResumeId { get; private set; } = lastEventId;

    /// <summary>Whether this node has committed the entry before <see cref="NextIndex"/>.</summary>
    public bool IsAnchored => _namespace is not null;

    /// <summary>Starts a watch. Call it on the loop.</summary>
    /// <param name="fromIndex">The first index to watch; null for the next entry that this node commits.</param>
    /// <param name="lastEventId">
    /// The <see cref="ResumeId"/> of an earlier stream, which overrides <paramref name="fromIndex"/>. It must have
    /// passed <see cref="ReadCoordinator.ReadAfter"/>.
    /// </param>
    /// <exception cref="ChangesLostException">The first change is no longer available.</exception>
    public static WatchCursor Open(Replica replica, int database, long? fromIndex, LogPosition? lastEventId)
    {
        var nextIndex = Math.Max(1, (lastEventId?.Index + 1) ?? fromIndex ?? (replica.Raft.ApplicableIndex + 1));
        if (nextIndex < replica.Raft.FirstIndex)
        {
            throw IndexGap.Contains(replica.Raft.Terms, nextIndex)
                ? ChangesLostException.Undone(nextIndex)
                : ChangesLostException.Compacted(nextIndex);
        }

        var cursor = new WatchCursor(database, nextIndex, lastEventId);
        cursor.TryAnchor(replica);
        return cursor;
    }

    /// <summary>Looks up the database and the term at the start, if that is committed. Call it on the loop.</summary>
    /// <returns>The new value of <see cref="IsAnchored"/>.</returns>
    /// <exception cref="ChangesLostException">The database has been replaced since the start.</exception>
    public bool TryAnchor(Replica replica)
    {
        var raft = replica.Raft;
        var start = raft.Terms.PositionAt(NextIndex - 1);
        if (start.Index > raft.ApplicableIndex)
        {
            return false;
        }

        // A client may present a session token as an ID, and a token can name an entry that is never committed.
        if (ResumeId is { } presented && presented != start)
        {
            throw ChangesLostException.Overwritten(presented);
        }

        // Earlier catalogs are not kept. The stream would end at the replacement anyway, if not before.
        var catalog = replica.Store.State.GetCatalogAt(raft.ApplicableIndex);
        if (catalog.GetAssignedIndex(database) > start.Index)
        {
            throw ChangesLostException.DatabaseReplaced(database, catalog.GetAssignedIndex(database));
        }

        _namespace = catalog.GetNamespace(database);
        ResumeId = start;
        return true;
    }

    /// <summary>Passes the entry at <see cref="NextIndex"/>. The cursor must be anchored.</summary>
    /// <param name="prefix">What the watched keys start with.</param>
    /// <param name="canRead">Whether the watcher may see a key.</param>
    /// <returns>The changes for the watcher, which may be none. They are selected as they are enumerated.</returns>
    /// <exception cref="ChangesLostException">The entry replaces the database.</exception>
    public IEnumerable<WatchedChange> Advance(
        WatchedEntry entry, byte[] prefix, Func<ReadOnlyMemory<byte>, bool> canRead)
    {
        Invariant.Check(
            IsAnchored && entry.Position.Index == NextIndex,
            $"Watch Consistency: a watcher was given entry {entry.Position}, but waits for index {NextIndex}.");

        // The log does not name the deleted keys, and clients ignore event types that they do not know.
        if (entry.ReplacedDatabases.Contains(database))
        {
            throw ChangesLostException.DatabaseReplaced(database, NextIndex);
        }

        if (entry.MovesSlots)
        {
            throw new ChangesLostException($"Version {NextIndex} moved slots to or from this shard.");
        }

        ResumeId = entry.Position;
        NextIndex++;
        return SelectChanges();

        IEnumerable<WatchedChange> SelectChanges()
        {
            foreach (var (number, row) in entry.Rows.Index())
            {
                var key = StoredKey.Decode(row.Key);
                if (StoredKey.GetNamespace(row.Key.Span) == _namespace && key.Span.StartsWith(prefix) && canRead(key))
                {
                    yield return new WatchedChange(number, key, ReadResult.FromRow(row, entry.Position));
                }
            }
        }
    }
}
