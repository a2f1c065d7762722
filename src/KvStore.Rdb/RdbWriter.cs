using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>Writes the primitives and the values of the RDB format, in the plainest encoding of each type.</summary>
/// <param name="format">It must hold the values.</param>
/// <param name="sink">Receives the output in pieces, so that it need not fit into memory; null to keep all.</param>
internal sealed class RdbWriter(RdbFormat format, Action<ReadOnlySpan<byte>>? sink = null)
{
    private const int PieceBytes = 60 << 10; // A copy of a piece stays off the large object heap.
    private const int ActiveTimeVersion = 11; // Redis 7.2.

    private readonly ArrayBufferWriter<byte> _buffer = new();

    /// <summary>The output that no sink has received.</summary>
    public ReadOnlySpan<byte> Buffered => _buffer.WrittenSpan;

    /// <summary>Returns the <see cref="RdbType"/> in which a value is written.</summary>
    public byte GetEncoding(ValueSource value) => value switch
    {
        { Stream: { } stream } when stream.Features.HasFlag(RdbFeatures.ReleasedEntries) => RdbType.Stream5,
        { Stream.Idempotency: not null } => RdbType.Stream4,
        { Stream: { EntriesAdded: null } } => RdbType.Stream,
        { Stream: not null } => format.Version >= ActiveTimeVersion ? RdbType.Stream3 : RdbType.Stream2,
        { EarliestExpiryMs: > 0 } => format.IsValkey ? RdbType.ValkeyHashWithExpiry : RdbType.HashWithExpiry,
        { Type: DataType.Hash } => RdbType.Hash,
        { Type: DataType.List } => RdbType.List,
        { Type: DataType.Set } => RdbType.Set,
        { Type: DataType.SortedSet } => RdbType.SortedSet,
        _ => RdbType.String,
    };

    /// <param name="type">The result of <see cref="GetEncoding"/>, which is not written.</param>
    /// <returns>False if the output is invalid, because the value does not have as many elements as it says.</returns>
    public bool TryWriteValue(byte type, ValueSource value) => value.Count
        == (value.Stream is { } stream ? WriteStream(type, value.Count, stream) : WriteElements(type, value));

    /// <param name="sources">The source code of function libraries.</param>
    public void WriteLibraries(IEnumerable<ReadOnlyMemory<byte>> sources)
    {
        foreach (var source in sources)
        {
            WriteByte(RdbOpcode.FunctionLibrary);
            WriteString(source.Span);
        }
    }

    public void WriteByte(byte value) => Write([value]);

    public void WriteLength(long length) => WriteLength((ulong)length);

    public void WriteString(ReadOnlySpan<byte> text)
    {
        WriteLength(text.Length);
        Write(text);
    }

