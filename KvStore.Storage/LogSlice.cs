namespace KvStore.Storage;

/// <summary>
/// Consecutive entries as they stand in the log: an encoded <see cref="Store.Batch"/>. That is its entries one after
/// the other, so a slice at their borders is a batch, and so are two in a row: nobody decodes them for that.
/// </summary>
internal readonly record struct LogSlice(long FirstIndex, int Count, ByteString Batch)
{
    public long LastIndex => FirstIndex + Count - 1;

    /// <summary>Those of its entries that are between two indexes.</summary>
    public LogSlice Slice(long first, long last)
    {
        first = Math.Max(first, FirstIndex);
        last = Math.Min(last, LastIndex);
        var count = (int)(last - first + 1);
        if (count == Count)
        {
            return this;
        }

        var input = Batch.CreateCodedInput();
        var zero = input.Position;
        var start = Skip(first - FirstIndex);
        return new LogSlice(first, count, UnsafeByteOperations.UnsafeWrap(Batch.Memory[start..Skip(count)]));

        int Skip(long entries)
        {
            for (; entries > 0; entries--)
            {
                input.ReadTag();
                input.SkipLastField();
            }

            return (int)(input.Position - zero);
        }
    }
}
