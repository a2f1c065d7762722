// A shop that keeps all of its state in KvStore: searchable products, a visitor counter, sessions and a cache. It keeps
// working when the leader is killed.
using System.Net;
using Microsoft.Extensions.Caching.Distributed;
using OpenTelemetry;
using OpenTelemetry.Trace;
using Shop;
using StackExchange.Redis;

var offerCacheOptions = new DistributedCacheEntryOptions { AbsoluteExpirationRelativeToNow = TimeSpan.FromMinutes(1) };

var builder = WebApplication.CreateBuilder(args);
builder.Services.AddOpenTelemetry().WithTracing(tracing => tracing.AddAspNetCoreInstrumentation()).UseOtlpExporter();

// A failover is only a pause, so the shop needs no retries. The connection strings have a timeout that outlasts it.
builder.AddRedisClient("kvstore");
builder.Services.AddStackExchangeRedisCache(
    cache => cache.Configuration = builder.Configuration.GetConnectionString("cache"));
builder.Services.AddSession();
builder.Services.AddSingleton<Catalog>();

var app = builder.Build();
app.UseSession();

app.MapGet("/", async (HttpContext context, IConnectionMultiplexer redis, IDistributedCache cache) =>
{
    await context.Session.LoadAsync();
    var visitors = await redis.GetDatabase().TracedAsync(database => database.StringIncrementAsync("visitors"));
    var name = context.Session.GetString("name");
    var offer = await cache.GetStringAsync("offer");
    if (offer is null)
    {
        offer = $"tea (cached at {DateTime.UtcNow:HH:mm:ss})";
        await cache.SetStringAsync("offer", offer, offerCacheOptions);
    }

    return Results.Content($"""
        <!DOCTYPE html>
        <title>Shop</title>
        <h1>Hello, {WebUtility.HtmlEncode(name ?? "guest")}</h1>
        <p>You are visitor <b id="visitors">{visitors}</b>. Today's offer: {offer}.</p>
        <form method="post" action="/name"><input name="name" placeholder="Your name"> <button>Sign in</button></form>
        <form action="/products">
          <input type="search" name="words" placeholder="Find a product">
          <select name="category"><option value="">all<option>drinks<option>dishes</select>
          <button>Search</button>
        </form>
        """, "text/html; charset=utf-8");
});

app.MapGet("/products", async (string? words, string? category, Catalog catalog) =>
{
    var products = await catalog.SearchAsync(words, category);
    var items = products.Select(product => $"<li>{WebUtility.HtmlEncode(product.Name)}: €{product.Price}</li>");
    return Results.Content($"""
        <!DOCTYPE html>
        <title>Products</title>
        <h1>{(products.Count > 0 ? "Products" : "No product matches")}</h1>
        <ul>{string.Concat(items)}</ul>
        """, "text/html; charset=utf-8");
});

app.MapPost("/name", async (HttpContext context) =>
{
    await context.Session.LoadAsync();
    context.Session.SetString("name", $"{context.Request.Form["name"]}");
    await context.Session.CommitAsync();
    return Results.Redirect("/");
});

app.Run();
