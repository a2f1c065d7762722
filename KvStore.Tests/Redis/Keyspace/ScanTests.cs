using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests the cursors of <c>SCAN</c>, <c>HSCAN</c>, <c>SSCAN</c> and <c>ZSCAN</c>.</summary>
/// <remarks>
/// A collection has a random ID, and the cursor cache ignores a cursor of another ID. Two stores with different seeds
/// therefore behave like two nodes that do not know each other's cursors.
/// </remarks>
public sealed class ScanTests
{
    private const int PageSize = 200;

    // The long common prefix makes the first bytes of a name useless as a position.
    private static readonly string[] Names = [.. Enumerable.Range(0, 4_000).Select(i => $"user:session:{i:00000}")];

    public static TheoryData<string> CollectionScans { get; } = ["HSCAN", "SSCAN", "ZSCAN"];

    [Theory]
    [MemberData(nameof(CollectionScans))]
    public void A_scan_that_alternates_between_nodes_returns_each_element_once_at_a_bounded_cost(string command)
    {
        using var first = CreateCollection(command, seed: 2);
        using var second = CreateCollection(command, seed: 5);

        var found = new List<string>();
        var cursor = "0";
        for (var call = 0; call < Names.Length / PageSize; call++)
        {
            var node = call % 2 == 0 ? first : second;
            cursor = ReadPage(node.Execute(command, "c", cursor, "COUNT", $"{PageSize}"), found);
            Assert.InRange(node.RowsRead, 1, Names.Length / 3);
        }

        Assert.Equal("0", cursor);
        Assert.Equal(Names, found);
    }

    [Theory]
    [InlineData("HSCAN", "HDEL")]
    [InlineData("SSCAN", "SREM")]
    [InlineData("ZSCAN", "ZREM")]
    public void A_scan_misses_nothing_on_another_node_after_its_next_element_is_deleted(string command, string delete)
    {
        using var first = CreateCollection(command, seed: 2);
        using var second = CreateCollection(command, seed: 5);
        var found = new List<string>();
        var cursor = ReadPage(first.Execute(command, "c", "0", "COUNT", "2000"), found);

        Assert.Equal(":1", second.Run(delete, "c", Names[2_000]));
        while (cursor != "0")
        {
            cursor = ReadPage(second.Execute(command, "c", cursor, "COUNT", $"{PageSize}"), found);
        }

        Assert.Equal(Names.Except([Names[2_000]]), found.Distinct());
    }

    [Fact]
    public void A_scan_ends_although_keys_keep_appearing_ahead_of_it()
    {
        using var store = new CommandHarness(cacheBytes: 1 << 20);
        store.Run(["MSET", "z", "1", .. Names.Take(200).SelectMany(name => (string[])[name, "1"])]);
        var found = new List<string>();
        var cursor = "0";

        for (var call = 0; call == 0 || cursor != "0"; call++)
        {
            Assert.InRange(call, 0, 100);
            cursor = ReadPage(store.Execute("SCAN", cursor), found);
            store.Run(["DEL", .. Names.Skip(10 * call).Take(10)]);
            store.Run(["MSET", .. Names.Skip(200 + (10 * call)).Take(10).SelectMany(name => (string[])[name, "1"])]);
        }

        Assert.Contains("z", found);
    }

    [Theory]
    [MemberData(nameof(CollectionScans))]
    public void A_scan_ends_although_it_has_to_start_over_with_every_call(string command)
    {
        using var store = CreateCollection(command, seed: 2);
        var found = new List<string>();
        var cursor = ReadPage(store.Execute(command, "c", "0"), found);

        for (var call = 0; cursor != "0"; call++)
        {
            Assert.InRange(call, 0, 7);
            cursor = ReadPage(store.Execute(command, "c", $"{long.Parse(cursor) ^ 1}"), found); // An unknown name.
        }

        Assert.Equal(Names, found.Distinct());
    }

    [Fact]
    public void A_scan_that_deletes_what_it_finds_keeps_its_page_size()
    {
        using var store = CreateCollection("SSCAN", seed: 2);
        var cursor = "0";

        for (var call = 0; call < (Names.Length / PageSize) - 1; call++)
        {
            var page = new List<string>();
            cursor = ReadPage(store.Execute("SSCAN", "c", cursor, "COUNT", $"{PageSize}"), page);
            Assert.Equal($":{PageSize}", store.Run(["SREM", "c", .. page]));
        }
    }

