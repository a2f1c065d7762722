using System.Runtime.InteropServices;
using KvStore.Resp;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Search;

/// <summary>Searches for vectors: from the rows, from a node's copy, and through its graph.</summary>
public sealed class VectorTests
{
    private const int Dimensions = 16;
    private const int Count = 4_000;

    private readonly Random _random = new(1);
    private readonly Dictionary<string, float[]> _vectors = [];

    [Theory]
    [InlineData("L2", "FLOAT32", "a 1 c 5 b 13")]
    [InlineData("L2", "FLOAT64", "a 1 c 5 b 13")]
    [InlineData("IP", "FLOAT32", "a -1 b 1 c 1")]
    [InlineData("COSINE", "FLOAT64", "a 0 b 1 c 1")]
    public void Distances_are_those_of_Redis(string metric, string type, string expected)
    {
        using var store = new CommandHarness();
        store.Given(
            $"FT.CREATE i ON JSON SCHEMA $ AS v VECTOR FLAT 6 TYPE {type} DIM 2 DISTANCE_METRIC {metric}",
            "JSON.SET a $ [1,0]",
            "JSON.SET b $ [0,3]",
            "JSON.SET c $ [0,-1]",
            "JSON.SET short $ [1]");
        var query = type == "FLOAT32" ? Encode([2, 0]) : MemoryMarshal.AsBytes([2.0, 0.0]).ToArray();

        var items = Search(store, "*=>[KNN 5 @v $v AS d]", query, "RETURN 1 d").For(isResp3: false).Items![1..];

        Assert.Equal(expected, string.Join(' ', items.Select(item => (item.Items?[1] ?? item).ToText())));
    }

    [Theory]
    [InlineData("FLAT", 64 << 20)]
    [InlineData("HNSW", 64 << 20)]
    [InlineData("HNSW", 200 << 10)]
    public void Without_a_graph_the_result_is_exact_after_every_change(string algorithm, int cacheBytes)
    {
        using var store = CreateStore(algorithm, cacheBytes);
        for (var round = 0; round < 30; round++)
        {
            var query = CreateVector();
            var nearest = FindNearest(query, groups: 1);
            Put(store, _random.Next(2 * Count), query);
            Put(store, int.Parse(nearest[0][1..], CultureInfo.InvariantCulture), CreateVector());
            store.Given($"DEL {nearest[1]}", $"PEXPIRE {nearest[2]} 1");
            _vectors.Remove(nearest[1]);
            _vectors.Remove(nearest[2]);
            store.NowMs++;

            foreach (var groups in (int[])[1, 3, 200])
            {
                Assert.Equal(FindNearest(query, groups), SearchNearest(store, query, groups));
            }
        }

        Assert.Equal(cacheBytes > 1 << 20, store.GetInfo("vector_index_sz_mb") != "$1 0");
    }

    [Fact]
    public void The_graph_finds_the_nearest_with_less_work_also_after_all_vectors_have_changed()
    {
        using var store = CreateStore("HNSW");
        for (var round = 0; round < 2; round++)
        {
            SearchNearest(store, CreateVector(), groups: 1);
            var exactSteps = Measure(store, groups: 1).Steps;
            Link(store);

            var (recall, steps) = Measure(store, groups: 1);
            Assert.InRange(recall, 0.95, 1);
            Assert.InRange(steps, 0, exactSteps / 2);
            Assert.InRange(Measure(store, groups: 2).Recall, 0.95, 1);
            Fill(store);
        }
    }

    [Fact]
    public void A_first_vector_whose_distances_overflow_does_not_split_the_graph()
    {
        var slots = new VectorSlots(new(Dimensions, IsFloat64: false, "L2") { M = 16, EfConstruction = 16 });
        var graph = new VectorGraph(slots);
        float[][] vectors = [[1e20f, .. new float[Dimensions - 1]], CreateVector(), CreateVector(), CreateVector()];
        foreach (var (number, vector) in vectors.Index())
        {
            Encode(vector).CopyTo(slots[slots.Add([(byte)number])]);
            graph.OnFilled(number);
            graph.TryLinkNext();
        }

        using var store = new CommandHarness();
        var found = graph.Search(Encode(CreateVector()), count: 3, _ => true, 100, new Meter(store.BeginTransaction()));

        Assert.Equal([1, 2, 3], found!.Select(item => item.Slot).Order());
    }

    [Fact]
    public void A_vector_is_found_before_it_is_linked_and_within_its_own_transaction()
    {
        using var store = CreateStore("HNSW");
        SearchNearest(store, CreateVector(), groups: 1);
        Link(store);
        var (first, second) = (CreateVector(), CreateVector());

        Put(store, Count, first);
        var reply = store.ExecuteTransaction(
            [CreateWrite(Count + 1, second), CreateSearch("*=>[KNN 1 @v $v]", Encode(second), "NOCONTENT")]);

        Assert.Equal($"k{Count}", SearchNearest(store, first, groups: 1)[0]);
        Assert.Equal([$"k{Count + 1}"], SearchHarnessExtensions.GetKeys(reply.Items![1]));
        Assert.Equal(":2", store.GetInfo("unlinked_vectors"));
    }

