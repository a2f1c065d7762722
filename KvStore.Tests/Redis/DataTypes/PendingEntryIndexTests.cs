using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The indexes of a consumer group's pending entries list, which one from before format 2 lacks.</summary>
public sealed class PendingEntryIndexTests
{
    private const int MaxRowsRead = 40;

    // Two names are prefixes of another, and the empty one is also the owner of released entries.
    private static readonly string[] Consumers = ["", "a", "ab", "b"];
    private static readonly string[] Groups = ["g", "ga"];

    [Theory]
    [InlineData(1, 0)]
    [InlineData(2, 100)]
    [InlineData(3, 300)]
    public void Indexed_groups_answer_like_groups_that_scan_their_list(int seed, int upgradeStep)
    {
        var random = new Random(seed);
        using var scanning = new CommandHarness(seed);
        using var indexed = new CommandHarness(seed);
        for (var step = 0; step < 600; step++)
        {
            if (step <= upgradeStep)
            {
                RemoveIndexes(indexed);
            }

            RemoveIndexes(scanning);
            scanning.NowMs += random.Next(3);
            indexed.NowMs = scanning.NowMs;
            var command = CreateCommand(random, step);
            var label = $"Step {step}: {string.Join(' ', command)}";
            Assert.Equal($"{label} → {scanning.Run(command)}", $"{label} → {indexed.Run(command)}");
        }

        foreach (var group in Groups)
        {
            scanning.Run("XGROUP", "DESTROY", "s", group);
            indexed.Run("XGROUP", "DESTROY", "s", group);
        }

        Assert.Equal(scanning.CountRows(), indexed.CountRows());
    }

    [Theory]
    [InlineData("XPENDING s g")]
    [InlineData("XPENDING s g - + 10 last")]
    [InlineData("XINFO GROUPS s")]
    [InlineData("XINFO CONSUMERS s g")]
    [InlineData("XINFO STREAM s FULL COUNT 1")]
    [InlineData("XREADGROUP GROUP g last STREAMS s 0")]
    [InlineData("XREADGROUP GROUP g last COUNT 2 CLAIM 0 STREAMS s >")]
    [InlineData("XREADGROUP GROUP g last CLAIM 60000 STREAMS s >")]
    [InlineData("XAUTOCLAIM s g last 0 250 COUNT 2")]
    [InlineData("XGROUP DELCONSUMER s g last")]
    public void A_command_does_not_scan_the_pending_entries_of_other_consumers(string command)
    {
        using var store = CreateGroup("first", pendingCount: 500);
        store.Run("XREADGROUP", "GROUP", "g", "first", "CLAIM", "60000", "STREAMS", "s", ">");

        Assert.False(store.Run(RedisClient.SplitArguments(command)).StartsWith('-'));

        Assert.InRange(store.RowsRead, 1, MaxRowsRead);
    }

    [Fact]
    public void A_long_list_without_indexes_is_indexed_in_batches()
    {
        var consumer = new string('c', 1_000);
        using var store = CreateGroup(consumer, pendingCount: 2_500);
        RemoveIndexes(store);

        // One acknowledged entry is behind the backfill, and the others are ahead of it.
        foreach (var (step, id) in ((string[])["2400", "1", "2499"]).Index())
        {
            Assert.Equal(":1", store.Run("XACK", "s", "g", id));
            Assert.InRange(store.Changes.Count, 100, 1_100);
            Assert.EndsWith($"{consumer} $4 {2_499 - step} *2 $4 last $1 1", store.Run("XPENDING", "s", "g"));
        }

        Assert.InRange(store.RowsRead, 1, MaxRowsRead);
        Assert.Equal(":2497", store.Run("XGROUP", "DELCONSUMER", "s", "g", consumer));
    }

    [Fact]
    public void A_restored_group_is_indexed()
    {
        using var store = CreateGroup("first", pendingCount: 500);
        var payload = store.Execute("DUMP", "s").Text.ToArray();

        store.Execute("RESTORE"u8.ToArray(), "copy"u8.ToArray(), "0"u8.ToArray(), payload);

        Assert.Equal(store.Run("XPENDING", "s", "g"), store.Run("XPENDING", "copy", "g"));
        Assert.InRange(store.RowsRead, 1, MaxRowsRead);
    }

    // The stream "s" has a group "g". After the given consumer's entries comes one that is pending for "last".
    private static CommandHarness CreateGroup(string consumer, int pendingCount)
    {
        var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.ExecuteTransaction(
            Enumerable.Range(1, pendingCount + 1).Select(id => (string[])["XADD", "s", $"{id}", "a", "1"]));
        store.Run("XGROUP", "CREATE", "s", "g", "0");
        store.Run("XREADGROUP", "GROUP", "g", consumer, "COUNT", $"{pendingCount}", "STREAMS", "s", ">");
        store.Run("XREADGROUP", "GROUP", "g", "last", "STREAMS", "s", ">");
        return store;
    }

    // Leaves the groups of the stream "s" as format 1 stored them.
    private static void RemoveIndexes(CommandHarness store) => store.Write(txn =>
    {
        if (RedisStream.Find(txn, "s"u8.ToArray()) is not { } stream)
        {
            return;
        }

        stream.RemoveRows([StreamRow.PendingByConsumerTag]);
        stream.RemoveRows([StreamRow.PendingByTimeTag]);
        foreach (var group in ConsumerGroup.GetAll(stream).ToList())
        {
            group.State.BackfillId = ByteString.Empty;
            group.State.HasTimeIndex = false;
            group.Save();
        }
    });

    private static string[] CreateCommand(Random random, int step)
    {
        var group = Groups[random.Next(Groups.Length)];
        var consumer = Consumers[random.Next(Consumers.Length)];
        var id = $"{Math.Max(1, step - random.Next(60))}";
        var idle = $"{random.Next(40)}";
        return random.Next(24) switch
        {
            < 8 => ["XADD", "s", $"{step + 1}", "a", "1"],
            8 => ["XGROUP", "CREATE", "s", group, "0"],
            9 or 10 => ["XREADGROUP", "GROUP", group, consumer, "COUNT", "9", "STREAMS", "s", ">"],
            11 => ["XREADGROUP", "GROUP", group, consumer, "COUNT", "3", "STREAMS", "s", id],
            12 => ["XREADGROUP", "GROUP", group, consumer, "COUNT", "3", "CLAIM", idle, "STREAMS", "s", ">"],
            13 => ["XACK", "s", group, id],
            14 => ["XNACK", "s", group, "FAIL", "IDS", "1", id, "FORCE"],
            15 => ["XCLAIM", "s", group, consumer, "0", id, "FORCE", "IDLE", idle],
            16 => ["XAUTOCLAIM", "s", group, consumer, idle, id, "COUNT", "3"],
            17 => ["XACKDEL", "s", group, random.Next(2) == 0 ? "DELREF" : "KEEPREF", "IDS", "1", id],
            18 => ["XGROUP", "SETID", "s", group, id],
            19 when step % 4 == 0 => ["XGROUP", "DELCONSUMER", "s", group, consumer],
            20 => ["XPENDING", "s", group, id, "+", "10", consumer],
            21 => ["XINFO", "STREAM", "s", "FULL"],
            _ => ["XPENDING", "s", group],
        };
    }
}
