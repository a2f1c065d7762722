using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>A key that a client watches with <c>WATCH</c>.</summary>
/// <param name="Key">The key, in the database that was selected when the watch started.</param>
/// <param name="Namespace">The namespace that held the database.</param>
/// <param name="AssignedIndex">The database's <see cref="DatabaseCatalog.GetAssignedIndex"/>.</param>
/// <param name="Position">The position of the key's last write, or null if the key did not exist.</param>
/// <param name="FieldCount">
/// For a hash, the number of live fields, which changes without a write when one expires.
/// </param>
/// <param name="Sequence">The <see cref="KeyChangeTracker"/> sequence at which the watch started.</param>
internal readonly record struct WatchedKey(
    DatabaseKey Key, int Namespace, long AssignedIndex, LogPosition? Position, long FieldCount, long Sequence)
{
    private const int KeyBytesPerStep = 1 << 10;
    private const int MovedSequence = -2;

    /// <summary>Stands for the keys that the client watched on an earlier leader. It counts as changed.</summary>
    public static WatchedKey Lost { get; } = new() { Sequence = -1 };

    public bool IsLost => Sequence == Lost.Sequence;

    /// <summary>Captures the current state of a key in the selected database.</summary>
    public static WatchedKey Capture(Transaction txn, ReadOnlySpan<byte> key)
    {
        txn.Budget.Steps += key.Length / KeyBytesPerStep;
        var copy = key.ToArray();
        if (!txn.Owns(key))
        {
            return new WatchedKey { Key = new DatabaseKey(txn.Database, copy), Sequence = MovedSequence };
        }

        var row = txn.Read(key);
        return new WatchedKey(
            new DatabaseKey(txn.Database, copy),
            txn.Namespace,
            txn.Catalog.GetAssignedIndex(txn.Database),
            row.Value is null ? null : row.Position,
            row.Type == DataType.Hash ? new RedisHash(StoredCollection.Open(txn, copy, row)).Count : 0,
            txn.StartSequence);
    }

    /// <summary>Returns whether the key has been modified since the watch started.</summary>
    public bool HasChanged(Transaction txn)
    {
        if (IsLost || Sequence == MovedSequence || !txn.Owns(Key.Key.Span))
        {
            return true;
        }

        var selected = txn.Database;
        txn.Select(Key.Database);
        var current = Capture(txn, Key.Key.Span);

        // A key that was created and deleted again has no position before or after, so only the tracker can tell.
        // Equal positions prove nothing after SWAPDB, because one entry can write the key in both databases.
        var hasChanged = current.Position != Position
            || current.FieldCount != FieldCount
            || (Position is null ? MayHaveExisted(txn, current.AssignedIndex) : current.AssignedIndex != AssignedIndex);
        txn.Select(selected);
        return hasChanged;
    }

    // SWAPDB can have brought the key in with another namespace. Only the first and the last namespace are known.
    private bool MayHaveExisted(Transaction txn, long assignedIndex) =>
        txn.Source.WasCreated(Namespace, Key.Key.Span, Sequence)
        || (assignedIndex != AssignedIndex
            && (!txn.Catalog.WasAssignedOnceSince(Key.Database, AssignedIndex)
                || txn.Source.WasWritten(txn.Namespace, Key.Key.Span, Sequence)));
}
