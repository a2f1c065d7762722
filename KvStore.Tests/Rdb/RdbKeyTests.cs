using System.Buffers.Binary;
using KvStore.Resp.Rdb;

namespace KvStore.Tests.Rdb;

/// <summary>Tests which keys an import can send as a single <c>RESTORE</c> request.</summary>
public sealed class RdbKeyTests
{
    private const ushort RdbVersion = 9;

    [Theory]
    [InlineData(100, true)]
    [InlineData(8 << 20, false)]
    public void A_key_has_a_payload_only_if_it_fits_in_one_request(int valueBytes, bool hasPayload)
    {
        var value = EncodeString(valueBytes);
        var payload = RdbPayload.Wrap(RdbType.String, value, RdbVersion);
        byte[] fileEntry = [.. EncodeString(1), .. value];

        var fromDump = RdbKey.FromPayload("k"u8.ToArray(), payload, expiresAtMs: 0);
        var fromFile = RdbKey.Read(RdbType.String, new RdbReader(fileEntry), RdbVersion, expiresAtMs: 0);

        Assert.Equal(hasPayload, fromDump.Payload.HasValue);
        Assert.Equal(hasPayload, fromFile.Payload.HasValue);
    }

    // Encodes a string of zero bytes, with RDB's 32-bit length prefix.
    private static byte[] EncodeString(int length)
    {
        var bytes = new byte[1 + sizeof(int) + length];
        bytes[0] = 0x80;
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(1), length);
        return bytes;
    }
}