    /// <summary>Writes eight bytes in little-endian order, as a time or a checksum.</summary>
    public void WriteInt64(long number)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        Write(bytes);
    }

    public void Write(ReadOnlySpan<byte> bytes)
    {
        while (sink is not null && _buffer.WrittenCount + bytes.Length >= PieceBytes)
        {
            var room = PieceBytes - _buffer.WrittenCount;
            _buffer.WriteWithSpareRoom(bytes[..room]);
            bytes = bytes[room..];
            Flush();
        }

        _buffer.WriteWithSpareRoom(bytes);
    }

    /// <summary>Passes what is <see cref="Buffered"/> to the sink.</summary>
    public void Flush()
    {
        sink!(Buffered);
        _buffer.ResetWrittenCount();
    }

    // The first two bits tell whether the length has 6 or 14 bits. Otherwise 32 or 64 bits follow the first byte.
    private void WriteLength(ulong length)
    {
        Span<byte> bytes = stackalloc byte[1 + sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(bytes[1..], length);
        var (byteCount, marker) = length switch
        {
            < 1 << 6 => (1, 0x00),
            < 1 << 14 => (2, 0x40),
            <= uint.MaxValue => (1 + sizeof(uint), 0x80),
            _ => (1 + sizeof(ulong), 0x81),
        };
        bytes[^byteCount] |= (byte)marker;
        Write(bytes[^byteCount..]);
    }

    private void WriteId(StreamId id)
    {
        WriteLength(id.Ms);
        WriteLength(id.Sequence);
    }

    private long WriteElements(byte type, ValueSource value)
    {
        if (type == RdbType.HashWithExpiry)
        {
            WriteInt64(value.EarliestExpiryMs);
        }

        if (type != RdbType.String)
        {
            WriteLength(value.Count);
        }

        var count = 0L;
        foreach (var element in value.Elements)
        {
            count++;
            if (type == RdbType.HashWithExpiry)
            {
                // Redis puts the offset from the earliest expiry plus one before a field, or 0 for no TTL.
                WriteLength(element.ExpiresAtMs == 0 ? 0 : element.ExpiresAtMs - value.EarliestExpiryMs + 1);
            }

            WriteString(element.Name.Span);
            if (value.Type == DataType.Hash)
            {
                WriteString(element.Value.Span);
            }
            else if (value.Type == DataType.SortedSet)
            {
                WriteScore(element.Score);
            }

            if (type == RdbType.ValkeyHashWithExpiry)
            {
                WriteInt64(element.ExpiresAtMs == 0 ? -1 : element.ExpiresAtMs);
            }
        }

        return count;
    }

    private void WriteScore(double score)
    {
        if (double.IsInfinity(score))
        {
            WriteByte(score > 0 ? RdbValue.PositiveInfinityScore : RdbValue.NegativeInfinityScore);
        }
        else
        {
            // A score has a one-byte length. That equals the string encoding, because the text is under 64 bytes.
            WriteString(Encoding.ASCII.GetBytes(Score.Format(score)));
        }
    }

    // Each encoding adds fields to the one before it, and has a higher number.
    private long WriteStream(byte type, long length, StreamSource stream)
    {
        var count = 0L;
        WriteLength(stream.NodeCount);
        foreach (var node in stream.Nodes())
        {
            count += node.Count;
            WriteStreamNode(node);
        }

        WriteLength(length);
        WriteId(stream.LastId);
        if (type >= RdbType.Stream2)
        {
            WriteId(stream.FirstId);
            WriteId(stream.MaxDeletedId);
            WriteLength(stream.EntriesAdded ?? length);
        }

        WriteLength(stream.Groups.LongCount());
        foreach (var group in stream.Groups)
        {
            WriteConsumerGroup(type, group, stream.EntriesAdded ?? length);
        }

        if (type >= RdbType.Stream4)
        {
            WriteIdempotency(stream.Idempotency ?? RdbIdempotency.Default);
        }

        return count;
    }

    private void WriteStreamNode(List<(StreamId Id, StreamEntry Entry)> entries)
    {
        var masterId = entries[0].Id;
        var pack = new ListPackWriter();
        pack.Add(entries.Count);
        pack.Add(0); // The number of deleted entries.
        pack.Add(0); // The number of master fields.
        pack.Add(0); // The master entry's terminator.
        foreach (var (id, entry) in entries)
        {
            pack.Add(0); // No flags.
            pack.Add((long)(id.Ms - masterId.Ms));
            pack.Add((long)(id.Sequence - masterId.Sequence));
            pack.Add(entry.FieldsAndValues.Count / 2);
            foreach (var item in entry.FieldsAndValues)
            {
                pack.Add(item.Span);
            }

            pack.Add(entry.FieldsAndValues.Count + 4); // The entry's element count, for backward traversal.
        }

        WriteString(masterId.ToBytes());
        WriteString(pack.ToBytes());
    }

    private void WriteConsumerGroup(byte type, StreamSource.Group group, long entriesAdded)
    {
        WriteString(group.Name.Span);
        WriteId(StreamId.Read(group.State.LastDeliveredId.Span));
        if (type >= RdbType.Stream2)
        {
            // XSETID can lower the number of added entries, but no group can have read more.
            WriteLength(Math.Min(group.State.EntriesRead, entriesAdded));
        }

        WriteLength(group.Pending.LongCount());
        foreach (var (id, entry) in group.Pending)
        {
            Write(id.ToBytes());
            WriteInt64(entry.DeliveryTimeMs);
            WriteLength(entry.DeliveryCount);
        }

        WriteLength(group.Consumers.LongCount());
        foreach (var (name, state) in group.Consumers)
        {
            WriteString(name.Span);
            WriteInt64(state.SeenTimeMs);
            if (type >= RdbType.Stream3)
            {
                WriteInt64(state.ActiveTimeMs == 0 ? -1 : state.ActiveTimeMs);
            }

            WriteRawIds(group.GetPendingIds(name));
        }

        if (type >= RdbType.Stream5)
        {
            WriteRawIds(group.ReleasedIds());
        }
    }

    private void WriteRawIds(IEnumerable<StreamId> ids)
    {
        WriteLength(ids.LongCount());
        foreach (var id in ids)
        {
            Write(id.ToBytes());
        }
    }

    private void WriteIdempotency(RdbIdempotency idempotency)
    {
        var producers = idempotency.GroupByProducer();
        WriteLength(idempotency.DurationSeconds);
        WriteLength(idempotency.MaxSize);
        WriteLength(producers.Count);
        foreach (var producer in producers)
        {
            WriteString(producer.Key.Span);
            WriteLength(producer.Count());
            foreach (var id in producer)
            {
                WriteString(id.Id.Span);
                WriteId(id.EntryId);
            }
        }

        WriteLength(idempotency.AddedCount);
        WriteLength(idempotency.DuplicateCount);
    }
}
