namespace KvStore.Storage;

/// <summary>
/// The key layout of a stream's element rows, which is part of the disk format. A key starts with a tag. A name that is
/// followed by more is preceded by its length (16 bits), which keeps apart two names of which one is a prefix.
/// </summary>
public static class StreamRow
{
    /// <summary>(ID) → <see cref="StreamEntry"/>.</summary>
    internal const byte EntryTag = 0;

    /// <summary>(group) → <see cref="ConsumerGroupState"/>.</summary>
    internal const byte GroupTag = 1;

    /// <summary>(group, consumer) → <see cref="ConsumerState"/>.</summary>
    internal const byte ConsumerTag = 2;

    /// <summary>(group, ID) → <see cref="PendingEntry"/>.</summary>
    internal const byte PendingTag = 3;

    /// <summary>(producer, idempotent ID) → (time, ID).</summary>
    public const byte IdempotentLookupTag = 4;

    /// <summary>(producer, sequence number) → (time, idempotent ID).</summary>
    public const byte IdempotentEvictionTag = 5;

    /// <summary>(group, consumer, ID).</summary>
    internal const byte PendingByConsumerTag = 6;

    /// <summary>(group, delivery time, ID).</summary>
    internal const byte PendingByTimeTag = 7;

    /// <summary>Returns the prefix of the rows with a tag that belong to one group or producer.</summary>
    internal static byte[] CreatePrefix(byte tag, ReadOnlySpan<byte> name) =>
        [tag, (byte)(name.Length >> 8), (byte)name.Length, .. name];

    /// <summary>Returns the prefix of the rows that list one consumer's pending entries.</summary>
    internal static byte[] CreateConsumerPrefix(ReadOnlySpan<byte> group, ReadOnlySpan<byte> consumer) =>
    [
        PendingByConsumerTag, (byte)(group.Length >> 8), (byte)group.Length, .. group,
        (byte)(consumer.Length >> 8), (byte)consumer.Length, .. consumer,
    ];

    /// <param name="padding">The number of zero bytes to append. One turns a key into its successor.</param>
    internal static byte[] CreateKey(ReadOnlySpan<byte> prefix, StreamId id, int padding = 0)
    {
        var key = new byte[prefix.Length + StreamId.Bytes + padding];
        prefix.CopyTo(key);
        id.WriteTo(key.AsSpan(prefix.Length));
        return key;
    }

    /// <summary>Returns the range of the keys made of a prefix and an ID between inclusive bounds.</summary>
    internal static KeyRange GetRange(ReadOnlySpan<byte> prefix, StreamId from, StreamId to) =>
        new(CreateKey(prefix, from), CreateKey(prefix, to, padding: 1));

    /// <summary>Returns the ID with which a row's key ends.</summary>
    public static StreamId GetId(Row row) => StreamId.Read(row.Key.Span[^StreamId.Bytes..]);
}
