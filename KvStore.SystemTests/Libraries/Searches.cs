using System.Runtime.InteropServices;
using NRedisStack;
using NRedisStack.RedisStackCommands;
using NRedisStack.Search;
using NRedisStack.Search.Aggregation;
using NRedisStack.Search.Literals.Enums;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>A scenario for NRedisStack, which parses the replies of the search commands in either protocol.</summary>
internal static class Searches
{
    private static readonly Product[] Products =
    [
        new("green tea", "drink", 3, [0, 0]),
        new("black tea with milk", "drink", 4, [1, 0]),
        new("cups for tea", "dish", 12, [0, 2]),
        new("roasted coffee", "drink", 7, [3, 0]),
        new("walnut cake", "food", 5, [0, 4]),
    ];

    public static async Task<Func<Task>> NRedisStackAsync(RedisTarget target, RedisProtocol protocol)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(
            await target.GetConnectionStringAsync(), options => options.Protocol = protocol);
        Assert.All(redis.GetServers().Where(each => each.IsConnected), each => Assert.Equal(protocol, each.Protocol));
        var database = redis.GetDatabase();
        var search = database.FT();
        var index = $"products-{protocol}";
        var alias = $"{index}-alias";
        await CreateAsync(database, index);
        Assert.True(await search.AliasAddAsync(alias, index));
        await VerifyAsync();

        return async () =>
        {
            using (redis)
            {
                Assert.True(await target.WriteAfterFailoverAsync(() => search.AliasUpdateAsync($"{alias}-2", index)));
                Assert.Equal(index, (await search.InfoAsync($"{alias}-2")).IndexName);
                await VerifyAsync();

                Assert.True(await search.AlterAsync(index, new Schema().AddNumericField("stock")));
                Assert.Equal("roasted coffee", await FindAsync(search, alias, new Query("@stock:[30 30]")));

                Assert.True(await search.AliasDelAsync(alias));
                var error = await Assert.ThrowsAsync<RedisServerException>(() => search.InfoAsync(alias));
                Assert.Contains("no such index", error.Message, StringComparison.Ordinal);
                Assert.True(await search.DropIndexAsync(index, dd: true));
                Assert.False(await database.KeyExistsAsync($"{index}:0"));
            }
        };

        async Task VerifyAsync()
        {
            var info = await search.InfoAsync(alias);
            Assert.Equal(index, info.IndexName);
            Assert.Equal(Products.Length, info.NumDocs);
            Assert.Equal(["name", "kind", "price", "vector"], info.Attributes.Select(field => $"{field["attribute"]}"));
            await VerifySearchesAsync(search, alias);
            await VerifyVectorsAsync(search, index);
            await VerifyAggregationsAsync(search, index);
        }
    }

    private static async Task CreateAsync(IDatabase database, string index)
    {
        var schema = new Schema()
            .AddTextField("name")
            .AddTagField("kind")
            .AddNumericField("price", sortable: true)
            .AddVectorField(
                "vector",
                Schema.VectorField.VectorAlgo.HNSW,
                new() { ["TYPE"] = "FLOAT32", ["DIM"] = 2, ["DISTANCE_METRIC"] = "L2" });
        var options = new FTCreateParams().On(IndexDataType.HASH).Prefix($"{index}:");
        Assert.True(await database.FT().CreateAsync(index, options, schema));
        foreach (var (number, product) in Products.Index())
        {
            await database.HashSetAsync(
                $"{index}:{number}",
                [
                    new("name", product.Name),
                    new("kind", product.Kind),
                    new("price", product.Price),
                    new("vector", ToBytes(product.Vector)),
                    new("stock", 10 * number),
                ]);
        }
    }

    private static async Task VerifySearchesAsync(SearchCommands search, string index)
    {
        var cheapDrinks = new Query("@kind:{$kind} @price:[-inf (7]").AddParam("kind", "drink");
        Assert.Equal("green tea, black tea with milk", await FindAsync(search, index, cheapDrinks.SetSortBy("price")));
        Assert.Equal("cups for tea", await FindAsync(search, index, new Query("cup -@kind:{drink}")));

        var page = await search.SearchAsync(index, new Query("tea").SetSortBy("price", ascending: false).Limit(1, 1));
        Assert.Equal(3, page.TotalResults);
        Assert.Equal(4, (int)Assert.Single(page.Documents)["price"]);

        var ranked = (await search.SearchAsync(index, new Query("green | tea").SetWithScores())).Documents;
        Assert.Equal("green tea", ranked[0]["name"]);
        Assert.True(ranked[0].Score > ranked[1].Score);
    }

    // Semantic Kernel's connector and RedisVL write their queries in these forms.
    private static async Task VerifyVectorsAsync(SearchCommands search, string index)
    {
        const string Nearest = "=>[KNN 2 @vector $origin AS distance]";
        const string InRange = "@vector:[VECTOR_RANGE 9 $origin]=>{$YIELD_DISTANCE_AS: distance}";
        Assert.Equal([0, 1], await GetDistancesAsync($"*{Nearest}"));
        Assert.Equal([4, 9], await GetDistancesAsync($"@price > 5{Nearest}"));
        Assert.Equal([4, 16], await GetDistancesAsync($"(-@kind:{{\"drink\"}}){Nearest}"));
        Assert.Equal([0, 1, 9], await GetDistancesAsync($"({InRange} @kind:{{drink}})"));

        async Task<List<double>> GetDistancesAsync(string text)
        {
            var query = new Query(text).AddParam("origin", ToBytes([0, 0])).SetSortBy("distance").SetWithScores();
            var result = await search.SearchAsync(index, query.Dialect(2));
            return result.Documents.ConvertAll(document => (double)document["distance"]);
        }
    }

    private static async Task VerifyAggregationsAsync(SearchCommands search, string index)
    {
        var sums = await search.AggregateAsync(index, CreateRequest());
        var groups = Enumerable.Range(0, (int)sums.TotalResults).Select(sums.GetRow);
        Assert.Equal(["drink 14", "dish 12", "food 5"], groups.Select(row => $"{row["kind"]} {row["sum"]}"));

        var rows = await search.AggregateAsyncEnumerable(index, CreateRequest().Cursor(count: 2)).ToListAsync();
        Assert.Equal([14, 12, 5], rows.Select(row => row.GetLong("sum")));

        // A full page leaves the cursor open, even if it is the last.
        var fullPage = await search.AggregateAsync(index, CreateRequest().Cursor(count: 3));
        Assert.True(await search.CursorDelAsync(fullPage));
        var error = await Assert.ThrowsAsync<RedisServerException>(() => search.CursorReadAsync(fullPage));
        Assert.Contains("Cursor not found", error.Message, StringComparison.Ordinal);

        static AggregationRequest CreateRequest() => new AggregationRequest()
            .GroupBy("@kind", Reducers.Sum("@price").As("sum"))
            .SortBy(SortedField.Desc("@sum"));
    }

    private static async Task<string> FindAsync(SearchCommands search, string index, Query query) =>
        string.Join(", ", (await search.SearchAsync(index, query)).Documents.Select(document => document["name"]));

    private static byte[] ToBytes(float[] vector) => MemoryMarshal.AsBytes(vector.AsSpan()).ToArray();

    private sealed record Product(string Name, string Kind, int Price, float[] Vector);
}
