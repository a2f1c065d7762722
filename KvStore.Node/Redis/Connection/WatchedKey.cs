using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>A key that a client watches with <c>WATCH</c>. It counts as changed until its state is captured.</summary>
/// <param name="key">The key, in the database that was selected when the watch started.</param>
internal sealed class WatchedKey(DatabaseKey key)
{
    private const int KeyBytesPerStep = 1 << 10;

    private State? _captured;

    /// <summary>Stands for the keys that the client watched on an earlier leader. It is never captured.</summary>
    public static WatchedKey Lost { get; } = new(default);

    public DatabaseKey Key => key;

    public bool IsLost => this == Lost;

    /// <summary>Whether the key existed when it was captured.</summary>
    public bool Existed => _captured?.Position is not null;

    /// <summary>Starts the watch at the key's current state, in place of what an earlier run has captured.</summary>
    public void Capture(Transaction txn) => _captured = Read(txn);

    /// <summary>Returns whether the key has been modified since the watch started.</summary>
    public bool HasChanged(Transaction txn)
    {
        if (_captured is not { } captured || Read(txn) is not { } current)
        {
            return true;
        }

        // A key that was created and deleted again has no position before or after, so only the tracker can tell.
        // Equal positions prove nothing after SWAPDB, because one entry can write the key in both databases.
        return current.Position != captured.Position
            || current.FieldCount != captured.FieldCount
            || (captured.Position is null
                ? MayHaveExisted(txn, captured, current)
                : current.AssignedIndex != captured.AssignedIndex);
    }

    // Returns null if the key belongs to another shard.
    private State? Read(Transaction txn)
    {
        txn.Budget.Steps += key.Key.Length / KeyBytesPerStep;
        if (!txn.Owns(key.Key.Span))
        {
            return null;
        }

        var selected = txn.Database;
        txn.Select(key.Database);
        var row = txn.Read(key.Key.Span);
        var state = new State(
            txn.Namespace,
            txn.Catalog.GetAssignedIndex(key.Database),
            row.Value is null ? null : row.Position,
            row.Position.Index,
            row.Type.HasFieldExpiry ? row.Kind.GetLength(txn, key.Key, row) : 0,
            txn.StartIndex,
            txn.StartSequence);
        txn.Select(selected);
        return state;
    }

    private bool MayHaveExisted(Transaction txn, in State captured, in State current)
    {
        // The tracker confuses keys with similar hashes, whereas the cache usually knows that the key has not been
        // deleted. That proves nothing after a truncation, which reuses indexes, and replaces the cache.
        var isSwapped = current.AssignedIndex != captured.AssignedIndex;
        var wasCreated = isSwapped || current.MaxWriteIndex > captured.Index
            ? txn.Source.WasCreated(captured.Namespace, key.Key.Span, captured.Index, captured.Sequence)
            : txn.Source.WasCacheReplaced(captured.Sequence);

        // SWAPDB can have brought the key in with another namespace. Only the first and the last namespace are known.
        return wasCreated
            || (isSwapped
                && (!txn.Catalog.WasAssignedOnceSince(key.Database, captured.AssignedIndex)
                    || txn.Source.WasWritten(current.Namespace, key.Key.Span, captured.Sequence)));
    }

    /// <param name="Namespace">The namespace that holds the database.</param>
    /// <param name="AssignedIndex">The database's <see cref="DatabaseCatalog.GetAssignedIndex"/>.</param>
    /// <param name="Position">The position of the key's last write, or null if the key does not exist.</param>
    /// <param name="MaxWriteIndex">No later entry has written or deleted the key.</param>
    /// <param name="FieldCount">
    /// For a hash, the number of live fields, which changes without a write when one expires.
    /// </param>
    /// <param name="Index">The <see cref="Transaction.StartIndex"/> of the read.</param>
    /// <param name="Sequence">Its <see cref="Transaction.StartSequence"/>.</param>
    private readonly record struct State(
        int Namespace,
        long AssignedIndex,
        LogPosition? Position,
        long MaxWriteIndex,
        long FieldCount,
        long Index,
        long Sequence);
}
