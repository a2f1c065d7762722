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
    private const int FooterBytes = sizeof(ushort) + sizeof(ulong);

    /// <summary>The parameters of CRC-64/Jones, the variant that Redis uses.</summary>
    public static Crc64ParameterSet Checksum { get; } =
        Crc64ParameterSet.Create(0xAD93D23594C935A9, 0, 0, reflectValues: true);

    /// <summary>Returns whether a payload has a footer with the correct checksum. The value is not examined.</summary>
    /// <remarks>As in Redis, 0 stands for no checksum. Redis sends such payloads to its replicas.</remarks>
    public static bool HasValidChecksum(ReadOnlySpan<byte> payload)
    {
        if (payload.Length < FooterBytes)
        {
            return false;
        }

        var expected = BinaryPrimitives.ReadUInt64LittleEndian(payload[^sizeof(ulong)..]);
        return expected == 0 || Crc64.HashToUInt64(Checksum, payload[..^sizeof(ulong)]) == expected;
    }

    /// <summary>Parses the value in a payload. The checksum is not verified.</summary>
    /// <param name="maxBytes">The limit on the memory that the value may expand to.</param>
    /// <param name="txn">The transaction that is charged for the work, if any.</param>
    /// <exception cref="RdbException">The value is malformed, too large or of an unsupported type.</exception>
    public static RdbValue Read(ReadOnlyMemory<byte> payload, long maxBytes, Transaction? txn = null)
    {
        RdbException.ThrowIf(payload.Length <= FooterBytes);
        var input = new RdbReader(payload[..^FooterBytes], maxBytes) { Transaction = txn };
        var type = input.ReadByte();
        if (type == RdbOpcode.KeyMetadata)
        {
            if (RdbModule.SkipKeyMetadata(input).Find(metadata => !metadata.IsOptional).Name is { } name)
            {
                throw new UnsupportedRdbTypeException($"key with the module metadata {name}");
            }

            type = input.ReadByte();
        }

        return RdbValue.Read(type, input);
    }

    /// <summary>Returns the RDB version in a payload's footer.</summary>
    internal static ushort GetVersion(ReadOnlySpan<byte> payload) =>
        BinaryPrimitives.ReadUInt16LittleEndian(payload[^FooterBytes..]);

    /// <summary>Serializes a value as a payload.</summary>
    public static byte[] Write(RdbValue value)
    {
        var source = ValueSource.Of(value);
        var format = RdbFormat.GetOldest(source.Features);
        var output = new RdbWriter(format);
        var type = output.GetEncoding(source);
        output.TryWriteValue(type, source); // The count is that of the list.
        var version = type switch
        {
            _ when source.Features != RdbFeatures.None => format.Version,
            RdbType.Stream2 => format.Version,
            RdbType.Stream or RdbType.Module => StreamVersion,
            _ => BaseVersion,
        };
        return Wrap(type, output.Buffered, version);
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
        var output = new RdbWriter(RdbFormat.Latest);
        output.WriteLibraries(sources);
        return Join([], output.Buffered, FunctionVersion);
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
}
