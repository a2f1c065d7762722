using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Google.Protobuf;
using KvStore.Resp;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Tests.Redis;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Search;

/// <summary>The steps and the expressions of <c>FT.AGGREGATE</c>.</summary>
public sealed class AggregateTests
{
    [Theory]
    [InlineData("LOAD 3 @n AS m LIMIT 1 1", "4: m 2")]
    [InlineData("LOAD * FILTER \"@other == 'x'\"", "1: other x t a n 1")]
    [InlineData("LOAD 1 __key FILTER !exists(@n)", "1: __key d")]
    [InlineData("SORTBY 2 @n DESC MAX 2", "4: n 6 | n 2")]
    [InlineData("LOAD 1 __key SORTBY 4 @t DESC @n ASC LIMIT 0 2", "4: __key c t b,c n 6 | __key d t b")]
    [InlineData("GROUPBY 0 REDUCE COUNT 0", "1: __generated_aliascount 4")]
    [InlineData("GROUPBY 1 @t LIMIT 0 0", "3: ")]
    [InlineData("GROUPBY 1 @t REDUCE SUM 1 @n AS s FILTER @s>3", "1: t b,c s 6")]
    [InlineData("APPLY split(@t) AS t GROUPBY 1 @t REDUCE COUNT 0 AS c", "3: t a c 2 | t b c 2 | t c c 1")]
    [InlineData("GROUPBY 0 REDUCE AVG 1 @n AS a REDUCE QUANTILE 2 @n 0.5 AS q", "1: a 3 q 2")]
    [InlineData("GROUPBY 0 REDUCE STDDEV 1 @n AS s REDUCE COUNT_DISTINCT 1 @t AS c", "1: s 2.64575131106 c 3")]
    [InlineData("GROUPBY 0 REDUCE FIRST_VALUE 4 @t BY @n DESC AS f", "1: f b,c")]
    [InlineData("GROUPBY 1 @t REDUCE COUNT 0 AS c GROUPBY 1 @c REDUCE COUNT 0 AS d", "2: c 2 d 1 | c 1 d 2")]
    [InlineData("GROUPBY 1 @t SORTBY 1 @n", "Property `n` not loaded nor in pipeline")]
    [InlineData("LIMIT 0 2 APPLY @n*2 AS m SORTBY 2 @m DESC", "2: n 2 m 4 | n 1 m 2")]
    [InlineData("LIMIT 0 2 APPLY 1 AS m SORTBY 2 @n DESC", "4: m 1 n 6 | m 1 n 2")]
    [InlineData("FILTER exists(@n) FILTER @n/(@n-2)<5", "2: n 1 | n 6")]
    [InlineData("LOAD * APPLY 5 AS * LIMIT 0 1", "4: * 5 t a n 1 other x")]
    [InlineData("LOAD 6 @n AS x @t AS x", "Property `x` specified more than once")]
    [InlineData("APPLY @n+1 AS m", "Property `n` has no value, consider using EXISTS")]
    [InlineData("GROUPBY 0 REDUCE HLL 0", "No such reducer: HLL")]
    public void The_steps_run_in_order(string steps, string expected)
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TAG n NUMERIC");
        store.Given("HSET a t a n 1 other x", "HSET b t a n 2 other y", "HSET c t b,c n 6 other y");
        store.Given("HSET d t b other y");

