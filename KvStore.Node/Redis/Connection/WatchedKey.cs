using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Connection;

/// <summary>A key that a client watches with <c>WATCH</c>.</summary>
/// <param name="Position">The position of the key's last write, or null if the key did not exist.</param>
/// <param name="FieldCount">
/// For a hash, the number of live fields, which changes without a write when one expires.
/// </param>
/// <param name="Sequence">The <see cref="KeyChangeTracker"/> sequence at which the watch started.</param>
internal readonly record struct WatchedKey(byte[] Key, LogPosition? Position, long FieldCount, long Sequence)
{
    /// <summary>Captures the current state of a key.</summary>
    public static WatchedKey Capture(Transaction txn, ReadOnlySpan<byte> key)
    {
        var copy = key.ToArray();
        var row = txn.Read(key);
        var fieldCount = row.Type == DataType.Hash ? RedisHash.Find(txn, copy)!.Count : 0;
        return new WatchedKey(copy, row.Value is null ? null : row.Position, fieldCount, txn.StartSequence);
    }

    /// <summary>Returns whether the key has been modified since the watch started.</summary>
    public bool HasChanged(Transaction txn)
    {
        // A key that was created and deleted again has no position before or after, so only the tracker can tell.
        var current = Capture(txn, Key);
        return current.Position != Position
            || current.FieldCount != FieldCount
            || (Position is null && txn.WasCreated(Key, Sequence));
    }
}
