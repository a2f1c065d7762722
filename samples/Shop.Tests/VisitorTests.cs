/// <summary>Each test starts with an empty store.</summary>
public sealed class VisitorTests(ShopFixture shop) : IClassFixture<ShopFixture>, IAsyncLifetime
{
    public async ValueTask InitializeAsync() => await shop.ResetAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task Every_visit_is_counted(int visits)
    {
        using var browser = shop.App.CreateHttpClient("shop");

        await Task.WhenAll(Enumerable.Range(0, visits).Select(_ => browser.GetStringAsync("/")));

        Assert.Equal(visits, (int)await shop.Redis.GetDatabase().StringGetAsync("visitors"));
    }
}
