using StackExchange.Redis;

/// <summary>Starts the application once, with a single node.</summary>
public sealed class ShopFixture : IAsyncLifetime
{
    public DistributedApplication App { get; private set; } = null!;

    public ConnectionMultiplexer Redis { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(4));
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Shop_AppHost>();
        builder.CreateResourceBuilder<KvStoreResource>("kvstore").WithFollowers(0);
        App = await builder.BuildAsync();
        await App.StartAsync(timeout.Token);
        await App.ResourceNotifications.WaitForResourceHealthyAsync("shop", timeout.Token);
        var connectionString = await App.GetConnectionStringAsync("kvstore");
        Redis = await ConnectionMultiplexer.ConnectAsync($"{connectionString},allowAdmin=true,connectTimeout=60000");
    }

    // The reader endpoint is a replica, which refuses writes. With shards, there is one primary for each.
    public Task ResetAsync() => Task.WhenAll(
        Redis.GetServers().Where(server => !server.IsReplica).Select(server => server.FlushAllDatabasesAsync()));

    public async ValueTask DisposeAsync()
    {
        Redis?.Dispose();
        await App.DisposeAsync();
    }
}
