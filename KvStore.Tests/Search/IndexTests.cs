using KvStore.Raft;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Search;

/// <summary>The life of an index, and that of its rows.</summary>
public sealed class IndexTests
{
    private const string Create = "FT.CREATE i PREFIX 1 p: SCHEMA t TAG n NUMERIC";

    [Theory]
    [InlineData("HSET p:1 t y", "p:2")]
    [InlineData("HDEL p:1 t", "p:2")]
    [InlineData("DEL p:1", "p:2")]
    [InlineData("SET p:1 x", "p:2")]
    [InlineData("PEXPIREAT p:1 1", "p:2")]
    [InlineData("RENAME p:1 q:1", "p:2")]
    [InlineData("RENAME q:3 p:3", "p:1 p:2 p:3")]
    [InlineData("RENAME p:1 p:2", "p:2")]
    [InlineData("COPY q:3 p:3", "p:1 p:2 p:3")]
    [InlineData("MOVE p:1 1", "p:2")]
    [InlineData("SELECT 1; HSET p:3 t x; SELECT 0", "p:1 p:2")]
    [InlineData("SELECT 1; HSET p:3 t x; MOVE p:3 0; SELECT 0", "p:1 p:2 p:3")]
    [InlineData("SWAPDB 0 1; SELECT 1; HSET p:3 t x", "p:1 p:2 p:3")]
    [InlineData("SELECT 1; SET a b; FLUSHDB; SELECT 0", "p:1 p:2")]
    [InlineData("SUNIONSTORE p:1 none", "p:2")]
    [InlineData("HSET p:1 n many", "p:2")]
    [InlineData("HSET p:1 n many; HDEL p:1 n", "p:1 p:2")]
    [InlineData("EVAL \"redis.call('DEL','p:1') redis.call('HSET','p:3','t','x')\" 0", "p:2 p:3")]
    [InlineData("EVAL \"redis.call('DEL','p:1') redis.call('FT.SEARCH','i','*') redis.call('DEL','p:2')\" 0", "")]
    public void Every_change_of_a_key_reaches_the_index(string commands, string keys)
    {
        using var store = new CommandHarness();
        store.Given(Create, "HSET p:1 t x n 1", "HSET p:2 t x n 2", "HSET q:3 t x");

        store.Given(commands.Split("; "));

        Assert.Equal(keys, store.Find("@t:{x}"));
    }

    [Fact]
    public void A_query_in_a_transaction_sees_its_earlier_writes()
    {
        using var store = new CommandHarness();
        store.Given("HSET p:0 t x");
        const string Search = "FT.SEARCH i @t:{x} NOCONTENT";
        string[] commands = ["HSET p:1 t x", Create, "HSET p:2 t x", Search, "DEL p:1 p:2", Search];

        var reply = store.ExecuteTransaction(commands.Select(RedisClient.SplitArguments));

        Assert.Equal("*6 :1 +OK :1 *4 :3 $3 p:0 $3 p:1 $3 p:2 :2 *2 :1 $3 p:0", CommandHarness.Format(reply));
        Assert.Equal("p:0", store.Find("*"));
    }

    [Fact]
    public void A_query_that_fails_leaves_the_earlier_writes_of_its_transaction()
    {
        using var store = new CommandHarness();
        store.Given(Create);

        var reply = store.ExecuteTransaction([["HSET", "p:1", "t", "x"], ["FT.SEARCH", "i", "("]]);

        Assert.StartsWith("*2 :1 -Syntax error", CommandHarness.Format(reply));
        Assert.Equal("p:1", store.Find("*"));
    }

    [Fact]
    public void A_field_that_was_added_without_a_scan_is_missing_until_a_key_is_written()
    {
        using var store = new CommandHarness();
        store.Given(Create, "HSET p:1 m 1", "FT.ALTER i SKIPINITIALSCAN SCHEMA ADD m NUMERIC", "HSET p:2 m 2");

        Assert.Equal(("p:2 p:1", "p:1"), (store.Find("*", "SORTBY m"), store.Find("-@m:[0 5]")));
    }

    [Fact]
    public void Moving_a_key_into_an_index_counts_as_growth()
    {
        using var store = new CommandHarness();
        store.Given(Create, "SELECT 1", "HSET p:1 t x");
        var txn = store.Prepare("MOVE", "p:1", "0");

        txn.CreateEntry();

        Assert.Equal(GrowthKind.Tolerated, txn.GrowthKind);
    }

