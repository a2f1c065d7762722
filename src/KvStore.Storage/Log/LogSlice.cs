namespace KvStore.Storage;

/// <summary>
/// Consecutive log entries in their encoded form. An encoded <see cref="EntryBatch"/> is just the concatenation of its
/// entries, so batches can be split at entry boundaries or joined without decoding them.
/// </summary>
/// <param name="Batch">The encoded <see cref="EntryBatch"/>.</param>
public readonly record struct LogSlice(long FirstIndex, int Count, ByteString Batch)
{
    /// <summary>The index of the last entry.</summary>
    public long LastIndex => FirstIndex + Count - 1;

    /// <summary>Appends an entry to an encoded <see cref="EntryBatch"/>.</summary>
    public static void Write(Entry entry, IBufferWriter<byte> batch)
    {
        const int LengthDelimited = 2;
        batch.Write<byte>([(EntryBatch.EntriesFieldNumber << 3) | LengthDelimited]);
        entry.WriteLengthPrefixedTo(batch);
    }

    /// <summary>Returns the entries within an inclusive index range, without copying them.</summary>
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
        var origin = input.Position;
        SkipEntries(input, first - FirstIndex);
        var start = (int)(input.Position - origin);
        SkipEntries(input, count);
        var end = (int)(input.Position - origin);
        return new LogSlice(first, count, UnsafeByteOperations.UnsafeWrap(Batch.Memory[start..end]));
    }

    internal IList<Entry> Decode() => EntryBatch.Parser.ParseFrom(Batch.Span).Entries;

    /// <summary>Returns whether any entry <see cref="Entry.HasOldLayout"/>. Ordinary ones are not decoded.</summary>
    internal bool HasOldEntries()
    {
        for (var rest = Batch.Memory; !rest.IsEmpty;)
        {
            if (!EncodedEntry.TryRead(ref rest, out _))
            {
                return Decode().Any(static entry => entry.HasOldLayout);
            }
        }

        return false;
    }

    /// <summary>Decodes only the last entry.</summary>
    internal Entry DecodeLast() => Slice(LastIndex, LastIndex).Decode()[0];

    private static void SkipEntries(CodedInputStream input, long count)
    {
        for (var i = 0L; i < count; i++)
        {
            input.ReadTag();
            input.SkipLastField();
        }
    }
}
