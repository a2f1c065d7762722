using System.Net.Http.Json;
using KvStore.Tests.ServiceDefaults;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.OutputCaching;
using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Client;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Scenarios for ASP.NET Core applications that run on several servers.</summary>
internal static class WebApplications
{
    /// <summary>The servers share sessions and the Data Protection key ring, so all recognize a visitor.</summary>
    public static async Task<Func<Task>> SessionsAsync(RedisTarget target)
    {
        var connection = await target.GetConnectionStringAsync();
        var redis = await ConnectionMultiplexer.ConnectAsync(connection);
        var first = await StartAsync();
        var second = await StartAsync();
        var browser = new HttpClient();
        Assert.Equal((1, 2, 3), (await VisitAsync(first), await VisitAsync(second), await VisitAsync(first)));

        return async () =>
        {
            using (redis)
            using (browser)
            await using (first)
            await using (second)
            await using (var third = await Eventually.SucceedsAsync(StartAsync))
            {
                Assert.Equal((4, 5, 6), (await VisitAsync(second), await VisitAsync(first), await VisitAsync(third)));
            }
        };

        Task<int> VisitAsync(TestService server) =>
            Eventually.SucceedsAsync(() => browser.GetFromJsonAsync<int>(server.Address));

        Task<TestService> StartAsync() => TestService.StartAsync(
            configure: builder =>
            {
                builder.Services.AddDataProtection().SetApplicationName("shop").PersistKeysToStackExchangeRedis(redis);
                builder.Services.AddStackExchangeRedisCache(options => options.Configuration = connection);
                builder.Services.AddSession();
            },
            map: app =>
            {
                app.UseSession();
                app.MapGet("/", async (HttpContext context) =>
                {
                    await context.Session.LoadAsync();
                    var visits = (context.Session.GetInt32("visits") ?? 0) + 1;
                    context.Session.SetInt32("visits", visits);
                    await context.Session.CommitAsync();
                    return visits;
                });
            });
    }

    /// <summary>
    /// A page that one server rendered is served from the cache by the other, until it is evicted.
    /// </summary>
    public static async Task<Func<Task>> OutputCacheAsync(RedisTarget target)
    {
        var connection = await target.GetConnectionStringAsync();
        var renderCount = 0;
        var first = await StartAsync();
        var second = await StartAsync();
        // The cache key includes the host.
        var browser = new HttpClient { DefaultRequestHeaders = { Host = "shop" } };
        await AssertEvictionAsync();

        return async () =>
        {
            using (browser)
            await using (first)
            await using (second)
            {
                await AssertEvictionAsync();
            }
        };

        // The library updates tags fire-and-forget. In a failover a page can lose its tag and then stay cached until it
        // expires, so each attempt uses a new page.
        Task AssertEvictionAsync() =>
            Eventually.IsTrueAsync("a cached page to be rendered again after its eviction", async () =>
            {
                var page = Guid.NewGuid();
                if (await ReadIfSharedAsync(page) is not { } before)
                {
                    return false;
                }

                await browser.DeleteAsync(first.Address);
                return await ReadIfSharedAsync(page) > before;
            });

        async Task<int?> ReadIfSharedAsync(Guid page)
        {
            var content = await ReadAsync(first, page);
            var isShared = content == await ReadAsync(second, page) && content == await ReadAsync(first, page);
            return isShared ? content : null;
        }

        Task<int> ReadAsync(TestService server, Guid page) =>
            browser.GetFromJsonAsync<int>($"{server.Address}/?page={page}");

        Task<TestService> StartAsync() => TestService.StartAsync(
            configure: builder => builder.Services
                .AddOutputCache()
                .AddStackExchangeRedisOutputCache(options => options.Configuration = connection),
            map: app =>
            {
                app.UseOutputCache();
                app.MapGet("/", () => Interlocked.Increment(ref renderCount))
                    .CacheOutput(policy => policy.Tag("news").Expire(TimeSpan.FromMinutes(5)));
                app.MapDelete("/", (IOutputCacheStore store) => store.EvictByTagAsync("news", CancellationToken.None));
            });
    }

    /// <summary>
    /// A message reaches the clients of both servers, each of which is connected to a different node.
    /// </summary>
    public static async Task<Func<Task>> SignalRAsync(RedisTarget target)
    {
        var servers = await Task.WhenAll(target.Cluster.Followers.Take(2).Select(StartAsync));
        var clients = await Task.WhenAll(servers.Select(async server =>
        {
            var client = new HubConnectionBuilder().WithUrl($"{server.Address}/chat").Build();
            await client.StartAsync();
            return client;
        }));
        await AssertDeliveredAsync(clients[0], clients[1]);
        await AssertDeliveredAsync(clients[1], clients[0]);

        return async () =>
        {
            await AssertDeliveredAsync(clients[0], clients[1]);
            await AssertDeliveredAsync(clients[1], clients[0]);
            await Task.WhenAll(clients.Select(client => client.DisposeAsync().AsTask()));
            await Task.WhenAll(servers.Select(server => server.DisposeAsync().AsTask()));
        };

        async Task AssertDeliveredAsync(HubConnection sender, HubConnection receiver)
        {
            var text = $"{Guid.NewGuid()}";
            var received = new TaskCompletionSource();
            using var subscription = receiver.On<string>("said", message =>
            {
                if (message == text)
                {
                    received.TrySetResult();
                }
            });
            await Eventually.IsTrueAsync("a message", async () =>
            {
                await sender.InvokeAsync("Say", text);
                await ((Task)received.Task).WaitAsync(TimeSpan.FromSeconds(1))
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                return received.Task.IsCompleted;
            });
        }

        Task<TestService> StartAsync(NodeEndpoint node) => TestService.StartAsync(
            configure: builder =>
                builder.Services.AddSignalR().AddStackExchangeRedis(target.GetAddress(node)),
            map: app => app.MapHub<Chat>("/chat"));
    }

    private sealed class Chat : Hub
    {
        public Task Say(string text) => Clients.All.SendAsync("said", text);
    }
}
