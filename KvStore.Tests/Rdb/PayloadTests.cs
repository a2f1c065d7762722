using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Rdb;

/// <summary>Tests <c>RESTORE</c> with payloads from Redis and Valkey, and with malformed ones.</summary>
public sealed class PayloadTests
{
    private const string Consumer = "0163" + "0000000000000000" + "00"; // A name, a time and no pending entries.

    public static TheoryData<string> SupportedPayloads =>
        [.. SamplePayload.All.Where(payload => payload.Replies.Count > 0).Select(payload => payload.Name)];

    [Theory]
    [MemberData(nameof(SupportedPayloads))]
    public void A_payload_from_another_server_restores_the_same_value_and_round_trips(string name)
    {
        var payload = SamplePayload.All.Single(payload => payload.Name == name);
        using var harness = new CommandHarness();

        Assert.Equal("+OK", Restore(harness, payload.Key, payload.Bytes));

        AssertReplies(harness, payload);
        Assert.Equal("+OK", Restore(harness, payload.Key, harness.Execute("DUMP", payload.Key).Text.ToArray()));
        AssertReplies(harness, payload);
    }

    [Theory]
    [InlineData("PING", 10)]
    [InlineData("XDEL s 1", 10)]
    [InlineData("XNACK s g FAIL IDS 1 2", 14)]
    public void A_restored_stream_has_the_same_counters_and_pending_entries(string write, int version)
    {
        using var harness = new CommandHarness();
        string[] writes =
        [
            "XADD s 1 f v", "XADD s 2 f v", "XADD s 3 f v", "XADD s 4 f v", "XGROUP CREATE s g 0",
            "XREADGROUP GROUP g c COUNT 2 STREAMS s >", write,
        ];
        Array.ForEach(writes, command => harness.Run(command.Split(' ')));
        var payload = harness.Execute("DUMP", "s").Text.ToArray();

        Assert.Equal("+OK", Restore(harness, "copy", payload));

        Assert.Equal(version, payload[^10]);
        Assert.EndsWith("entries-read :2 $3 lag :2", harness.Run("XINFO", "GROUPS", "copy"), StringComparison.Ordinal);
        Assert.Equal(harness.Run("XINFO", "STREAM", "s"), harness.Run("XINFO", "STREAM", "copy"));
        Assert.Equal(harness.Run("XPENDING", "s", "g"), harness.Run("XPENDING", "copy", "g"));
    }

    // The payload's version has no time of the last activity, so the time at which it was seen stands in.
    [Fact]
    public void A_consumer_that_was_last_seen_before_1970_was_never_active_and_survives_a_second_round_trip()
    {
        using var harness = new CommandHarness();
        harness.Run("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM");
        harness.Run("XGROUP", "CREATECONSUMER", "s", "g", "c");
        var dump = harness.Execute("DUMP", "s").Text.ToArray();
        var body = dump.AsSpan(1..^10);
        BitConverter.TryWriteBytes(body[body.IndexOf(BitConverter.GetBytes(harness.NowMs))..], -5L);

        Assert.Equal("+OK", Restore(harness, "a", RdbPayload.Wrap(dump[0], body, version: 10)));
        Assert.Equal("+OK", Restore(harness, "b", harness.Execute("DUMP", "a").Text.ToArray()));

        Assert.EndsWith("inactive :-1", harness.Run("XINFO", "CONSUMERS", "a", "g"), StringComparison.Ordinal);
        Assert.Equal(harness.Execute("DUMP", "a").Text.ToArray(), harness.Execute("DUMP", "b").Text.ToArray());
    }

    [Theory]
    [InlineData("Redis 8.8: array", "Unsupported data type: array")]
    [InlineData("Redis 8.8: vector set", "Unsupported data type: module type vectorset")]
    [InlineData(
        "Redis 8.10: string with required metadata", "Unsupported data type: key with the module metadata KMT2")]
    public void The_error_for_an_unsupported_type_names_the_type(string name, string error)
    {
        var payload = SamplePayload.All.Single(payload => payload.Name == name);
        using var harness = new CommandHarness();

        Assert.Equal($"-ERR {error}", Restore(harness, "a", payload.Bytes));
    }

