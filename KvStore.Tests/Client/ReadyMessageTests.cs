using KvStore.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace KvStore.Tests.Client;

/// <summary>What the ready message tells a new user about connecting.</summary>
public sealed class ReadyMessageTests
{
    [Fact]
    public async Task StackExchange_Redis_and_AddRedisClient_connect_with_the_printed_connection_string()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        await using var proxy = await cluster.StartProxyAsync();
        var connectionString = GetPrintedConnectionString($"redis://{proxy.RedisAddress}");
        var builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.Configuration["ConnectionStrings:kvstore"] = connectionString;
        builder.AddRedisClient("kvstore");
        using var host = builder.Build();

        await using var plain = await ConnectionMultiplexer.ConnectAsync(connectionString);
        var injected = host.Services.GetRequiredService<IConnectionMultiplexer>();

        Assert.Equal(1, await plain.GetDatabase().StringIncrementAsync("n"));
        Assert.Equal(2, await injected.GetDatabase().StringIncrementAsync("n"));
    }

    [Fact]
    public void The_connection_string_of_a_TLS_endpoint_turns_TLS_on()
    {
        var options = ConfigurationOptions.Parse(GetPrintedConnectionString("rediss://localhost:6390"));

        Assert.True(options.Ssl);
        Assert.Equal(new System.Net.DnsEndPoint("localhost", 6390), Assert.Single(options.EndPoints));
    }

    [Theory]
    [InlineData(false, "db:6390,db:6391,ssl=true,")]
    [InlineData(true, "db:6390,ssl=true,")]
    public void The_connection_string_lists_the_reader_endpoint_unless_shards_do(bool isSharded, string expected)
    {
        var message = new ReadyMessage("rediss://db:6390", "http://db", "http://page", DashboardLink: null, Lag: null)
        {
            ReaderUrl = "rediss://db:6391",
            IsSharded = isSharded,
        };

        Assert.StartsWith(expected, message.ConnectionString, StringComparison.Ordinal);
        Assert.Equal(isSharded ? 1 : 2, ConfigurationOptions.Parse(message.ConnectionString).EndPoints.Count);
        Assert.Contains("  Redis reader   rediss://db:6391", message.ToString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("localhost:6390")]
    [InlineData("10.0.0.1:6390")]
    [InlineData("redis://host:port")]
    [InlineData("ask the operator")]
    public void An_address_that_is_no_Redis_URL_is_printed_as_it_is(string address) =>
        Assert.Equal(address, GetPrintedConnectionString(address));

    [Theory]
    [InlineData(1000, true)]
    [InlineData(50, false)]
    public void A_lag_that_outlasts_the_timeout_of_valkey_glide_is_pointed_out(int maxDelayMs, bool isExpected)
    {
        var text = Print("redis://localhost:6390", new LagInfo(0, maxDelayMs));

        Assert.Equal(isExpected, text.Contains("requestTimeout", StringComparison.Ordinal));
    }

    private static string Print(string redisUrl, LagInfo? lag) =>
        new ReadyMessage(redisUrl, "http://primary", "http://page", DashboardLink: null, lag).ToString();

    private static string GetPrintedConnectionString(string redisUrl) =>
        Print(redisUrl, lag: null).Split("Redis in .NET")[1].Split('\n')[0].Trim();
}
