using NRedisStack.RedisStackCommands;
using NRedisStack.Search;
using StackExchange.Redis;

namespace Shop;

/// <summary>The products: one hash for each, and a search index on them.</summary>
internal sealed class Catalog(IConnectionMultiplexer redis)
{
    private const string Index = "products";
    private const string KeyPrefix = "product:";
    private const string FilledKey = "catalog-filled";

    private static readonly Product[] FirstProducts =
    [
        new("Green tea", "drinks", 3),
        new("Black tea with bergamot", "drinks", 4),
        new("Roasted coffee", "drinks", 7),
        new("Tea cups", "dishes", 12),
        new("Coffee pot", "dishes", 25),
    ];

    private readonly IDatabase _database = redis.GetDatabase();

    /// <summary>Returns the ten cheapest products with some words in their name, optionally of one category.</summary>
    public async Task<List<Product>> SearchAsync(string? words, string? category)
    {
        // What the visitor has typed goes into parameters, so that it is never taken for the query's syntax.
        var wordFilter = string.IsNullOrWhiteSpace(words) ? "*" : "@name:$words";
        var categoryFilter = string.IsNullOrEmpty(category) ? "" : "@category:{$category}";
        var query = new Query($"{wordFilter} {categoryFilter}")
            .AddParam("words", words ?? "")
            .AddParam("category", category ?? "")
            .SetSortBy("price");

        SearchResult result;
        try
        {
            result = await _database.FT().SearchAsync(Index, query);
        }
        catch (RedisServerException e) when (e.Message.Contains("no such index", StringComparison.Ordinal))
        {
            await CreateAsync();
            result = await _database.FT().SearchAsync(Index, query);
        }

        return result.Documents.ConvertAll(
            found => new Product($"{found["name"]}", $"{found["category"]}", (decimal)found["price"]));
    }

    // The index comes last, so whoever finds it also finds all products.
    private async Task CreateAsync()
    {
        // Only a new store is filled. One that has merely lost its index, as in an import, keeps its products.
        var transaction = _database.CreateTransaction();
        transaction.AddCondition(Condition.KeyNotExists(FilledKey));
        _ = transaction.StringSetAsync(FilledKey, true);
        foreach (var (number, product) in FirstProducts.Index())
        {
            _ = transaction.HashSetAsync(
                $"{KeyPrefix}{number}",
                [new("name", product.Name), new("category", product.Category), new("price", (double)product.Price)]);
        }

        await transaction.ExecuteAsync();
        try
        {
            var schema = new Schema().AddTextField("name").AddTagField("category").AddNumericField("price");
            await _database.FT().CreateAsync(Index, new FTCreateParams().Prefix(KeyPrefix), schema);
        }
        catch (RedisServerException e) when (e.Message == "Index already exists")
        {
            // Another request was faster.
        }
    }

    internal sealed record Product(string Name, string Category, decimal Price);
}
