using System.IO.Hashing;
using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Resp.Rdb;

/// <summary>
/// A value as <c>DUMP</c> gives it and <c>RESTORE</c> takes it: the number of its form, the value, the version of
/// Redis's formats, and a checksum. It is written as the oldest Redis did that has such values, since none reads what
/// is newer than itself.
/// </summary>
internal static class RdbPayload
{
    private const ushort Version = 6; // Redis 2.8.
    private const ushort StreamVersion = 9; // Redis 5.
    private const ushort FieldEndVersion = 12; // Redis 7.4. Valkey has a form of its own.
    private const byte LibraryCode = 245;
    private const ushort LibraryVersion = 10; // Redis 7.
    private const int EntriesInPack = 100;
    private const int TailBytes = sizeof(ushort) + sizeof(ulong);

    /// <summary>The CRC-64 of Jones.</summary>
    public static Crc64ParameterSet Checksum { get; } =
        Crc64ParameterSet.Create(0xAD93D23594C935A9, 0, 0, reflectValues: true);

    /// <summary>Whether it is whole, whatever is in it.</summary>
    public static bool HasValidChecksum(ReadOnlySpan<byte> payload) =>
        payload.Length >= TailBytes && Crc64.HashToUInt64(Checksum, payload[..^sizeof(ulong)])
            == BinaryPrimitives.ReadUInt64LittleEndian(payload[^sizeof(ulong)..]);

    /// <summary>Makes one of the libraries of functions, as <c>FUNCTION DUMP</c> does.</summary>
    public static byte[] WriteLibraries(IEnumerable<ReadOnlyMemory<byte>> sources)
    {
        var output = new ArrayBufferWriter<byte>();
        foreach (var source in sources)
        {
            output.Write([LibraryCode]);
            WriteString(output, source.Span);
        }

        return Seal(output.WrittenSpan, LibraryVersion);
    }

    /// <exception cref="RdbException">It holds something else.</exception>
    public static List<ReadOnlyMemory<byte>> ReadLibraries(ReadOnlyMemory<byte> payload, long maxBytes)
    {
        var input = new RdbReader(payload[..^TailBytes], maxBytes);
        var sources = new List<ReadOnlyMemory<byte>>();
        while (input.Position < payload.Length - TailBytes)
        {
            RdbException.ThrowIf(input.ReadByte() != LibraryCode);
            sources.Add(input.ReadString());
        }

        return sources;
    }

    /// <param name="maxBytes">How much the value may come to.</param>
    /// <inheritdoc cref="RdbValue.Read"/>
    public static RdbValue Read(ReadOnlyMemory<byte> payload, long maxBytes) =>
        payload.Length == TailBytes ? throw new RdbException()
            : RdbValue.Read(payload.Span[0], new RdbReader(payload[1..^TailBytes], maxBytes));

    /// <summary>Makes one of what stands in an RDB file.</summary>
    public static byte[] Wrap(byte type, ReadOnlySpan<byte> value, ushort version) => Seal([type, .. value], version);

    private static byte[] Seal(ReadOnlySpan<byte> content, ushort version)
    {
        var payload = new byte[content.Length + TailBytes];
        content.CopyTo(payload);
        BinaryPrimitives.WriteUInt16LittleEndian(payload.AsSpan(content.Length), version);
        var sumAt = payload.Length - sizeof(ulong);
        BinaryPrimitives.WriteUInt64LittleEndian(
            payload.AsSpan(sumAt), Crc64.HashToUInt64(Checksum, payload.AsSpan(0, sumAt)));
        return payload;
    }

    public static byte[] Write(RdbValue value)
    {
        var output = new ArrayBufferWriter<byte>();
        if (value.Stream is { } stream)
        {
            WriteStream(output, stream);
            return Wrap(15, output.WrittenSpan, StreamVersion);
        }

        if (value.Elements.Exists(field => field.ExpiresAtMs > 0))
        {
            WriteFieldsThatEnd(output, value.Elements);
            return Wrap(24, output.WrittenSpan, FieldEndVersion);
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

        return Wrap(value.Type switch
        {
            DataType.List => 1,
            DataType.Set => 2,
            DataType.SortedSet => 3,
            DataType.Hash => 4,
            _ => 0,
        }, output.WrittenSpan, Version);
    }

    private static void WriteLength(ArrayBufferWriter<byte> output, ulong length)
    {
        if (length < 64)
        {
            output.Write([(byte)length]);
            return;
        }

        Span<byte> bytes = [length <= uint.MaxValue ? (byte)0x80 : (byte)0x81, 0, 0, 0, 0, 0, 0, 0, 0];
        BinaryPrimitives.WriteUInt64BigEndian(bytes[1..], length <= uint.MaxValue ? length << 32 : length);
        output.Write(length <= uint.MaxValue ? bytes[..5] : bytes);
    }

    private static void WriteString(ArrayBufferWriter<byte> output, ReadOnlySpan<byte> text)
    {
        WriteLength(output, (ulong)text.Length);
        output.Write(text);
    }

    private static void WriteScore(ArrayBufferWriter<byte> output, double score)
    {
        if (double.IsInfinity(score))
        {
            output.Write([score > 0 ? (byte)254 : (byte)255]);
        }
        else
        {
            WriteString(output, Encoding.ASCII.GetBytes(Score.Format(score))); // Shorter than 64 bytes.
        }
    }

    private static void WriteNumber(ArrayBufferWriter<byte> output, long number)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        output.Write(bytes);
    }