    // Without its next name, a scan depends on the node remembering its cursor.
    [Fact]
    public void Other_scans_do_not_make_a_scan_start_over()
    {
        using var store = CreateCollection("SSCAN", seed: 2);
        var found = new List<string>();
        var cursor = ReadPage(store.Execute("SSCAN", "c", "0", "COUNT", $"{PageSize}"), found);
        var deleted = new List<string>();
        var otherCursor = "0";

        while (cursor != "0")
        {
            deleted.Add(Names[Array.IndexOf(Names, found[^1]) + 1]);
            store.Run("SREM", "c", deleted[^1]);
            for (var call = 0; call < 1_000; call++)
            {
                otherCursor = ReadPage(store.Execute("SSCAN", "c", otherCursor, "COUNT", "1"), names: []);
            }

            cursor = ReadPage(store.Execute("SSCAN", "c", cursor, "COUNT", $"{PageSize}"), found);
        }

        Assert.Equal(Names.Except(deleted), found);
    }

    [Fact]
    public void A_scan_continues_without_repeats_after_its_next_key_is_deleted()
    {
        using var store = new CommandHarness();
        store.Run("MSET", "user:a", "1", "user:b", "1", "user:c", "1");
        var found = new List<string>();
        var cursor = ReadPage(store.Execute("SCAN", "0", "COUNT", "1"), found);

        store.Run("DEL", "user:b");

        Assert.Equal("0", ReadPage(store.Execute("SCAN", cursor), found));
        Assert.Equal(["user:a", "user:c"], found);
    }

    [Theory]
    [InlineData("17")]
    [InlineData("9007199254740991")]
    [InlineData("9223372036854775807")]
    public void An_unknown_cursor_starts_the_scan_over(string cursor)
    {
        using var store = new CommandHarness();
        store.Run("MSET", "a", "1", "b", "1");

        Assert.Equal("*2 $1 0 *2 $1 a $1 b", store.Run("SCAN", cursor));
    }

    [Fact]
    public void COUNT_bounds_the_rows_examined_even_if_they_have_expired()
    {
        using var store = new CommandHarness(seed: 2);
        store.ExecuteTransaction(Names.Take(100).Select(name => (string[])["SET", name, "v", "PX", "10"]));
        store.NowMs += 10;

        var found = new List<string>();
        Assert.NotEqual("0", ReadPage(store.Execute("SCAN", "0", "COUNT", "10"), found));

        Assert.Empty(found);
        Assert.InRange(store.RowsRead, 10, 15);
    }

    [Fact]
    public void Tiny_elements_count_toward_the_read_limit_like_the_items_of_a_reply()
    {
        using var store = new CommandHarness();
        store.Run(["RPUSH", "list", .. Enumerable.Repeat("", 1_000)]);

        store.Run("LRANGE", "list", "0", "-1");

        Assert.InRange(ExecutionBudget.MinLimitBytes - store.RemainingReadBytes, 64_000, 100_000);
        store.Run("LPOS", "list", "absent");
        Assert.InRange(ExecutionBudget.MinLimitBytes - store.RemainingReadBytes, 0, 20_000);
    }

    private static CommandHarness CreateCollection(string scanCommand, int seed)
    {
        var store = new CommandHarness(seed);
        string[] request = scanCommand switch
        {
            "HSCAN" => ["HSET", "c", .. Names.SelectMany(name => (string[])[name, "1"])],
            "SSCAN" => ["SADD", "c", .. Names],
            _ => ["ZADD", "c", .. Names.SelectMany(name => (string[])["1", name])],
        };
        Assert.Equal($":{Names.Length}", store.Run(request));
        return store;
    }

    // Adds the page's names, without values and scores, and returns the next cursor.
    private static string ReadPage(Reply page, List<string> names)
    {
        names.AddRange(page.Items![1].AsStrings().Where(item => item != "1"));
        var cursor = page.Items[0].ToText();
        Assert.InRange(long.Parse(cursor), 0, (1L << 53) - 1);
        return cursor;
    }
}
