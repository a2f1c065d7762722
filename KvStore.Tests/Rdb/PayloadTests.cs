using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Rdb;

/// <summary>Tests <c>RESTORE</c> with payloads from Redis and Valkey, and with malformed ones.</summary>
public sealed class PayloadTests
{
    private const string Consumer = "0163" + "0000000000000000" + "00"; // A name, a time and no pending entries.

    // Reads and writes that depend on the counts, the order and the indexes of a value of each type.
    private static readonly Dictionary<string, string> CommandsByType = new()
    {
        ["+none"] = "GET a",
        ["+string"] = "GET a; APPEND a x",
        ["+list"] = "LRANGE a 0 -1; LINDEX a -1; RPOP a; LPOP a 2",
        ["+set"] = "SMEMBERS a; SRANDMEMBER a -3; SPOP a; SPOP a 2",
        ["+hash"] = "HGETALL a; HRANDFIELD a -3; HTTL a FIELDS 1 a; HPERSIST a FIELDS 1 a; HDEL a a f",
        ["+zset"] = "ZRANGE a 0 -1 WITHSCORES; ZRANDMEMBER a -3; ZPOPMIN a; ZPOPMAX a 2",
        ["+stream"] = "XRANGE a - +; XINFO STREAM a FULL; XINFO GROUPS a; XTRIM a MAXLEN 1 DELREF; XREVRANGE a + -",
    };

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
    [InlineData("Redis 8.8: array", "Unsupported data type: array")]
    [InlineData("Redis 8.8: vector set", "Unsupported data type: module type vectorset")]
    public void The_error_for_an_unsupported_type_names_the_type(string name, string error)
    {
        var payload = SamplePayload.All.Single(payload => payload.Name == name);
        using var harness = new CommandHarness();

        Assert.Equal($"-ERR {error}", Restore(harness, "a", payload.Bytes));
    }

    [Fact]
    public void A_mutated_payload_is_rejected_or_restored_as_a_usable_value_with_bounded_memory()
    {
        const long MaxAllocatedBytes = 200 << 20;
        foreach (var payload in SamplePayload.All)
        {
            using var harness = new CommandHarness();
            for (var seed = 0; seed < 300; seed++)
            {
                var random = new Random(seed);
                var value = payload.Bytes[1..^10]; // Without the type byte and the footer.
                for (var changes = random.Next(1, 4); changes > 0; changes--)
                {
                    value[random.Next(value.Length)] = random.Next(3) > 0
                        ? (byte)random.Next(256)
                        : (byte)(0xFF << random.Next(9));
                }

                var before = GC.GetAllocatedBytesForCurrentThread();
                var reply = Restore(harness, "a", RdbPayload.Wrap(payload.Bytes[0], value, version: 9));

                var allocated = GC.GetAllocatedBytesForCurrentThread() - before;
                Assert.True(allocated < MaxAllocatedBytes, $"{payload.Name}, seed {seed}: {allocated} bytes");
                Assert.True(
                    reply == "+OK" || reply.StartsWith("-ERR ", StringComparison.Ordinal),
                    $"{payload.Name}, seed {seed}: {reply}");
                Assert.True(reply == "+OK" || harness.Run("EXISTS", "a") == ":0", $"{payload.Name}, seed {seed}");
                UseAndDelete(harness, $"{payload.Name}, seed {seed}");
            }
        }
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

    private static void UseAndDelete(CommandHarness harness, string label)
    {
        foreach (var command in $"DUMP a; {CommandsByType[harness.Run("TYPE", "a")]}; DEL a".Split("; "))
        {
            var reply = harness.Run(command.Split(' '));
            Assert.False(reply.StartsWith('-'), $"{label}: {command} → {reply}");
        }

        Assert.True(harness.CountRows() == 0, $"{label}: rows remain after DEL");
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