    private static void WriteId(ArrayBufferWriter<byte> output, StreamId id)
    {
        WriteLength(output, id.Ms);
        WriteLength(output, id.Sequence);
    }

    // The earliest end stands first, and before each field how much later it ends, and 1.
    private static void WriteFieldsThatEnd(ArrayBufferWriter<byte> output, List<RdbElement> fields)
    {
        var firstMs = fields.Where(field => field.ExpiresAtMs > 0).Min(field => field.ExpiresAtMs);
        WriteNumber(output, firstMs);
        WriteLength(output, (ulong)fields.Count);
        foreach (var field in fields)
        {
            WriteLength(output, field.ExpiresAtMs == 0 ? 0 : (ulong)(field.ExpiresAtMs - firstMs + 1));
            WriteString(output, field.Name.Span);
            WriteString(output, field.Value.Span);
        }
    }

    private static void WriteStream(ArrayBufferWriter<byte> output, RdbStream stream)
    {
        WriteLength(output, (ulong)((stream.Entries.Count + EntriesInPack - 1) / EntriesInPack));
        foreach (var entries in stream.Entries.Chunk(EntriesInPack))
        {
            var first = entries[0].Id;
            var pack = new ListPackWriter();
            // None of them is deleted, no field is that of all, and here ends the first element.
            pack.Add(entries.Length);
            pack.Add(0);
            pack.Add(0);
            pack.Add(0);
            foreach (var (id, entry) in entries)
            {
                pack.Add(0);
                pack.Add((long)(id.Ms - first.Ms));
                pack.Add((long)(id.Sequence - first.Sequence));
                pack.Add(entry.FieldsAndValues.Count / 2);
                foreach (var part in entry.FieldsAndValues)
                {
                    pack.Add(part.Span);
                }

                pack.Add(entry.FieldsAndValues.Count + 4);
            }

            WriteString(output, first.ToBytes());
            WriteString(output, pack.ToBytes());
        }

        WriteLength(output, (ulong)stream.Entries.Count);
        WriteId(output, stream.LastId);
        WriteLength(output, (ulong)stream.Groups.Count);
        foreach (var group in stream.Groups)
        {
            WriteGroup(output, group);
        }
    }

    private static void WriteGroup(ArrayBufferWriter<byte> output, RdbConsumerGroup group)
    {
        WriteString(output, group.Name.Span);
        WriteId(output, StreamId.Read(group.State.LastDeliveredId.Span));

        // What a consumer has given back belongs to nobody, which this form cannot say: so the first one has it.
        var owners = group.Consumers.ConvertAll(consumer => UnsafeByteOperations.UnsafeWrap(consumer.Name));
        var first = owners.FirstOrDefault(ByteString.Empty);
        var owned = group.PendingEntries.ToLookup(
            given => given.Value.Consumer.IsEmpty ? first : given.Value.Consumer, KeyComparer.Instance);
        var given = owners.SelectMany(owner => owned[owner]).OrderBy(given => given.Key).ToList();
        WriteLength(output, (ulong)given.Count);
        foreach (var (id, entry) in given)
        {
            output.Write(id.ToBytes());
            WriteNumber(output, entry.DeliveryTimeMs);
            WriteLength(output, (ulong)entry.DeliveryCount);
        }

        WriteLength(output, (ulong)group.Consumers.Count);
        foreach (var (name, state) in group.Consumers)
        {
            WriteString(output, name.Span);
            WriteNumber(output, state.SeenTimeMs);
            var own = owned[UnsafeByteOperations.UnsafeWrap(name)].ToList();
            WriteLength(output, (ulong)own.Count);
            own.ForEach(entry => output.Write(entry.Key.ToBytes()));
        }
    }
}
