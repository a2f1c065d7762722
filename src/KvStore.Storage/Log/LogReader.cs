namespace KvStore.Storage;

/// <summary>
/// Reads a range of the log as it is stored, without decoding it. The reader owns a point-in-time view, so compaction
/// does not affect it. Any thread may use the reader, but only one at a time.
/// </summary>
public sealed class LogReader : IDisposable
{
    private readonly IStorageView _log;
    private long _firstIndex;

    internal LogReader(IStorageView log, long firstIndex, long lastIndex)
    {
        _log = log;
        _firstIndex = firstIndex;
        LastIndex = lastIndex;
    }

    /// <summary>The last index of the range. It precedes the first if the range is empty.</summary>
    public long LastIndex { get; }

    /// <summary>Moves the range's first entries to a stream, as an encoded <see cref="EntryBatch"/>.</summary>
    /// <param name="maxBytes">The size at which to stop. The last log row may exceed it.</param>
    /// <returns>The last entry that was copied; null if the range is empty.</returns>
    /// <exception cref="StorageException">The disk failed, or an entry is missing.</exception>
    public Entry? CopyTo(MemoryStream output, int maxBytes)
    {
        if (_firstIndex > LastIndex)
        {
            return null;
        }

        var endOffset = output.Length + maxBytes;
        var nextIndex = _firstIndex;
        Entry? last = null;
        _log.Visit(LogStore.CreateLogKey(_firstIndex, 0), (key, value) =>
        {
            var (rowFirstIndex, count) = LogStore.DecodeLogKey(key);
            var rowLastIndex = rowFirstIndex + count - 1;
            if (rowFirstIndex > nextIndex)
            {
                return false;
            }

            var isLastRow = rowLastIndex >= LastIndex || output.Length + value.Length >= endOffset;
            if (isLastRow || rowFirstIndex < nextIndex)
            {
                var slice = new LogSlice(rowFirstIndex, count, ByteString.CopyFrom(value)).Slice(nextIndex, LastIndex);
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
        _firstIndex = (last ?? throw LogStore.CreateMissingEntryException(nextIndex)).Index + 1;
        return last;
    }

    /// <summary>Passes the receipt of each entry in the range that has one to a callback, in order.</summary>
    /// <param name="visit">
    /// Receives the entry's index, its write quorum, its <see cref="Entry.Fragment"/> and its
    /// <see cref="Entry.Receipt"/>.
    /// </param>
    /// <exception cref="StorageException">The disk failed, or an entry is missing.</exception>
    public void VisitReceipts(Action<long, int, Fragment?, ReadOnlySpan<byte>> visit)
    {
        var nextIndex = _firstIndex;
        _log.Visit(LogStore.CreateLogKey(_firstIndex, 0), (key, batch) =>
        {
            var (index, _) = LogStore.DecodeLogKey(key);
            for (; !batch.IsEmpty && index <= Math.Min(nextIndex, LastIndex); index++)
            {
                var receipt = EncodedEntry.ReadReceipt(ref batch, out var writeQuorum, out var fragment);
                if (index == nextIndex && !receipt.IsEmpty)
                {
                    visit(index, writeQuorum, fragment, receipt);
                }

                nextIndex = Math.Max(nextIndex, index + 1);
            }

            return batch.IsEmpty && nextIndex <= LastIndex;
        });
        if (nextIndex <= LastIndex)
        {
            throw LogStore.CreateMissingEntryException(nextIndex);
        }
    }

    /// <summary>Releases the point-in-time view.</summary>
    public void Dispose() => _log.Dispose();
}