    [Fact]
    public void What_has_expired_is_neither_found_nor_counted_before_it_is_deleted()
    {
        using var store = new CommandHarness();
        store.Given(Create, "HSET p:1 t x", "HSET p:2 t x n 2", "PEXPIRE p:1 100", "HPEXPIRE p:2 100 FIELDS 1 t");
        Assert.Equal("p:1 p:2", store.Find("@t:{x}"));

        store.NowMs += 100;

        Assert.Equal(("", "p:2", ":1"), (store.Find("@t:{x}"), store.Find("*"), store.GetInfo("num_docs")));
        Assert.Null(store.LastEntry);
        store.SweepExpired();
        Assert.Equal(("", "p:2", ":1"), (store.Find("@t:{x}"), store.Find("*"), store.GetInfo("num_docs")));
    }

    [Theory]
    [InlineData("FLUSHALL", 0)]
    [InlineData("FLUSHDB", 0)]
    [InlineData("SELECT 1; SET a b; SELECT 0; FLUSHDB", 0)]
    [InlineData("SELECT 1; FT.CREATE other SCHEMA t TAG; SELECT 0; FLUSHDB", 0)]
    [InlineData("FT.DROPINDEX i", 2)]
    [InlineData("FT.DROPINDEX i DD", 1)]
    public void Deleting_an_index_leaves_none_of_its_rows(string commands, int keyCount)
    {
        using var store = new CommandHarness();
        store.Given(Create, "HSET p:1 t x", "HSET q:1 t x");

        store.Given(commands.Split("; "));

        Assert.Equal("Unknown index name: no such index", store.Find("*"));
        Assert.Empty(store.GetIndexRows());
        Assert.Equal($":{keyCount}", store.Run("DBSIZE"));
    }

    [Fact]
    public void An_index_on_many_keys_refuses_queries_until_it_is_built_through_writes_and_restarts()
    {
        using var store = new CommandHarness(cacheBytes: 1 << 20);
        store.ExecuteTransaction(Enumerable.Range(10_000, 5_500).Select(i => $"HSET p:{i} t x n {i}".Split(' ')));
        store.Given(Create);

        for (var step = 0; store.GetInfo("indexing") == ":1"; step++)
        {
            Assert.StartsWith("TRYAGAIN The index is still being built", store.Find("*"));
            store.Given($"HSET p:1000{step} t y", $"HSET p:1549{step} t y", $"HSET p:0{step} t y");
            store.Reopen();
            Assert.True(store.TryBuild());
        }

        Assert.False(store.TryBuild());
        Assert.Equal((":5506", "$1 1"), (store.GetInfo("num_docs"), store.GetInfo("percent_indexed")));
        Assert.Equal("*1 :18", store.RunLine("FT.SEARCH i @t:{y} LIMIT 0 0"));
        Assert.Equal("*1 :5488", store.RunLine("FT.SEARCH i @t:{x} LIMIT 0 0"));
    }

    [Fact]
    public void The_old_fields_can_be_searched_while_a_new_one_is_built()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Given(Create);
        store.ExecuteTransaction(Enumerable.Range(0, 5_500).Select(i => $"HSET p:{i} t x n {i} m -{i}".Split(' ')));

        store.Given("FT.ALTER i SCHEMA ADD m NUMERIC");

