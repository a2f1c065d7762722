namespace KvStore.Storage;

/// <summary>
/// Copies a range of the log as it is stored, without decoding it. The reader owns a point-in-time view, so compaction
/// does not affect it. Any thread may use the reader, but only one at a time.
/// </summary>
public sealed class LogReader(IStorageView log, long firstIndex, long lastIndex) : IDisposable
{
    /// <summary>The last index of the range. It precedes the first if the range is empty.</summary>
    public long LastIndex => lastIndex;

    /// <summary>Appends the range's first entries to a stream, as an encoded <see cref="EntryBatch"/>.</summary>
    /// <param name="maxBytes">The size at which to stop. The last log row may exceed it.</param>
    /// <returns>The last entry that was copied; null if the range is empty.</returns>
    /// <exception cref="StorageException">The disk failed, or an entry is missing.</exception>
    public Entry? CopyTo(MemoryStream output, int maxBytes)
    {
        if (firstIndex > lastIndex)
        {
            return null;
        }

        var endOffset = output.Length + maxBytes;
        var nextIndex = firstIndex;
        Entry? last = null;
        log.Visit(LogStore.CreateLogKey(firstIndex, 0), (key, value) =>
        {
            var (rowFirstIndex, count) = LogStore.DecodeLogKey(key);
            var rowLastIndex = rowFirstIndex + count - 1;
            if (rowFirstIndex > nextIndex)
            {
                return false;
            }

            var isLastRow = rowLastIndex >= lastIndex || output.Length + value.Length >= endOffset;
            if (isLastRow || rowFirstIndex < nextIndex)
            {
                var slice = new LogSlice(rowFirstIndex, count, ByteString.CopyFrom(value)).Slice(nextIndex, lastIndex);
                output.Write(slice.Batch.Span);
                last = isLastRow ? slice.DecodeLast() : null;
            }
            else
            {
                output.Write(value);
            }

            nextIndex = rowLastIndex + 1;
            return !isLastRow;
        });
        return last ?? throw LogStore.CreateMissingEntryException(nextIndex);
    }

    public void Dispose() => log.Dispose();
}
