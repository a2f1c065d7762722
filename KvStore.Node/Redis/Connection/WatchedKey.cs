using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <summary>A key that a client watches with <c>WATCH</c>.</summary>
/// <param name="Position">The position of the key's last write, or null if the key did not exist.</param>
/// <param name="Sequence">The <see cref="KeyChangeTracker"/> sequence at which the watch started.</param>
internal readonly record struct WatchedKey(byte[] Key, LogPosition? Position, long Sequence)
{
    /// <summary>Captures the current state of a key.</summary>
    public static WatchedKey Capture(Transaction txn, ReadOnlySpan<byte> key) =>
        new(key.ToArray(), ReadPosition(txn, key), txn.StartSequence);

    /// <summary>Returns whether the key has been modified since the watch started.</summary>
    public bool HasChanged(Transaction txn)
    {
        // A key that was created and deleted again has no position before or after, so only the tracker can tell.
        return ReadPosition(txn, Key) != Position || (Position is null && txn.HasChanged(Key, Sequence));
    }

    private static LogPosition? ReadPosition(Transaction txn, ReadOnlySpan<byte> key)
    {
        var result = txn.Read(key);
        return result.Value is null ? null : result.Position;
    }
}
