using System.Text.RegularExpressions;

/// <summary>Each test starts with an empty store, which the shop fills with its first products.</summary>
public sealed partial class SearchTests(ShopFixture shop) : IClassFixture<ShopFixture>, IAsyncLifetime
{
    public async ValueTask InitializeAsync() => await shop.ResetAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Theory]
    [InlineData("tea", "", "Green tea, Black tea with bergamot, Tea cups")]
    [InlineData("tea", "dishes", "Tea cups")]
    [InlineData("", "dishes", "Tea cups, Coffee pot")]
    [InlineData("roasting coffees", "", "Roasted coffee")]
    [InlineData("green) | (pot", "", "")]
    public async Task A_search_lists_the_matching_products_by_price(string words, string category, string names) =>
        Assert.Equal(names, await SearchAsync(words, category));

    [Fact]
    public async Task The_next_search_finds_a_new_product()
    {
        Assert.Equal("", await SearchAsync("mint", "drinks"));

        await shop.Redis.GetDatabase().HashSetAsync(
            "product:mint", [new("name", "Mint tea"), new("category", "drinks"), new("price", 2)]);

        Assert.Equal("Mint tea", await SearchAsync("mint", "drinks"));
    }

    [Fact]
    public async Task A_missing_index_is_created_again_without_undoing_changes()
    {
        Assert.Equal("Green tea", await SearchAsync("green", ""));

        await shop.Redis.GetDatabase().HashSetAsync("product:0", "name", "Green tea in bags");
        await shop.Redis.GetDatabase().ExecuteAsync("FT.DROPINDEX", "products");

        Assert.Equal("Green tea in bags", await SearchAsync("green", ""));
    }

    [GeneratedRegex("(?<=<li>)[^:]+")]
    private static partial Regex ProductNameRegex();

    private async Task<string> SearchAsync(string words, string category)
    {
        using var browser = shop.App.CreateHttpClient("shop");
        var page = await browser.GetStringAsync($"/products?words={Uri.EscapeDataString(words)}&category={category}");
        return string.Join(", ", ProductNameRegex().Matches(page));
    }
}
