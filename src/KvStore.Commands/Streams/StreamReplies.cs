using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Builds the replies that several stream commands share.</summary>
internal static class StreamReplies
{
    private const int ItemsPerStep = 32;

    // The items of one entry count for at most a quarter of the read limit, so that every entry can be read alone.
    private const int MinEntriesPerLimit = 4;

    // A range may hold far fewer entries than its COUNT, so a large reply starts at this size and grows.
    private const int MaxInitialEntries = 64;

    // The length of a generated ID, such as "1700000000000-10".
    private const int TypicalIdBytes = 16;

    /// <summary>Converts an ID to a bulk string.</summary>
    public static Reply FormatId(StreamId id)
    {
        Span<byte> text = stackalloc byte[StreamId.MaxTextBytes];
        return text[..id.Format(text)].ToArray();
    }

    /// <summary>Converts an encoded entry to a flat array of its fields and values, without copying them.</summary>
    /// <returns>An empty array if the transaction has exceeded its limit, so that its result is discarded.</returns>
    public static Reply[] FormatFields(RedisStream stream, ReadOnlyMemory<byte> entry)
    {
        var txn = stream.Transaction;
        var encoded = entry.Span;
        var itemCount = StreamEntryCodec.CountItems(encoded);
        var overheadBytes = (long)itemCount * ExecutionBudget.ElementOverheadBytes;
        txn.Budget.RemainingReadBytes -= Math.Min(overheadBytes, txn.Budget.LimitBytes / MinEntriesPerLimit);
        if (itemCount >= ItemsPerStep)
        {
            txn.Budget.Steps += itemCount / ItemsPerStep;
        }

        if (txn.Budget.IsTooLarge)
        {
            return [];
        }

        var items = new Reply[itemCount];
        var offset = 0;
        for (var i = 0; i < items.Length; i++)
        {
            var (start, length) = StreamEntryCodec.ReadItem(encoded, ref offset);
            items[i] = entry.Slice(start, length);
        }

        return items;
    }

    /// <summary>Reads the entries in an inclusive ID range into an array of ID and fields pairs.</summary>
    public static Reply FormatRange(
        RedisStream stream, StreamId from, StreamId to, bool isReverse, long count, StreamReadLimit? limit = null)
    {
        var capacity = (int)Math.Min(Math.Min(count, stream.Count), MaxInitialEntries);
        Reply[] items = [];
        var itemCount = 0;
        byte[] idBuffer = []; // Shared by the texts of many IDs.
        var idOffset = 0;
        foreach (var row in stream.Scan(from, to, isReverse, count))
        {
            if (limit?.TryAdd(StreamRow.GetId(row), row.Value) == false)
            {
                break;
            }

            if (itemCount == items.Length)
            {
                Array.Resize(ref items, Math.Max(capacity, 2 * itemCount));
            }

            if (idBuffer.Length - idOffset < StreamId.MaxTextBytes)
            {
                idBuffer = new byte[(capacity * TypicalIdBytes) + StreamId.MaxTextBytes];
                idOffset = 0;
            }

            var idLength = StreamRow.GetId(row).Format(idBuffer.AsSpan(idOffset));
            var id = new ReadOnlyMemory<byte>(idBuffer, idOffset, idLength);
            idOffset += idLength;
            items[itemCount++] = new Reply[] { id, FormatFields(stream, row.Value) };
        }

        Array.Resize(ref items, itemCount);
        return items;
    }

    /// <summary>
    /// Converts encoded entries to an array of ID and fields pairs. A null entry, which was deleted while it was
    /// pending, has nil in place of its fields.
    /// </summary>
    public static Reply FormatEntries(RedisStream stream, List<(StreamId Id, ReadOnlyMemory<byte>? Entry)> entries) =>
        Reply.Array(entries.Select(item => (Reply)new Reply[]
        {
            FormatId(item.Id),
            item.Entry is { } entry ? FormatFields(stream, entry) : Reply.NullArray,
        }));

    /// <summary>Builds the reply of <c>XREAD</c> or <c>XREADGROUP</c>, which is nil if it has no streams.</summary>
    /// <param name="streams">
    /// The result for each stream. An empty result is omitted, unless it is a consumer's history of pending entries.
    /// </param>
    public static Reply FormatStreams(IEnumerable<(ReadOnlyMemory<byte> Key, Reply Entries, bool IsHistory)> streams)
    {
        var items = new List<Reply>();
        foreach (var (key, entries, isHistory) in streams)
        {
            if (isHistory || entries.Items!.Length > 0)
            {
                items.Add(key);
                items.Add(entries);
            }
        }

        return items.Count == 0 ? Reply.NullArray : new Reply(ReplyKind.MapOrPairs, Items: [.. items]);
    }
}
