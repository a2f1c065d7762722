using System.Buffers.Binary;
using KvStore.Rdb;

namespace KvStore.Tests.Rdb;

/// <summary>Tests which keys an import can send as a single <c>RESTORE</c> request, and which not at all.</summary>
public sealed class RdbKeyTests
{
    private const ushort RdbVersion = 9;
    private const string EmptyZipList = "0B0B0000000A0000000000FF";
    private const string EmptyListPack = "07070000000000FF";
    private const string EarliestExpiry = "00409452A3030000";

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

    // Redis 8.8 skips each of these when it loads a file.
    [Theory]
    [InlineData(RdbType.List, "00")]
    [InlineData(RdbType.Set, "00")]
    [InlineData(RdbType.SortedSet, "00")]
    [InlineData(RdbType.SortedSetWithBinaryScores, "00")]
    [InlineData(RdbType.Hash, "00")]
    [InlineData(RdbType.ListZipList, EmptyZipList)]
    [InlineData(RdbType.SortedSetZipList, EmptyZipList)]
    [InlineData(RdbType.HashZipList, EmptyZipList)]
    [InlineData(RdbType.ListQuickList, "00")]
    [InlineData(RdbType.ListQuickList, "01" + EmptyZipList)]
    [InlineData(RdbType.ListQuickList2, "00")]
    [InlineData(RdbType.ListQuickList2, "0102" + EmptyListPack)]
    [InlineData(RdbType.HashListPack, EmptyListPack)]
    [InlineData(RdbType.SortedSetListPack, EmptyListPack)]
    [InlineData(RdbType.SetListPack, EmptyListPack)]
    [InlineData(RdbType.HashWithExpiry, EarliestExpiry + "00")]
    [InlineData(RdbType.HashListPackWithExpiry, EarliestExpiry + EmptyListPack)]
    public void An_empty_collection_is_read_to_its_end_and_marked(byte type, string hex)
    {
        var value = Convert.FromHexString(hex);
        var file = new RdbReader((byte[])[.. EncodeString(1), .. value]);

        Assert.True(RdbKey.Read(type, file, RdbVersion, expiresAtMs: 0).IsEmpty);
        Assert.False(file.HasBufferedData);
        Assert.True(RdbKey.FromPayload("k"u8.ToArray(), RdbPayload.Wrap(type, value, RdbVersion), 0).IsEmpty);
    }

    [Fact]
    public void A_payload_that_is_shorter_than_its_footer_is_a_problem_of_its_key() =>
        Assert.NotNull(RdbKey.FromPayload("k"u8.ToArray(), new byte[3], expiresAtMs: 0).Problem);

    [Fact]
    public void The_stated_length_of_a_string_is_not_allocated_in_a_file_that_ends_before_it()
    {
        var file = new RdbReader(new MemoryStream(EncodeString(64 << 20)[..100]));
        var bytesBefore = GC.GetAllocatedBytesForCurrentThread();

        Assert.Throws<EndOfStreamException>(() => file.ReadString());

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - bytesBefore, 0, 4 << 20);
    }

    [Fact]
    public void A_database_number_beyond_32_bits_is_not_taken_for_another_database()
    {
        byte[] file = [.. "REDIS0004"u8, RdbOpcode.SelectDb, 0x81, 0, 0, 0, 1, 0, 0, 0, 0, RdbOpcode.EndOfFile];

        Assert.Throws<RdbException>(() => new RdbFile(new RdbReader(file)).ReadKeys().ToList());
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
