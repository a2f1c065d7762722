using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The options <c>MAXCOUNT</c> and <c>MAXSIZE</c>, which limit one read over all its streams.</summary>
/// <param name="maxCount">The most entries in the reply; null for no limit.</param>
/// <param name="maxBytes">The size of the entries in RESP2 at which the reply ends; null for no limit.</param>
internal sealed class StreamReadLimit(long? maxCount, long? maxBytes)
{
    private long _count;
    private long _bytes;

    /// <summary>Whether the reply takes no further entry. It always takes the first.</summary>
    public bool IsReached => _count >= maxCount || (_count > 0 && _bytes >= maxBytes);

    /// <summary>Counts a stream's entry, unless the limit <see cref="IsReached"/>. Returns whether it did.</summary>
    /// <param name="entry">The encoded entry; null if it has been deleted.</param>
    public bool TryAdd(StreamId id, ReadOnlyMemory<byte>? entry)
    {
        if (IsReached)
        {
            return false;
        }

        _count++;
        if (maxBytes is not null)
        {
            var encoded = entry.GetValueOrDefault().Span;
            var itemCount = StreamEntryCodec.CountItems(encoded);
            _bytes += Reply.CountHeaderBytes(2) + StreamReplies.FormatId(id).CountEncodedBytes();
            _bytes += Reply.CountHeaderBytes(itemCount);
            for (var offset = 0; offset < encoded.Length;)
            {
                var (start, length) = StreamEntryCodec.ReadItem(encoded, ref offset);
                _bytes += ((Reply)entry!.Value.Slice(start, length)).CountEncodedBytes();
            }
        }

        return true;
    }
}