    [Fact]
    public void The_stated_length_of_a_compressed_string_is_not_allocated_unless_the_input_can_produce_it()
    {
        var payload = RdbPayload.Wrap(RdbType.String, Convert.FromHexString("C30280040000000078"), version: 9);
        var bytesBefore = GC.GetAllocatedBytesForCurrentThread();

        Assert.Throws<RdbException>(() => RdbPayload.Read(payload, long.MaxValue));

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - bytesBefore, 0, 4 << 20);
    }

    // The shorter forms are what Redis 8.8 and Valkey 9.1 write.
    [Theory]
    [InlineData(16_378, "7FFF")]
    [InlineData(16_378, "00FFFF")]
    [InlineData(2_097_146, "7FFFFF")]
    [InlineData(2_097_146, "00FFFFFF")]
    public void Both_forms_of_a_listpack_backlen_are_read(int length, string backlen)
    {
        byte[] element = [0xF0, .. BitConverter.GetBytes(length), .. new byte[length]];
        byte[] pack = [.. new byte[6], .. element, .. Convert.FromHexString(backlen), 7, 1, 0xFF];
        byte[] value = [0x80, .. BitConverter.GetBytes(pack.Length).Reverse(), .. pack];

        var set = RdbPayload.Read(RdbPayload.Wrap(RdbType.SetListPack, value, version: 11), long.MaxValue);

        Assert.Equal([length, 1], set.Elements.Select(member => member.Name.Length));
    }

    [Theory]
    [InlineData(16_377, "787FFE", 10)]
    [InlineData(16_378, "787FFF", 14)]
    public void A_stream_whose_backlen_older_servers_would_misread_has_a_version_that_they_refuse(
        int length, string lastByteAndBacklen, int version)
    {
        using var harness = new CommandHarness();
        harness.Run("XADD", "s", "1-1", "f", new string('x', length));

        var payload = harness.Execute("DUMP", "s").Text.ToArray();

        Assert.Contains(lastByteAndBacklen, Convert.ToHexString(payload), StringComparison.Ordinal);
        Assert.Equal(version, payload[^10]);
        Assert.Equal("+OK", Restore(harness, "copy", payload));
    }

    // Valkey allows a field to expire at any time that fits into 64 bits.
    [Fact]
    public void The_latest_possible_expiry_of_a_field_is_rounded_up_without_overflow()
    {
        byte[] value = [1, 1, (byte)'f', 1, (byte)'v', .. BitConverter.GetBytes(long.MaxValue)];
        using var harness = new CommandHarness();

        Restore(harness, "a", RdbPayload.Wrap(RdbType.ValkeyHashWithExpiry, value, version: 80));

        Assert.Equal("*1 :9223372036854776", harness.Run("HEXPIRETIME", "a", "FIELDS", "1", "f"));
    }

    [Theory]
    [InlineData(RdbType.String, "C3018080FFFFFFFF")] // One compressed byte that claims to expand to gigabytes.
    [InlineData(RdbType.List, "81FFFFFFFFFFFFFFFF")] // A huge element count without elements.
    [InlineData(RdbType.Set, "0200")] // Fewer members than announced.
    [InlineData(RdbType.Set, "0201610161")] // A duplicate member.
    [InlineData(RdbType.SortedSet, "010161FD")] // A NaN score.
    [InlineData(RdbType.Hash, "00")] // An empty collection.
    [InlineData(RdbType.Stream, "0000000002" + "016700000000" + "016700000000")] // A duplicate group.
    [InlineData(RdbType.Stream, "0000000001" + "016700000002" + Consumer + Consumer)] // A duplicate consumer.
    [InlineData(99, "00")] // An unknown type.
    public void A_malformed_payload_is_rejected(byte type, string value)
    {
        using var harness = new CommandHarness();

        Assert.StartsWith(
            "-ERR ", Restore(harness, "a", RdbPayload.Wrap(type, Convert.FromHexString(value), version: 9)));
        Assert.Equal(":0", harness.Run("EXISTS", "a"));
    }

    [Fact]
    public void Empty_consumer_groups_and_libraries_count_toward_the_memory_limit()
    {
        const int MaxBytes = 10_000;
        var groups = Enumerable.Range(0, 1_000).SelectMany(i => new byte[] { 2, (byte)(i >> 8), (byte)i, 0, 0, 0, 0 });
        byte[] emptyStreamWith1000Groups = [0, 0, 0, 0, 0x43, 0xE8, .. groups];
        var stream = RdbPayload.Wrap(RdbType.Stream, emptyStreamWith1000Groups, version: 9);
        var libraries = RdbPayload.WriteLibraries(new ReadOnlyMemory<byte>[1_000]);

        Assert.Equal(1_000, RdbPayload.Read(stream, long.MaxValue).Stream!.Groups.Count);
        Assert.Throws<RdbException>(() => RdbPayload.Read(stream, MaxBytes));
        Assert.Throws<RdbException>(() => RdbPayload.ReadLibraries(libraries, MaxBytes));
    }

    [Fact]
    public void The_name_of_a_consumer_counts_toward_the_memory_limit_for_each_of_its_pending_entries()
    {
        var name = new string('c', 1_000);
        using var harness = new CommandHarness();
        harness.Run("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM");
        Assert.All(Enumerable.Range(0, 50), _ => harness.Run("XADD", "s", "*", "f", "v"));
        harness.Run("XREADGROUP", "GROUP", "g", name, "STREAMS", "s", ">");
        var payload = harness.Execute("DUMP", "s").Text;

        Assert.Throws<RdbException>(() => RdbPayload.Read(payload, maxBytes: 50 * name.Length));
    }

    [Fact]
    public void A_compression_bomb_is_rejected()
    {
        // One literal byte followed by back references of 264 bytes each expands to almost 1 MiB.
        const int BackReferences = 3_900;
        byte[] lzf = [0, (byte)'x', .. Repeat([0xE0, 0xFF, 0], BackReferences)];
        byte[] element = [0xC3, 0x80, .. BigEndian(lzf.Length), 0x80, .. BigEndian(1 + (BackReferences * 264)), .. lzf];
        var oneElement = RdbPayload.Wrap(RdbType.List, [1, .. element], version: 9);
        var bomb = RdbPayload.Wrap(RdbType.List, [0x80, .. BigEndian(500), .. Repeat(element, 500)], version: 9);
        using var harness = new CommandHarness();

        Assert.Equal("+OK", Restore(harness, "a", oneElement));
        Assert.StartsWith("-ERR The value is too large", Restore(harness, "a", bomb), StringComparison.Ordinal);

        static IEnumerable<byte> Repeat(byte[] bytes, int count) => Enumerable.Repeat(bytes, count).SelectMany(b => b);

        static IEnumerable<byte> BigEndian(int number) => BitConverter.GetBytes(number).Reverse();
    }

    private static void AssertReplies(CommandHarness harness, SamplePayload payload)
    {
        foreach (var (command, expected) in payload.Replies)
        {
            var actual = harness.Run(RedisClient.SplitArguments(command));
            Assert.Equal($"{command} → {expected}", $"{command} → {actual}");
        }
    }

    private static string Restore(CommandHarness harness, string key, byte[] payload)
    {
        var reply = harness.Execute(
            "RESTORE"u8.ToArray(), Encoding.UTF8.GetBytes(key), "0"u8.ToArray(), payload, "REPLACE"u8.ToArray());
        return (reply.Kind == ReplyKind.Error ? "-" : "+") + reply.ToText();
    }
}
