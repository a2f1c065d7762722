using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>
/// Ends a delivery of stream entries when its reply is full, or the store has no space for more pending entries. A
/// consumer that asks for a whole backlog thus gets it in several replies, where an error would leave it stuck.
/// </summary>
internal sealed class DeliveryQuota(
    Transaction txn, ReadOnlyMemory<byte> group, ReadOnlyMemory<byte> consumer, StreamReadLimit? limit = null)
{
    private const int ItemsPerEntry = 4; // Besides its fields and values.
    private const int NameCopiesPerEntry = 4; // In the rows of the pending entries list, so that the writes fit too.

    // A delivery cannot wait for memory or space, so several consumers must have room at once.
    private long _remainingBytes = Math.Min(
        Limits.MaxRequestBytes,
        Math.Min(txn.Source.WritableBytes, (txn.Caller as IDataCaller)?.ClientMemoryBytes ?? long.MaxValue) / 8);

    /// <summary>Whether the reply is full.</summary>
    public bool IsExhausted => _remainingBytes < 0;

    /// <summary>Counts an entry, and returns whether it may be delivered.</summary>
    /// <param name="entry">The encoded entry; null if it has been deleted.</param>
    /// <param name="index">Its index among those of its stream. Only the request's own limit refuses the first.</param>
    public bool TryAdd(StreamId id, ReadOnlyMemory<byte>? entry, int index)
    {
        var encoded = entry.GetValueOrDefault().Span;
        long itemCount = ItemsPerEntry + StreamEntryCodec.CountItems(encoded);
        _remainingBytes -= encoded.Length
            + (itemCount * ExecutionBudget.ElementOverheadBytes)
            + (NameCopiesPerEntry * ((long)group.Length + consumer.Length));
        return (!IsExhausted || index == 0) && limit?.TryAdd(id, entry) != false;
    }
}
