using KvStore.Storage.Types;

namespace KvStore.Tests.Redis;

/// <summary>How many different elements there were, more or less.</summary>
public sealed class HyperLogLogTests
{
    /// <inheritdoc cref="CommandTests.ReplyTables"/>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "estimates", """
            PFCOUNT none → :0
            PFADD a → :1
            PFADD a → :0
            PFCOUNT a → :0
            PFADD a 1 2 3 "" → :1
            PFADD a 3 2 → :0
            PFCOUNT a → :4
            EXPIRE a 100 → :1
            PFADD a 4 → :1
            TTL a → :100
            PFADD b 4 5 → :1
            PFCOUNT a b none → :6
            PFMERGE a b none → +OK
            PFCOUNT a → :6
            TTL a → :100
            PFMERGE c → +OK
            PFCOUNT c → :0
            TYPE c → +string
            SET d text → +OK
            PFADD d 1 → -WRONGTYPE Key is not a valid HyperLogLog string value.
            PFCOUNT a d → -WRONGTYPE Key is not a valid HyperLogLog string value.
            PFMERGE d a → -WRONGTYPE Key is not a valid HyperLogLog string value.
            RPUSH e 1 → :1
            PFADD e 1 → -WRONGTYPE Operation against a key holding the wrong kind of value
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void A_command_has_the_reply_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);

    [Fact]
    public void An_estimate_is_near_at_any_number_of_elements_also_when_stored()
    {
        var all = new HyperLogLog();
        var stored = Array.Empty<byte>();
        var added = 0;
        foreach (var count in (int[])[10, 100, 1_000, 5_000, 20_000, 50_000, 100_000, 1_000_000])
        {
            for (; added < count; added++)
            {
                all.Add(BitConverter.GetBytes(added));
            }

            stored = all.ToBytes();
            all = new HyperLogLog();
            Assert.True(all.TryMerge(stored));
            Assert.InRange(all.Estimate(), count * 0.97, count * 1.03); // Nearly four times the standard error.
            Assert.InRange(stored.Length, 1, 18 + Math.Min(3 * count, 12_288));
        }
    }

    [Fact]
    public void A_part_of_one_is_refused()
    {
        var one = new HyperLogLog();
        one.Add("a"u8);
        var stored = one.ToBytes();

        Assert.All(Enumerable.Range(0, stored.Length).Except([5]), // An empty one of version 1.0 has so many bytes.
            length => Assert.False(new HyperLogLog().TryMerge(stored.AsSpan(0, length))));
    }

    [Fact]
    public void One_of_version_1_0_goes_on_with_what_it_knows()
    {
        // It had the numbers from 0 to 9. Behind each register stands what it holds.
        byte[] stored = Convert.FromHexString("48594C4C0101BB010660010A0D021973021993011CC9032D590337B60138A2023EE502");
        var all = new HyperLogLog();

        Assert.True(all.TryMerge(stored));
        Assert.Equal(10, all.Estimate());
        Assert.False(all.Add("7"u8));
        Assert.True(all.TryMerge(all.ToBytes()));
        Assert.False(all.Add("7"u8));
        Assert.True(all.Add("x"u8));
        Assert.Equal(11, all.Estimate());
    }

    [Fact]
    public void One_that_nodes_of_version_1_0_must_read_is_stored_as_theirs()
    {
        var all = new HyperLogLog(useLegacyFormat: true);
        for (var count = 1; count <= 100_000; count++)
        {
            all.Add(BitConverter.GetBytes(count));
            if (count is 10 or 100_000)
            {
                var stored = all.ToBytes();
                var again = new HyperLogLog();
                Assert.True(LegacyHyperLogLog.Matches(stored));
                Assert.True(again.TryMerge(stored));
                Assert.Equal(all.Estimate(), again.Estimate());
            }
        }
    }
}
