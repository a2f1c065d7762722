using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

// Each test class starts a cluster.
[assembly: Xunit.v3.Parallelization(Mode = Xunit.Sdk.ParallelMode.None)]

/// <summary>Runs the sample application against the packed KvStore.Hosting package.</summary>
public sealed partial class ShopTests
{
    private const int TimeoutMs = 300_000;

    [Fact(Timeout = TimeoutMs)]
    public async Task The_session_and_the_visitor_count_survive_a_leader_crash()
    {
        var cancellation = TestContext.Current.CancellationToken;
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Shop_AppHost>(cancellation);
        await using var app = await builder.BuildAsync(cancellation);
        await app.StartAsync(cancellation);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("shop", cancellation);
        using var browser = new HttpClient { BaseAddress = app.GetEndpoint("shop") };
        using var form = new FormUrlEncodedContent([new("name", "Ana")]);
        var signIn = await browser.PostAsync("/name", form, cancellation);
        Assert.Contains("Hello, Ana", await signIn.Content.ReadAsStringAsync(cancellation), StringComparison.Ordinal);

        var crash = await app.ResourceCommands.ExecuteCommandAsync("kvstore-leader", "crash", cancellation);
        Assert.True(crash.Success, crash.Message);
        var page = await browser.GetStringAsync("/", cancellation);

        Assert.Contains("Hello, Ana", page, StringComparison.Ordinal);
        Assert.Equal("2", VisitorCountRegex().Match(page).Value);

        // The cache is a database of its own, whose policy the new leader applies too.
        var connectionString = await app.GetConnectionStringAsync("cache", cancellation);
        using var cache = await ConnectionMultiplexer.ConnectAsync($"{connectionString},allowAdmin=true");
        Assert.True(await cache.GetDatabase().KeyExistsAsync("offer"));
        Assert.False(await cache.GetDatabase().KeyExistsAsync("visitors"));
        var info = await cache.GetDatabase().ScriptEvaluateAsync("return redis.call('INFO', 'memory')");
        Assert.Contains("maxmemory_policy:allkeys-lru", $"{info}", StringComparison.Ordinal);
    }

    [Fact(Timeout = TimeoutMs)]
    public async Task Two_clusters_in_one_application_have_separate_data_and_TLS_settings()
    {
        var cancellation = TestContext.Current.CancellationToken;
        const string PlaintextCluster = "kvstore";
        const string TlsCluster = "secure";
        using var certificate = CreateSelfSignedCertificate();
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Shop_AppHost>(cancellation);
#pragma warning disable ASPIRECERTIFICATES001 // The certificate methods are experimental.
        builder.AddKvStore(TlsCluster).WithFollowers(1).WithFollowers(2).WithHttpsCertificate(certificate);

        // By default, a cluster uses TLS on a machine that trusts the developer certificate.
        builder.CreateResourceBuilder<KvStoreResource>(PlaintextCluster).WithFollowers(2).WithoutHttpsCertificate();
#pragma warning restore ASPIRECERTIFICATES001
        await using var app = await builder.BuildAsync(cancellation);
        await app.StartAsync(cancellation);

        foreach (var name in new[] { PlaintextCluster, TlsCluster })
        {
            await app.ResourceNotifications.WaitForResourceHealthyAsync(name, cancellation);
            var options = ConfigurationOptions.Parse((await app.GetConnectionStringAsync(name, cancellation))!);
            options.CertificateValidation += (_, remote, _, _) => remote?.GetCertHashString() == certificate.Thumbprint;
            Assert.Equal(name == TlsCluster, options.Ssl);
            using var redis = await ConnectionMultiplexer.ConnectAsync(options);
            Assert.True(await redis.GetDatabase().StringSetAsync("name", name, when: When.NotExists));
            Assert.Equal(name, (string?)await redis.GetDatabase().StringGetAsync("name", CommandFlags.DemandReplica));
            var primary = redis.GetServers().Single(server => !server.IsReplica);
            Assert.Equal(app.GetEndpoint($"{name}-primary", "redis").Port, GetPort(primary.EndPoint));
        }
    }

    [Fact(Timeout = TimeoutMs)]
    public async Task AddRedisClient_reaches_every_shard_with_TLS_and_a_password()
    {
        var cancellation = TestContext.Current.CancellationToken;
        using var certificate = CreateSelfSignedCertificate();
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Shop_AppHost>(cancellation);
        var kvstore = builder.CreateResourceBuilder<KvStoreResource>("kvstore").WithFollowers(0);
#pragma warning disable ASPIRECERTIFICATES001 // WithHttpsCertificate is experimental.
        kvstore.WithShards(2).WithHttpsCertificate(certificate);
#pragma warning restore ASPIRECERTIFICATES001
        await using var app = await builder.BuildAsync(cancellation);
        await app.StartAsync(cancellation);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("cache", cancellation);
        var client = Host.CreateEmptyApplicationBuilder(settings: null);
        client.Configuration["ConnectionStrings:cache"] = await app.GetConnectionStringAsync("cache", cancellation);
        client.AddRedisClient("cache", configureOptions: options =>
        {
            Assert.True(options is { Ssl: true, Password.Length: > 0, DefaultDatabase: 1 });
            options.ConnectTimeout = options.SyncTimeout = 60_000;
            options.CertificateValidation += (_, remote, _, _) => remote?.GetCertHashString() == certificate.Thumbprint;
        });
        using var host = client.Build();
        var cache = host.Services.GetRequiredService<IConnectionMultiplexer>().GetDatabase();

        Assert.Equal(1, await cache.StringIncrementAsync("a"));
        Assert.Equal(1, await cache.StringIncrementAsync("b"));

        Assert.NotEqual(await cache.IdentifyEndpointAsync("a"), await cache.IdentifyEndpointAsync("b"));
    }

    private static int GetPort(EndPoint address) => (address as DnsEndPoint)?.Port ?? ((IPEndPoint)address).Port;

    private static X509Certificate2 CreateSelfSignedCertificate()
    {
        using var key = RSA.Create();
        var request = new CertificateRequest("CN=localhost", key, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        return request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
    }

    [GeneratedRegex("(?<=id=\"visitors\">)[0-9]+")]
    private static partial Regex VisitorCountRegex();
}
