using System.IO.Hashing;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// The payload format of <c>DUMP</c> and <c>RESTORE</c>: the <see cref="RdbType"/>, the value, the RDB version and a
/// CRC-64. Redis rejects payloads that are newer than itself, so each value is written in the oldest possible encoding.
/// </summary>
public static class RdbPayload
{
    private const ushort BaseVersion = 6; // Redis 2.8.
    private const ushort StreamVersion = 9; // Redis 5.
    private const ushort FunctionVersion = 10; // Redis 7.
    private const ushort FieldExpiryVersion = 12; // Redis 7.4. Valkey uses a different encoding.
    private const ushort IdempotencyVersion = 13; // Redis 8.6.
    private const ushort ShortBacklenVersion = 14; // Redis 8.8.
    private const int StreamEntriesPerListPack = 100;
    private const int FooterBytes = sizeof(ushort) + sizeof(ulong);

    /// <summary>The parameters of CRC-64/Jones, the variant that Redis uses.</summary>
    internal static Crc64ParameterSet Checksum { get; } =
        Crc64ParameterSet.Create(0xAD93D23594C935A9, 0, 0, reflectValues: true);

    /// <summary>Returns whether a payload has a footer with the correct checksum. The value is not examined.</summary>
    public static bool HasValidChecksum(ReadOnlySpan<byte> payload)
    {
        if (payload.Length < FooterBytes)
        {
            return false;
        }

        var expected = BinaryPrimitives.ReadUInt64LittleEndian(payload[^sizeof(ulong)..]);
        return Crc64.HashToUInt64(Checksum, payload[..^sizeof(ulong)]) == expected;
    }

    /// <summary>Parses the value in a payload. The checksum is not verified.</summary>
    /// <param name="maxBytes">The limit on the memory that the value may expand to.</param>
    /// <param name="txn">The transaction that is charged for the work, if any.</param>
    /// <exception cref="RdbException">The value is malformed, too large or of an unsupported type.</exception>
    public static RdbValue Read(ReadOnlyMemory<byte> payload, long maxBytes, Transaction? txn = null)
    {
        RdbException.ThrowIf(payload.Length <= FooterBytes);
        return RdbValue.Read(payload.Span[0], new RdbReader(payload[1..^FooterBytes], maxBytes) { Transaction = txn });
    }

    /// <summary>Serializes a value as a payload.</summary>
    public static byte[] Write(RdbValue value)
    {
        var output = new ArrayBufferWriter<byte>();
        if (value.Stream is { } stream)
        {
            WriteStream(output, stream);
            var streamType = stream.Idempotency is null ? RdbType.Stream : RdbType.Stream4;
            return Wrap(streamType, output.WrittenSpan, GetVersion(stream));
        }

        if (value.Elements.Exists(field => field.ExpiresAtMs > 0))
        {
            WriteHashWithExpiry(output, value.Elements);
            return Wrap(RdbType.HashWithExpiry, output.WrittenSpan, FieldExpiryVersion);
        }

        if (value.Type != DataType.String)
        {
            WriteLength(output, (ulong)value.Elements.Count);
        }

        foreach (var element in value.Elements)
        {
            WriteString(output, element.Name.Span);
            if (value.Type == DataType.Hash)
            {
                WriteString(output, element.Value.Span);
            }
            else if (value.Type == DataType.SortedSet)
            {
                WriteScore(output, element.Score);
            }
        }

        var type = value.Type switch
        {
            DataType.List => RdbType.List,
            DataType.Set => RdbType.Set,
            DataType.SortedSet => RdbType.SortedSet,
            DataType.Hash => RdbType.Hash,
            _ => RdbType.String,
        };
        return Wrap(type, output.WrittenSpan, BaseVersion);
    }

    /// <summary>Builds a payload from an already serialized value, such as one copied from an RDB file.</summary>
    internal static byte[] Wrap(byte type, ReadOnlySpan<byte> value, ushort version) =>
        Join([type], value, version);

