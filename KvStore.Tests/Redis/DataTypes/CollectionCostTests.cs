using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Commands on collections read only what they need, also when the collection is not in the cache.</summary>
public sealed class CollectionCostTests
{
    private const int Size = 5_000;

    private static readonly string[] SmallReads =
    [
        "ZRANGE z -3 -1", "ZREVRANGE z -3 -1", "ZREVRANK z 4990", "ZRANGEBYSCORE z -inf +inf LIMIT 0 3",
        "LRANGE l 2500 2502", "LRANGE sparse -3 -1", "LINDEX sparse -2", "SRANDMEMBER s",
    ];

    [Fact]
    public void A_small_read_of_an_uncached_collection_loads_a_small_part_of_it()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        var numbers = Enumerable.Range(0, Size).Select(i => $"{i}").ToArray();
        store.Run(["ZADD", "z", .. numbers.SelectMany(number => new[] { number, number })]);
        store.Run(["SADD", "s", .. numbers]);
        store.Run(["RPUSH", "l", .. numbers]);
        store.Run(["RPUSH", "sparse", .. numbers]);
        store.Run("LREM", "sparse", "1", "7");

        Assert.All(SmallReads, command =>
        {
            store.Reopen();
            Assert.NotEqual(ReplyKind.Error, store.Execute(command.Split(' ')).Kind);
            Assert.InRange(store.RowsLoaded, 1, Size / 5);
        });
    }

    [Fact]
    public void The_node_that_created_a_collection_finds_ranks_without_loading_it()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Run(["ZADD", "z", .. Enumerable.Range(0, Size).SelectMany(i => new[] { $"{i}", $"{i}" })]);
        store.CountRows(); // Applies the log.

        Assert.Equal($":{Size / 2}", store.Run("ZRANK", "z", $"{Size / 2}"));
        Assert.Equal(0, store.RowsLoaded);
    }

    [Fact]
    public void A_difference_with_many_small_sets_reads_each_member_once()
    {
        using var store = new CommandHarness();
        var others = Enumerable.Range(0, 50).Select(i => $"{i}").ToList();
        others.ForEach(other => store.Run("SADD", other, other));
        store.Run(["SADD", "s", .. Enumerable.Range(0, 500).Select(i => $"{i}")]);

        Assert.Equal(450, store.Execute(["SDIFF", "s", .. others]).Items!.Length);

        Assert.InRange(store.RowsRead, 500, 700);
    }

    [Fact]
    public void Values_that_a_command_does_not_use_do_not_count_toward_the_read_limit()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        var value = new byte[1 << 20];
        store.Execute([.. "HSET"u8], [.. "h"u8], [.. "f"u8], value);
        var repeated = Enumerable.Repeat("f", 135).ToArray();

        Assert.Equal(135, store.Execute("HRANDFIELD", "h", "-135").Items?.Length);
        Assert.Equal(135, store.Execute(["HTTL", "h", "FIELDS", "135", .. repeated]).Items?.Length);
        var lengths = store.ExecuteTransaction(repeated.Select(field => new[] { "HSTRLEN", "h", field }));
        Assert.Equal(135, lengths.Items?.Length);
        Assert.Equal(135, store.ExecuteTransaction(Enumerable.Repeat<string[]>(["HKEYS", "h"], 135)).Items?.Length);
    }
}
