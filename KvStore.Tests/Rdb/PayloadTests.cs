using KvStore.Resp;
using KvStore.Resp.Rdb;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Rdb;

/// <summary>Values of other servers.</summary>
public sealed class PayloadTests
{
    public static TheoryData<string> Known =>
        [.. SamplePayload.All.Where(payload => payload.Replies.Count > 0).Select(payload => payload.Name)];

    [Theory]
    [MemberData(nameof(Known))]
    public void A_value_of_another_server_is_what_it_was_there(string name)
    {
        var payload = SamplePayload.All.Single(payload => payload.Name == name);
        using var store = new CommandHarness();

        Assert.Equal("+OK", Restore(store, payload.Key, payload.Bytes));

        Holds(store, payload);
        Assert.Equal("+OK", Restore(store, payload.Key, store.Execute("DUMP", payload.Key).Text.ToArray()));
        Holds(store, payload);
    }

    [Theory]
    [InlineData("Redis 8.8: array", "The store has no arrays")]
    [InlineData("Redis 8.8: vector set", "The store has no values of the module vectorset")]
    public void What_the_store_lacks_is_named(string name, string fault)
    {
        using var store = new CommandHarness();

        Assert.Equal(
            $"-ERR {fault}", Restore(store, "a", SamplePayload.All.Single(payload => payload.Name == name).Bytes));
    }

    [Fact]
    public void Whatever_is_changed_in_a_payload_the_reply_costs_little_and_no_other_key_changes()
    {
        const long BytesMax = 200 << 20;
        foreach (var payload in SamplePayload.All)
        {
            using var store = new CommandHarness();
            for (var seed = 0; seed < 300; seed++)
            {
                var random = new Random(seed);
                var value = payload.Bytes[1..^10];
                for (var changes = random.Next(1, 4); changes > 0; changes--)
                {
                    value[random.Next(value.Length)] = random.Next(3) > 0
                        ? (byte)random.Next(256)
                        : (byte)(0xFF << random.Next(9));
                }

                var before = GC.GetAllocatedBytesForCurrentThread();
                var reply = Restore(store, "a", RdbPayload.Wrap(payload.Bytes[0], value, version: 9));

                var spent = GC.GetAllocatedBytesForCurrentThread() - before;
                Assert.True(spent < BytesMax, $"{payload.Name}, seed {seed}: {spent} bytes");
                Assert.True(
                    reply == "+OK" || reply.StartsWith("-ERR ", StringComparison.Ordinal),
                    $"{payload.Name}, seed {seed}: {reply}");
                Assert.True(reply == "+OK" || store.Run("EXISTS", "a") == ":0", $"{payload.Name}, seed {seed}");
                Assert.True(store.Execute("DUMP", "a").Kind != ReplyKind.Error, $"{payload.Name}, seed {seed}");
                store.Run("DEL", "a");
            }
        }
    }

    [Theory]
    [InlineData(0, "C3018080FFFFFFFF")] // A text of 4 GiB, in one byte.
    [InlineData(1, "81FFFFFFFFFFFFFFFF")]
    [InlineData(2, "0200")]
    [InlineData(2, "0201610161")] // The same member twice.
    [InlineData(3, "010161FD")] // No number.
    [InlineData(4, "00")]
    [InlineData(99, "00")]
    public void What_no_server_writes_is_refused(byte type, string value)
    {
        using var store = new CommandHarness();

        Assert.StartsWith(
            "-ERR ", Restore(store, "a", RdbPayload.Wrap(type, Convert.FromHexString(value), version: 9)));
        Assert.Equal(":0", store.Run("EXISTS", "a"));
    }

    [Fact]
    public void A_short_payload_of_long_values_is_refused()
    {
        const int Copies = 3_900; // An x, and 264 more for each: nearly 1 MiB.
        byte[] packed = [0, (byte)'x', .. Enumerable.Repeat((byte[])[0xE0, 0xFF, 0], Copies).SelectMany(copy => copy)];
        byte[] text = [0xC3, 0x80, .. BigEndian(packed.Length), 0x80, .. BigEndian(1 + (Copies * 264)), .. packed];
        using var store = new CommandHarness();

        Assert.Equal("+OK", Restore(store, "a", RdbPayload.Wrap(1, [1, .. text], version: 9)));
        Assert.Equal("-ERR The value is too large",
            Restore(
                store,
                "a",
                RdbPayload.Wrap(1, [50, .. Enumerable.Repeat(text, 50).SelectMany(bytes => bytes)], version: 9)));

        static IEnumerable<byte> BigEndian(int number) => BitConverter.GetBytes(number).Reverse();
    }

    private static void Holds(CommandHarness store, SamplePayload payload) => Assert.All(payload.Replies, pair =>
        Assert.Equal(
            $"{pair.Command} → {pair.Reply}",
            $"{pair.Command} → {store.Run(RedisClient.SplitArguments(pair.Command))}"));

    private static string Restore(CommandHarness store, string key, byte[] payload) => Encoding.UTF8.GetString(
        store.Execute(
            "RESTORE"u8.ToArray(), Encoding.UTF8.GetBytes(key), "0"u8.ToArray(), payload, "REPLACE"u8.ToArray()) switch
        {
            { Kind: ReplyKind.Error } error => [.. "-"u8, .. error.Text.Span],
            var reply => [.. "+"u8, .. reply.Text.Span],
        });
}