    /// <summary>Extracts the source code of each library from a <c>FUNCTION DUMP</c> payload.</summary>
    /// <param name="maxBytes">The limit on the memory that the sources may expand to.</param>
    /// <param name="txn">The transaction that is charged for the work, if any.</param>
    /// <exception cref="RdbException">The payload contains anything other than function libraries.</exception>
    public static List<ReadOnlyMemory<byte>> ReadLibraries(
        ReadOnlyMemory<byte> payload, long maxBytes, Transaction? txn = null)
    {
        var input = new RdbReader(payload[..^FooterBytes], maxBytes) { Transaction = txn };
        var sources = new List<ReadOnlyMemory<byte>>();
        while (input.HasBufferedData)
        {
            RdbException.ThrowIf(input.ReadByte() != RdbOpcode.FunctionLibrary);
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            sources.Add(input.ReadString());
        }

        return sources;
    }

    /// <summary>Serializes the source code of function libraries as a <c>FUNCTION DUMP</c> payload.</summary>
    public static byte[] WriteLibraries(IEnumerable<ReadOnlyMemory<byte>> sources)
    {
        var output = new ArrayBufferWriter<byte>();
        foreach (var source in sources)
        {
            output.Write([RdbOpcode.FunctionLibrary]);
            WriteString(output, source.Span);
        }

        return Join([], output.WrittenSpan, FunctionVersion);
    }

    private static byte[] Join(ReadOnlySpan<byte> header, ReadOnlySpan<byte> content, ushort version)
    {
        var payload = new byte[header.Length + content.Length + FooterBytes];
        header.CopyTo(payload);
        content.CopyTo(payload.AsSpan(header.Length));
        BinaryPrimitives.WriteUInt16LittleEndian(payload.AsSpan(^FooterBytes), version);
        var checksumOffset = payload.Length - sizeof(ulong);
        var checksum = Crc64.HashToUInt64(Checksum, payload.AsSpan(0, checksumOffset));
        BinaryPrimitives.WriteUInt64LittleEndian(payload.AsSpan(checksumOffset), checksum);
        return payload;
    }