        do
        {
            Assert.Equal("p:7", store.Find("@t:{x} @n:[7 7]"));
            Assert.StartsWith("TRYAGAIN The field `m` is still being built", store.Find("@m:[-7 -7]"));
        }
        while (store.TryBuild() && store.GetInfo("indexing") == ":1");
        Assert.Equal("p:7", store.Find("@t:{x} @m:[-7 -7]"));
    }

    [Fact]
    public void Writers_of_different_keys_conflict_only_with_a_step_of_the_build()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.ExecuteTransaction(Enumerable.Range(0, 5_500).Select(i => $"HSET p:{i} t x".Split(' ')));
        store.Given(Create);
        var write = store.Prepare("HSET", "p:0", "t", "y");
        write.CreateEntry();

        store.Given("HSET p:1 t y", "HSET p:new t y");
        Assert.True(write.Validate(store.NowMs));

        // The write has found no rows to delete, and the step has now added some.
        store.TryBuild();
        Assert.False(write.Validate(store.NowMs));
    }

    [Fact]
    public void A_write_that_changes_no_indexed_field_writes_no_index_row()
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TEXT n NUMERIC", "HSET a t \"many words in here\" n 1");

        store.Given("HSET a other 1 n 1");

        Assert.DoesNotContain(store.Changes, row => ElementRow.IsIndexKey(row.Key.Span));
    }

    [Fact]
    public void A_document_that_cannot_be_indexed_is_stored_and_reported()
    {
        using var store = new CommandHarness();
        store.Given(Create, "HSET p:1 n twelve", $"HSET p:2 t {new string('x', DocumentRows.MaxTermBytes + 1)}");

        Assert.Equal(("", ":2"), (store.Find("*"), store.GetInfo("hash_indexing_failures")));
        Assert.Contains("The field `n` must hold a number", store.GetInfo("Index Errors"));
        Assert.EndsWith("$3 p:1", store.GetInfo("Index Errors"));
        store.Given("HSET p:1 n \" 12 \"", "DEL p:2");
        Assert.Equal(("p:1", ":0"), (store.Find("@n:[12 12]"), store.GetInfo("hash_indexing_failures")));
    }

    [Fact]
    public void A_path_that_fails_on_a_document_fails_only_that_document_or_query()
    {
        using var store = new CommandHarness();
        const string Path = "$[?(@.s=~@.p)].s";
        store.Execute("JSON.SET", "a", "$", $$"""[{"s":"x","p":"{{new string('x', 5_000)}}"}]""");
        store.Execute("JSON.SET", "b", "$", """[{"s":"x","p":"x"}]""");
        store.Given($"FT.CREATE i ON JSON SCHEMA {Path} AS s TAG");
        store.Given("FT.CREATE other ON JSON SCHEMA $.n AS n NUMERIC");

        Assert.Equal("b", store.Find("@s:{x}"));
        Assert.Contains("regular expression", store.GetInfo("Index Errors"));
        Assert.Matches("^-ERR .*regular expression", store.RunLine($"FT.SEARCH other * RETURN 1 {Path}"));
        Assert.Matches("^-ERR .*regular expression", store.RunLine($"FT.AGGREGATE other * LOAD 1 {Path}"));
    }

    [Fact]
    public void A_long_array_of_texts_is_indexed_and_no_phrase_spans_its_items()
    {
        using var store = new CommandHarness();
        var items = string.Join(',', Enumerable.Repeat("\"green tea\"", 11_000));
        store.Given("FT.CREATE i ON JSON SCHEMA $ AS t TEXT");
        store.Execute("JSON.SET", "a", "$", $"[{items}]");

        Assert.Equal(("a", ""), (store.Find("\"green tea\""), store.Find("\"tea green\"")));
    }

    [Fact]
    public void A_document_expires_however_many_indexes_are_built_on_it()
    {
        using var store = new CommandHarness();
        var key = new string('k', 60_000); // Each of its rows repeats this, so it takes 12 MB in an index.
        var words = string.Join(' ', Enumerable.Range(0, 200));
        store.Given($"HSET {key} t \"{words}\"", $"PEXPIRE {key} 1");
        string[] names = [.. Enumerable.Range(0, 13).Select(number => $"i{number}"), "i"];
        store.Given([.. names.Select(name => $"FT.CREATE {name} SCHEMA t TEXT")]);
        var found = names.Where(name => store.RunLine($"FT.SEARCH {name} 7 LIMIT 0 0") == "*1 :1").ToList();
        var errors = store.GetInfo("Index Errors");

        store.NowMs += 10;
        store.SweepExpired();

        Assert.Empty(store.GetIndexRows());
        Assert.Equal(["i0", "i1"], found);
        Assert.Contains("in all of its indexes", errors);
    }

    [Fact]
    public void A_large_text_can_move_to_the_field_of_an_earlier_index()
    {
        using var store = new CommandHarness();
        var key = new string('k', 60_000);
        var words = string.Join(' ', Enumerable.Range(0, 300)); // They take more than half of the limit.
        store.Given("FT.CREATE i SCHEMA a TEXT", "FT.CREATE j SCHEMA b TEXT", $"HSET {key} b \"{words}\"");

        store.Execute("HSET", key, "a", words, "b", "none");

        Assert.Equal("*1 :1", store.RunLine("FT.SEARCH i 7 LIMIT 0 0"));
    }

    [Fact]
    public void A_filter_chooses_the_keys_of_an_index()
    {
        using var store = new CommandHarness();

        store.Given("FT.CREATE i FILTER \"@n > 1 && @kind == 'x'\" SCHEMA n NUMERIC");
        store.Given("HSET a n 1 kind x", "HSET b n 2 kind x", "HSET c n 2");

        Assert.Equal("b", store.Find("*"));
    }

    [Fact]
    public void The_errors_and_positions_that_libraries_rely_on_hold()
    {
        using var store = new CommandHarness();
        store.Given(Create, "HSET p:1 t x");

        var info = store.Execute("FT.INFO", "i").Items!;

        Assert.Equal(
            ["attributes", "num_docs", "hash_indexing_failures", "indexing", "gc_stats", "cursor_stats"],
            ((int[])[6, 8, 38, 40, 44, 46]).Select(position => info[position].ToText()));
        Assert.Equal("-Index already exists", store.RunLine(Create));
        Assert.Equal("-Unknown Index name", store.RunLine("FT.DROPINDEX none"));
        Assert.Equal("-Unknown index name: no such index", store.RunLine("FT.INFO none"));
    }

    [Fact]
    public void An_alias_moves_between_indexes_and_goes_with_its_own()
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE a PREFIX 1 a SCHEMA t TAG", "FT.CREATE b PREFIX 1 b SCHEMA t TAG");
        store.Given("HSET a1 t x", "HSET b1 t x", "FT.ALIASADD i a");
        Assert.Equal(("a1", "-Alias already exists"), (store.Find("*"), store.RunLine("FT.ALIASADD i b")));

        store.Given("FT.ALIASUPDATE i b");
        Assert.Equal("b1", store.Find("*"));

        store.Given("FT.DROPINDEX b");
        Assert.Equal(("*1 $1 a", "-Alias does not exist"), (store.Run("FT._LIST"), store.RunLine("FT.ALIASDEL i")));
    }

    [Theory]
    [InlineData("TEMPORARY 5 SCHEMA t TAG", "Unknown or unsupported argument `TEMPORARY`")]
    [InlineData("SCHEMA t TEXT PHONETIC dm:en", "Unknown or unsupported argument `PHONETIC`")]
    [InlineData("SCHEMA t GEOSHAPE", "Invalid field type `GEOSHAPE` for field `t`")]
    [InlineData("SCHEMA t TAG t TEXT", "Duplicate field in schema - t")]
    [InlineData("SCHEMA v VECTOR FLAT 2 DIM 3", "Bad arguments for VECTOR: TYPE, DIM and DISTANCE_METRIC are required")]
    [InlineData("PREFIX 1 a", "No schema found")]
    public void An_invalid_definition_is_refused_by_name(string arguments, string error)
    {
        using var store = new CommandHarness();

        Assert.Equal($"-{error}", store.RunLine($"FT.CREATE i {arguments}"));
        Assert.Null(store.LastEntry);
    }

    [Fact]
    public void A_field_can_have_the_name_of_an_option_or_a_type()
    {
        using var store = new CommandHarness();

        store.Given("FT.CREATE i SCHEMA a TEXT weight NUMERIC SORTABLE text TEXT", "HSET k weight 1 text word");

        Assert.Equal("k", store.Find("@weight:[1 1] @text:word"));
    }

    [Fact]
    public void An_index_needs_all_nodes_to_be_upgraded()
    {
        using var store = new CommandHarness(format: FormatVersions.Search - 1);

        Assert.StartsWith("-ERR Search indexes need all nodes to be upgraded", store.RunLine(Create));
    }

    [Fact]
    public void An_index_and_shards_exclude_each_other()
    {
        using var store = new CommandHarness();
        store.Given(Create);
        store.Write(txn => Assert.False(txn.TryAllowSharding()));

        store.Given("FT.DROPINDEX i");
        store.Write(txn => Assert.True(txn.TryAllowSharding()));

        Assert.StartsWith("-ERR A cluster with shards cannot have a search index", store.RunLine(Create));
    }

    [Fact]
    public void Replacing_index_rows_does_not_exempt_a_write_from_the_quota()
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TEXT", "HSET a t \"many long words with rows of their own\"");
        var txn = store.Prepare("HSET", "a", "t", "few");

        txn.CreateEntry();

        Assert.Equal((GrowthKind.Ordinary, false), (txn.GrowthKind, txn.ConsumesData));
    }

    [Fact]
    public void A_later_write_becomes_visible_only_with_the_indexed_writes_before_it()
    {
        using var store = new CommandHarness();
        var state = store.Store.State;
        store.Given(Create, "HSET p:1 t x");
        foreach (var command in (string[])["HSET p:1 t y", "HSET p:1 other 1"])
        {
            var txn = store.Prepare(command.Split(' '));
            txn.CreateEntry();
            txn.Entry!.SetPosition(term: 1, state.LastIndex + 1);
            state.Add(txn.Entry);
        }

        state.MakeVisible(state.LastIndex);

        Assert.Equal(state.LastIndex, state.Cache.Entries.VisibleIndex);
    }
}