        Assert.Equal(expected, Describe(store.Execute(RedisClient.SplitArguments($"FT.AGGREGATE i * {steps}"))));
    }

    [Theory]
    [InlineData("1 + 2 * 3 ^ 2 % 4 - -1", "4")]
    [InlineData("1 < 2 && !(2 <= '1') || 0", "1")]
    [InlineData("format('%s%%%s', upper('é'), 1.5)", "É%1.5")]
    [InlineData("substr('hello', -3, -1)", "ll")]
    [InlineData("case(0, 'a', 'b')", "b")]
    [InlineData("timefmt(1700000000)", "2023-11-14T22:13:20Z")]
    [InlineData("timefmt(1700000000, '%a %e %b %y, day %j')", "Tue 14 Nov 23, day 318")]
    [InlineData("parsetime('14.11.2023 22:13', '%d.%m.%Y %H:%M')", "1699999980")]
    [InlineData("parsetime('01/02/24', '%x')", "1704153600")]
    [InlineData("parsetime('2024-01-02T00:00:00Z', '%FT%T%z')", "1704153600")]
    [InlineData("parsetime('2024-01-02T02:00:00+0200', '%FT%T%z')", "1704153600")]
    [InlineData("month(1700000000) + hour(3601) + dayofweek(0)", "1698800404")]
    [InlineData("geodistance('0,0', 1, 0)", "111226.3")]
    [InlineData("1 +", "Syntax error at offset 3 at the end: expected a name")]
    [InlineData("1 + no(2)", "Syntax error at offset 4 near no(2): no function has this name and takes 1 arguments")]
    [InlineData("'a' * 2", "Could not convert `a` to a number")]
    public void An_expression_has_a_value_or_an_error(string expression, string expected)
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TAG", "HSET a t a");

        var reply = store.Execute("FT.AGGREGATE", "i", "*", "APPLY", expression, "AS", "x");

        Assert.Equal(expected, Describe(reply).Replace("1: x ", ""));
    }

    [Theory]
    [InlineData(" REDUCE TOLIST 1 @t AS a{0}", "GROUPBY 0", 600, "ERR there are too many properties")]
    [InlineData(" APPLY format('%s%s',@t,@t) AS t", "", 22, "ERR the command reads too much")]
    public void A_row_cannot_grow_without_bounds(string step, string first, int count, string error)
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TAG", "HSET a t abcd");
        var steps = Enumerable.Range(0, count).Select(i => step.Replace("{0}", $"{i}"))
            .Concat(Enumerable.Range(0, 20).Select(i => $" APPLY format(@t) AS copy{i}"));

        var reply = store.RunLine($"FT.AGGREGATE i * {first}{string.Concat(steps)} GROUPBY 0");

        Assert.StartsWith($"-{error}", reply);
    }

    [Fact]
    public void Every_argument_of_a_function_counts_as_an_operand()
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TAG");

        var reply = store.RunLine($"FT.AGGREGATE i * FILTER exists({string.Join(',', Enumerable.Repeat("@t", 2000))})");

        Assert.EndsWith("more than 1000 operands", reply);
    }

    [Fact]
    public void A_sort_keeps_only_the_memory_that_it_counts()
    {
        using var store = new CommandHarness();
        var txn = new Transaction(store.Store.State.LogTail);
        txn.Begin(store.NowMs);
        txn.Budget.RemainingReadBytes = 1_000;
        var sort = new Arrangement(new Meter(txn)) { Keys = { new(Property: 0, IsDescending: false) } };
        var input = Enumerable.Range(0, 3).Select(PropertyValue[] (_) => [new ReadOnlyMemory<byte>(new byte[9], 8, 1)]);

        using var rows = sort.Run(input, defaultLimit: 3).GetEnumerator();
        var first = Read();
        Read();
        GC.Collect();

        Assert.False(first.IsAlive);

        [MethodImpl(MethodImplOptions.NoInlining)]
        WeakReference Read()
        {
            Assert.True(rows.MoveNext());
            Assert.True(MemoryMarshal.TryGetArray(rows.Current[0].Text, out var text));
            Assert.Single(text.Array!);
            return new WeakReference(rows.Current);
        }
    }

    [Fact]
    public void A_random_sample_can_have_any_value_and_keeps_no_others()
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TAG", "HSET few t a,b,c", $"HSET many u {string.Join(',', new int[50_000])}");
        const string Sample = "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 @x 2 AS s";

        var samples = Enumerable.Range(0, 200)
            .Select(_ => store.RunLine($"FT.AGGREGATE i @t:{{a}} APPLY split(@t) AS x {Sample}"))
            .Select(reply => string.Concat(reply.Where(letter => letter is 'a' or 'b' or 'c').Order()));
        Assert.Equal(["ab", "ac", "bc"], samples.Distinct().Order());

        var remainingBytes = store.RemainingReadBytes;
        store.Given($"FT.AGGREGATE i -@t:{{a}} LOAD 1 u APPLY split(@u) AS x {Sample}");
        Assert.InRange(remainingBytes - store.RemainingReadBytes, -10_000, 10_000);
    }

    [Theory]
    [InlineData("SORTBY 2 @n ASC", "3: n [9] | n [10] | n [100]")]
    [InlineData("FILTER @n>9 APPLY @n+1 AS m", "2: n [100] m 101 | n [10] m 11")]
    [InlineData("APPLY @n+1 AS n LIMIT 0 1", "3: n 10")]
    [InlineData("GROUPBY 0 REDUCE SUM 1 @n AS s", "1: s 119")]
    public void Dialect_3_returns_arrays_but_computes_with_the_first_match(string steps, string expected)
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i ON JSON SCHEMA $ AS n NUMERIC");
        store.Given("JSON.SET a $ 9", "JSON.SET b $ 100", "JSON.SET c $ 10");

        Assert.Equal(expected, Describe(store.Execute($"FT.AGGREGATE i * {steps} DIALECT 3".Split(' '))));
    }

    [Theory]
    [InlineData("SORTABLE", "SORTBY 1 @t", "2: t apple | t Banana")]
    [InlineData("SORTABLE UNF", "SORTBY 1 @t", "2: t Banana | t apple")]
    [InlineData("SORTABLE", "LOAD 3 @t AS x GROUPBY 1 @x SORTBY 1 @x", "2: x apple | x Banana")]
    [InlineData("SORTABLE", "LOAD 1 title SORTBY 1 @title", "2: title apple | title Banana")]
    [InlineData("SORTABLE", "APPLY format(@t) AS t SORTBY 1 @t", "2: t Banana | t apple")]
    [InlineData("SORTABLE", "GROUPBY 0 REDUCE FIRST_VALUE 3 @t BY @t AS f", "1: f apple")]
    public void A_sort_ignores_case_as_that_of_a_search_does(string options, string steps, string expected)
    {
        using var store = new CommandHarness();
        store.Given($"FT.CREATE i SCHEMA title AS t TEXT {options}", "HSET a title Banana", "HSET b title apple");

        Assert.Equal(expected, Describe(store.Execute($"FT.AGGREGATE i * {steps}".Split(' '))));
    }

    [Fact]
    public void The_copies_that_a_sort_compares_count_while_they_are_made()
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TEXT SORTABLE NOINDEX", $"HSET a t {new string('A', 1 << 20)}");

        var reply = store.RunLine($"FT.AGGREGATE i * SORTBY 512 {string.Join(' ', Enumerable.Repeat("@t", 512))}");

        Assert.StartsWith("-ERR the command reads too much", reply);
        Assert.InRange(store.AllocatedBytes, 0, 400 << 20);
    }

    [Fact]
    public void A_filtered_range_of_vectors_comes_nearest_first_and_its_distance_can_be_renamed()
    {
        using var store = new CommandHarness();
        const string Vector = "VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2";
        store.Given($"FT.CREATE i ON JSON SCHEMA $[0] AS n NUMERIC $[1] AS v {Vector}");
        store.Given("JSON.SET a $ [1,[3]]", "JSON.SET b $ [1,[1]]", "JSON.SET c $ [2,[0]]");
        const string Query = "@n:[1 1] @v:[VECTOR_RANGE 100 $v]=>{$yield_distance_as:d}";

        var reply = store.Execute(
            ["FT.AGGREGATE", "i", Query, .. "LOAD 3 @d AS e DIALECT 2 PARAMS 2 v \0\0\0\0".Split(' ')]);

        Assert.Equal("2: d 1 e 1 | d 9 e 9", Describe(reply));
    }

    [Fact]
    public void A_JSON_field_with_a_period_can_be_used_after_an_expression_has_missed_it()
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i ON JSON SCHEMA $[0] AS a.b NUMERIC", "JSON.SET k $ [7]");
        const string Command = "FT.AGGREGATE i * LOAD * FILTER !exists(@a.b) GROUPBY 1 @a.b APPLY @a.b+1 AS c";

        Assert.Equal("1: a.b 7 c 8", Describe(store.Execute(Command.Split(' '))));
    }

    [Theory]
    [InlineData(true, 61)]
    [InlineData(false, 6)]
    public void An_idle_cursor_is_deleted_with_its_memory_and_sooner_without_its_index(bool hasIndex, int seconds)
    {
        var time = new FakeTimeProvider();
        var cursors = new Cursors(time);
        cursors.Put(1, new Cursors.Cursor(ByteString.Empty, "default", new Reply[1], 1, TimeSpan.FromMinutes(1), 100));

        time.Advance(TimeSpan.FromSeconds(seconds - 2));
        cursors.RemoveIdle(_ => hasIndex);
        Assert.Equal(100, cursors.Bytes);
        time.Advance(TimeSpan.FromSeconds(2));
        cursors.RemoveIdle(_ => hasIndex);

        Assert.Equal((null, 0), (cursors.Find(1), cursors.Bytes));
    }

    private static string Describe(Reply reply) => reply.For(isResp3: false).Items is [var total, .. var rows]
        ? $"{total.Number}: {string.Join(" | ", rows.Select(row => string.Join(' ', row.Items!.Select(Describe))))}"
        : reply.ToText();
}