    private static void WriteLength(ArrayBufferWriter<byte> output, ulong length)
    {
        if (length < 64)
        {
            output.Write([(byte)length]);
            return;
        }

        // The first byte tells whether 32 or 64 bits follow.
        var isShort = length <= uint.MaxValue;
        Span<byte> bytes = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, length);
        output.Write([(byte)(isShort ? 0x80 : 0x81)]);
        output.Write(bytes[(isShort ? sizeof(uint) : 0)..]);
    }

    private static void WriteString(ArrayBufferWriter<byte> output, ReadOnlySpan<byte> text)
    {
        WriteLength(output, (ulong)text.Length);
        output.WriteWithSpareRoom(text);
    }

    private static void WriteScore(ArrayBufferWriter<byte> output, double score)
    {
        if (double.IsInfinity(score))
        {
            output.Write([score > 0 ? RdbValue.PositiveInfinityScore : RdbValue.NegativeInfinityScore]);
        }
        else
        {
            // A score has a one-byte length. That equals the string encoding, because the text is under 64 bytes.
            WriteString(output, Encoding.ASCII.GetBytes(Score.Format(score)));
        }
    }

    private static void WriteTime(ArrayBufferWriter<byte> output, long timeMs)
    {
        BinaryPrimitives.WriteInt64LittleEndian(output.GetSpan(sizeof(long)), timeMs);
        output.Advance(sizeof(long));
    }

    private static void WriteStreamId(ArrayBufferWriter<byte> output, StreamId id)
    {
        WriteLength(output, id.Ms);
        WriteLength(output, id.Sequence);
    }

    // The earliest expiry comes first. Each field is preceded by its offset from that time plus one, or 0 for no TTL.
    private static void WriteHashWithExpiry(ArrayBufferWriter<byte> output, List<RdbElement> fields)
    {
        var earliestMs = fields.Where(field => field.ExpiresAtMs > 0).Min(field => field.ExpiresAtMs);
        WriteTime(output, earliestMs);
        WriteLength(output, (ulong)fields.Count);
        foreach (var field in fields)
        {
            WriteLength(output, field.ExpiresAtMs == 0 ? 0 : (ulong)(field.ExpiresAtMs - earliestMs + 1));
            WriteString(output, field.Name.Span);
            WriteString(output, field.Value.Span);
        }
    }

    private static ushort GetVersion(RdbStream stream)
    {
        // No encoding of such a string suits all servers, so the version makes those that would misread it refuse it.
        var strings = stream.Entries.SelectMany(item => item.Entry.FieldsAndValues);
        if (strings.Any(text => ListPackWriter.HasAmbiguousBacklen(text.Length)))
        {
            return ShortBacklenVersion;
        }

        return stream.Idempotency is null ? StreamVersion : IdempotencyVersion;
    }

    private static void WriteStream(ArrayBufferWriter<byte> output, RdbStream stream)
    {
        WriteLength(output, (ulong)((stream.Entries.Count + StreamEntriesPerListPack - 1) / StreamEntriesPerListPack));
        foreach (var entries in stream.Entries.Chunk(StreamEntriesPerListPack))
        {
            WriteStreamNode(output, entries);
        }

        WriteLength(output, (ulong)stream.Entries.Count);
        WriteStreamId(output, stream.LastId);

        // The encoding that has the state of XADD IDMP also has the fields that Redis 7 added.
        var hasRedis7Fields = stream.Idempotency is not null;
        if (hasRedis7Fields)
        {
            WriteStreamId(output, stream.Entries.Count > 0 ? stream.Entries[0].Id : StreamId.Min);
            WriteStreamId(output, stream.MaxDeletedId);
            WriteLength(output, (ulong)(stream.EntriesAdded ?? stream.Entries.Count));
        }

        WriteLength(output, (ulong)stream.Groups.Count);
        foreach (var group in stream.Groups)
        {
            WriteConsumerGroup(output, group, hasRedis7Fields);
        }

        if (stream.Idempotency is { } idempotency)
        {
            WriteIdempotency(output, idempotency);
        }
    }

    private static void WriteIdempotency(ArrayBufferWriter<byte> output, RdbIdempotency idempotency)
    {
        var producers = idempotency.GroupByProducer();
        WriteLength(output, (ulong)idempotency.DurationSeconds);
        WriteLength(output, (ulong)idempotency.MaxSize);
        WriteLength(output, (ulong)producers.Count);
        foreach (var producer in producers)
        {
            WriteString(output, producer.Key.Span);
            WriteLength(output, (ulong)producer.Count());
            foreach (var id in producer)
            {
                WriteString(output, id.Id.Span);
                WriteStreamId(output, id.EntryId);
            }
        }

        WriteLength(output, (ulong)idempotency.AddedCount);
        WriteLength(output, (ulong)idempotency.DuplicateCount);
    }

    private static void WriteStreamNode(ArrayBufferWriter<byte> output, (StreamId Id, StreamEntry Entry)[] entries)
    {
        var masterId = entries[0].Id;
        var pack = new ListPackWriter();
        pack.Add(entries.Length);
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

        WriteString(output, masterId.ToBytes());
        WriteString(output, pack.ToBytes());
    }

    private static void WriteConsumerGroup(
        ArrayBufferWriter<byte> output, RdbConsumerGroup group, bool hasRedis7Fields)
    {
        WriteString(output, group.Name.Span);
        WriteStreamId(output, StreamId.Read(group.State.LastDeliveredId.Span));
        if (hasRedis7Fields)
        {
            WriteLength(output, (ulong)group.State.EntriesRead);
        }

        // Entries released by XNACK have no owner. This encoding requires one, so they go to the first consumer.
        var owners = group.Consumers.ConvertAll(consumer => UnsafeByteOperations.UnsafeWrap(consumer.Name));
        var defaultOwner = owners.FirstOrDefault(ByteString.Empty);
        var pendingByOwner = group.PendingEntries.ToLookup(
            pending => pending.Value.Consumer.IsEmpty ? defaultOwner : pending.Value.Consumer, KeyComparer.Instance);
        var allPending = owners.SelectMany(owner => pendingByOwner[owner]).OrderBy(pending => pending.Key).ToList();
        WriteLength(output, (ulong)allPending.Count);
        foreach (var (id, entry) in allPending)
        {
            output.Write(id.ToBytes());
            WriteTime(output, entry.DeliveryTimeMs);
            WriteLength(output, (ulong)entry.DeliveryCount);
        }

        WriteLength(output, (ulong)group.Consumers.Count);
        foreach (var (name, state) in group.Consumers)
        {
            WriteString(output, name.Span);
            WriteTime(output, state.SeenTimeMs);
            if (hasRedis7Fields)
            {
                WriteTime(output, state.ActiveTimeMs == 0 ? -1 : state.ActiveTimeMs);
            }

            var ownPending = pendingByOwner[UnsafeByteOperations.UnsafeWrap(name)].ToList();
            WriteLength(output, (ulong)ownPending.Count);
            ownPending.ForEach(pending => output.Write(pending.Key.ToBytes()));
        }
    }
}
