using System.Net.Http.Json;
using KvStore.Tests.Integration;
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

/// <summary>Two servers of one site, of which each request may reach another.</summary>
internal static class WebApplications
{
    /// <summary>A visitor is known on both: they share the sessions, and the keys by which cookies are read.</summary>
    public static async Task<Func<Task>> KeepSessionsAsync(Cluster cluster)
    {
        var connection = await cluster.GetRedisConnectionStringAsync();
        var redis = await ConnectionMultiplexer.ConnectAsync(connection);
        var one = await StartAsync();
        var other = await StartAsync();
        var browser = new HttpClient();
        Assert.Equal((1, 2, 3), (await VisitAsync(one), await VisitAsync(other), await VisitAsync(one)));

        return async () =>
        {
            using (redis)
            using (browser)
            await using (one)
            await using (other)
            await using (var third = await Eventually.SucceedsAsync(StartAsync))
            {
                Assert.Equal((4, 5, 6), (await VisitAsync(other), await VisitAsync(one), await VisitAsync(third)));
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
    /// A page that one has made comes from the cache on the other, until somebody says that it is old.
    /// </summary>
    public static async Task<Func<Task>> CacheOutputAsync(Cluster cluster)
    {
        var connection = await cluster.GetRedisConnectionStringAsync();
        var made = 0;
        var one = await StartAsync();
        var other = await StartAsync();
        // Pages of two addresses are two pages.
        var browser = new HttpClient { DefaultRequestHeaders = { Host = "shop" } };
        await ChangesAsync();

        return async () =>
        {
            using (browser)
            await using (one)
            await using (other)
            {
                await ChangesAsync();
            }
        };

        // The library does not wait for the replies about tags. In a failover a page may lose its tag, and then stays
        // in the cache until it ends: so each try has a page of its own.
        Task ChangesAsync() => Eventually.IsTrueAsync("a page that both servers cache, and then a new one", async () =>
        {
            var page = Guid.NewGuid();
            if (await SharedAsync(page) is not { } before)
            {
                return false;
            }

            await browser.DeleteAsync(one.Address);
            return await SharedAsync(page) > before;
        });

        async Task<int?> SharedAsync(Guid page) =>
            await ReadAsync(one, page) is var now
                && now == await ReadAsync(other, page)
                && now == await ReadAsync(one, page) ? now : null;

        Task<int> ReadAsync(TestService server, Guid page) =>
            browser.GetFromJsonAsync<int>($"{server.Address}/?page={page}");

        Task<TestService> StartAsync() => TestService.StartAsync(
            configure: builder => builder.Services
                .AddOutputCache()
                .AddStackExchangeRedisOutputCache(options => options.Configuration = connection),
            map: app =>
            {
                app.UseOutputCache();
                app.MapGet("/", () => Interlocked.Increment(ref made))
                    .CacheOutput(policy => policy.Tag("news").Expire(TimeSpan.FromMinutes(5)));
                app.MapDelete("/", (IOutputCacheStore store) => store.EvictByTagAsync("news", CancellationToken.None));
            });
    }

    /// <summary>
    /// Whoever is connected to one hears who is connected to the other. Each server knows another node.
    /// </summary>
    public static async Task<Func<Task>> SendMessagesAsync(Cluster cluster)
    {
        var servers = await Task.WhenAll(cluster.Followers.Take(2).Select(StartAsync));
        var clients = await Task.WhenAll(servers.Select(async server =>
        {
            var client = new HubConnectionBuilder().WithUrl($"{server.Address}/chat").Build();
            await client.StartAsync();
            return client;
        }));
        await HearAsync(clients[0], clients[1]);
        await HearAsync(clients[1], clients[0]);

        return async () =>
        {
            await HearAsync(clients[0], clients[1]);
            await HearAsync(clients[1], clients[0]);
            await Task.WhenAll(clients.Select(client => client.DisposeAsync().AsTask()));
            await Task.WhenAll(servers.Select(server => server.DisposeAsync().AsTask()));
        };

        async Task HearAsync(HubConnection speaker, HubConnection listener)
        {
            var text = $"{Guid.NewGuid()}";
            var heard = new TaskCompletionSource();
            using var subscription = listener.On<string>("said", said => (said == text ? heard : new()).TrySetResult());
            await Eventually.IsTrueAsync("a message", async () =>
            {
                await speaker.InvokeAsync("Say", text);
                await Task.WhenAny(heard.Task, Task.Delay(TimeSpan.FromSeconds(1)));
                return heard.Task.IsCompleted;
            });
        }

        Task<TestService> StartAsync(string node) => TestService.StartAsync(
            configure: builder =>
                builder.Services.AddSignalR().AddStackExchangeRedis(cluster.GetRedisAddress(node).Authority),
            map: app => app.MapHub<Chat>("/chat"));
    }

    private sealed class Chat : Hub
    {
        public Task Say(string text) => Clients.All.SendAsync("said", text);
    }
}
