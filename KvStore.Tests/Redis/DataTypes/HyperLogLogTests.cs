using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The HyperLogLog commands, the accuracy of their estimates, and the stored formats.</summary>
public sealed class HyperLogLogTests
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "HyperLogLog", """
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
            PFADD d → -WRONGTYPE Key is not a valid HyperLogLog string value.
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
    public void Replies_match_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);

    [Fact]
    public void The_estimate_is_accurate_at_every_cardinality_and_survives_serialization()
    {
        var sketch = new HyperLogLog();
        var added = 0;
        foreach (var cardinality in (int[])[10, 100, 1_000, 5_000, 20_000, 50_000, 100_000, 1_000_000])
        {
            for (; added < cardinality; added++)
            {
                sketch.Add(BitConverter.GetBytes(added));
            }

            var stored = sketch.ToBytes();
            sketch = new HyperLogLog();
            Assert.True(sketch.TryMerge(stored));

            // 3% is nearly four times the standard error.
            Assert.InRange(sketch.Estimate(), cardinality * 0.97, cardinality * 1.03);
            Assert.InRange(stored.Length, 1, cardinality <= 100 ? 18 + (3 * cardinality) : 12_304);
        }
    }

    [Fact]
    public void A_stored_value_keeps_the_bytes_and_the_estimate_of_one_in_memory()
    {
        using var store = new CommandHarness(seed: 2);
        var sketch = new HyperLogLog();
        for (var i = 0; i < 800; i++)
        {
            // Late in the run, many elements per call make sure that registers are raised a second time.
            string[] elements = [.. Enumerable.Range(0, i < 750 ? 1 : 500).Select(j => $"{i}:{j}")];
            var isChanged = elements
                .Select(element => sketch.Add(Encoding.UTF8.GetBytes(element)))
                .ToList()
                .Contains(true);

            Assert.Equal(isChanged ? 1 : 0, store.Execute(["PFADD", "k", .. elements]).Number);
            if (i % 50 == 49)
            {
                Assert.Equal(sketch.Estimate(), store.Execute("PFCOUNT", "k").Number);
                Assert.Equal(sketch.ToBytes(), store.Execute("GET", "k").Text.ToArray());
            }
        }
    }

    [Fact]
    public void Adding_an_element_logs_little_and_counting_a_dense_value_reads_one_row()
    {
        using var store = new CommandHarness();
        var largeEntries = 0;
        for (var i = 0; i < 800; i++)
        {
            store.Run("PFADD", "k", $"{i}");
            largeEntries += store.EntryBytes > 1_100 ? 1 : 0;
        }

        Assert.Equal(1, largeEntries); // The switch to the dense encoding.
        store.Run("PFCOUNT", "k");
        Assert.Equal(1, store.RowsRead);
    }

    [Fact]
    public void The_estimate_follows_changes_that_string_commands_make()
    {
        using var store = new CommandHarness();
        store.Execute(["PFADD", "k", .. Enumerable.Range(0, 5_000).Select(i => $"{i}")]);

        store.Run("SETRANGE", "k", "16", new string('\0', 12_288));
        Assert.Equal(":0", store.Run("PFCOUNT", "k"));

        store.Run("APPEND", "k", "x");
        Assert.StartsWith("-WRONGTYPE", store.Run("PFADD", "k", "1"));
    }

    [Fact]
    public void A_truncated_value_is_rejected()
    {
        var sketch = new HyperLogLog();
        sketch.Add("a"u8);
        var stored = sketch.ToBytes();

        Assert.All(
            Enumerable.Range(0, stored.Length),
            length => Assert.False(new HyperLogLog().TryMerge(stored.AsSpan(0, length))));
    }

    [Fact]
    public void A_sparse_value_that_continues_after_its_last_register_is_rejected()
    {
        const byte OneRegisterOfRankOne = 0x80;

        Assert.False(new HyperLogLog().TryMerge([.. new HyperLogLog().ToBytes(), OneRegisterOfRankOne]));
    }

    [Fact]
    public void A_value_that_a_development_build_has_marked_as_having_another_hash_is_rejected()
    {
        var stored = new HyperLogLog().ToBytes();
        stored[5] = 1;

        Assert.False(new HyperLogLog().TryMerge(stored));
    }

    [Fact]
    public void Adding_elements_one_at_a_time_gives_the_same_bytes_as_adding_them_at_once()
    {
        using var store = new CommandHarness();
        var sketch = new HyperLogLog();
        var random = new Random(1);
        for (var i = 0; i < 1_000; i++)
        {
            var element = $"{random.Next(700)}";

            var reply = store.Run("PFADD", "key", element);

            Assert.Equal(sketch.Add(Encoding.UTF8.GetBytes(element)) ? ":1" : ":0", reply);
            Assert.Equal(sketch.ToBytes(), store.Execute("GET", "key").Text.ToArray());
        }
    }
}