    [Fact]
    public void A_query_on_a_pinned_state_gets_that_state_from_a_newer_copy()
    {
        using var store = CreateStore("FLAT");
        var query = CreateVector();
        var before = SearchNearest(store, query, groups: 1);
        using var pinned = store.Store.State.Visible.Pin();
        store.Given($"DEL {before[0]}");
        Put(store, Count, query);
        Assert.Equal($"k{Count}", SearchNearest(store, query, groups: 1)[0]);

        var txn = new Transaction(pinned.Source) { Caller = UnrestrictedCaller.Instance };
        txn.BeginAt(store.NowMs * 1_000, pinned);
        var request = Arguments.Create([.. CreateSearch("*=>[KNN 10 @v $v]", Encode(query), "NOCONTENT")]);

        Assert.Equal(before, SearchHarnessExtensions.GetKeys(SearchCommand.Run(txn, request)));
    }

    [Theory]
    [InlineData("FLAT")]
    [InlineData("HNSW")]
    public void A_range_has_the_vectors_within_it_however_many(string algorithm)
    {
        using var store = CreateStore(algorithm);
        var query = CreateVector();
        SearchNearest(store, query, groups: 1);
        Link(store);
        var expected = _vectors.Keys.Count(key => Distance(query, key) <= 1);

        var reply = Search(store, "@v:[VECTOR_RANGE 1 $v]=>{$yield_distance_as: d}", Encode(query), "SORTBY d");

        Assert.InRange(expected, 21, Count / 4);
        var total = reply.For(isResp3: false).Items![0].Number;
        Assert.InRange(total, algorithm == "FLAT" ? expected : 0.95 * expected, expected);
    }

    [Fact]
    public void A_filtered_range_comes_nearest_first()
    {
        using var store = CreateStore("FLAT");
        var query = CreateVector();

        var reply = Search(store, "@of2:{0} @v:[VECTOR_RANGE 3 $v]", Encode(query), "NOCONTENT");

        Assert.Equal(FindNearest(query, groups: 2), SearchHarnessExtensions.GetKeys(reply));
    }

    [Fact]
    public void The_copy_of_a_deleted_index_gives_its_memory_back()
    {
        using var store = CreateStore("HNSW");
        var budgetBytes = store.Store.State.Cache.Table.BudgetBytes;
        SearchNearest(store, CreateVector(), groups: 1);
        Assert.True(store.Store.State.Cache.Table.BudgetBytes < budgetBytes);

        store.Given("FT.DROPINDEX i");
        Link(store);

        Assert.Equal(budgetBytes, store.Store.State.Cache.Table.BudgetBytes);
    }

    private static byte[] Encode(float[] vector) => MemoryMarshal.AsBytes(vector.AsSpan()).ToArray();

    private static byte[][] Split(string text) => [.. text.Split(' ').Select(Encoding.UTF8.GetBytes)];

    private static byte[][] CreateSearch(string query, byte[] vector, string options) =>
        [.. Split("FT.SEARCH i"), Encoding.UTF8.GetBytes(query), .. Split($"{options} DIALECT 2 PARAMS 2 v"), vector];

    private static byte[][] CreateWrite(int number, float[] vector) =>
        [.. Split($"HSET k{number} of2 {number % 2} of3 {number % 3} of200 {number % 200} v"), Encode(vector)];

    private static Reply Search(CommandHarness store, string query, byte[] vector, string options) =>
        store.Execute(CreateSearch(query, vector, options));

    private static string[] SearchNearest(CommandHarness store, float[] query, int groups)
    {
        var filter = groups == 1 ? "*" : groups == 3 ? "@of3:[0 0]" : $"@of{groups}:{{0}}";
        var reply = Search(store, $"{filter}=>[KNN 10 @v $v EF_RUNTIME 20]", Encode(query), "NOCONTENT");
        return [.. SearchHarnessExtensions.GetKeys(reply)];
    }

    private static void Link(CommandHarness store)
    {
        var engine = (SearchEngine)store.Store.State.Indexer!;
        while (engine.Tidy())
        {
            engine.LinkVectors(CancellationToken.None);
        }
    }

    private float[] CreateVector() =>
        [.. Enumerable.Range(0, Dimensions).Select(i => _random.NextSingle() * 4 / (i + 2))];

    private CommandHarness CreateStore(string algorithm, int cacheBytes = 64 << 20)
    {
        var store = new CommandHarness(cacheBytes: cacheBytes);
        store.Given(
            "FT.CREATE i SCHEMA of2 TAG of3 NUMERIC of200 TAG "
            + $"v VECTOR {algorithm} 6 TYPE FLOAT32 DIM {Dimensions} DISTANCE_METRIC L2");
        Fill(store);
        return store;
    }

    private void Fill(CommandHarness store) => store.ExecuteTransaction(
        Enumerable.Range(0, Count).Select(number => CreateWrite(number, _vectors[$"k{number}"] = CreateVector())));

    private void Put(CommandHarness store, int number, float[] vector)
    {
        store.Execute(CreateWrite(number, vector));
        _vectors[$"k{number}"] = vector;
    }

    private double Distance(float[] query, string key) => query.Zip(_vectors[key], (a, b) => Math.Pow(a - b, 2)).Sum();

    private string[] FindNearest(float[] query, int groups) =>
    [
        .. _vectors.Keys.Where(key => int.Parse(key[1..], CultureInfo.InvariantCulture) % groups == 0)
            .OrderBy(key => Distance(query, key))
            .Take(10),
    ];

    private (double Recall, long Steps) Measure(CommandHarness store, int groups)
    {
        var queries = Enumerable.Range(0, 30).Select(_ => CreateVector());
        var recall = queries.Average(
            query => SearchNearest(store, query, groups).Intersect(FindNearest(query, groups)).Count() / 10.0);
        return (recall, store.Steps);
    }
}
