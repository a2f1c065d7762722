using StackExchange.Redis;

namespace KvStore.Tests.Api;

/// <summary>TLS between nodes, for HTTP clients and for Redis clients.</summary>
[Trait(Speed.Trait, Speed.Medium)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class TlsTests : IDisposable
{
    private const string Host = "127.0.0.1";

    private readonly TestCertificateAuthority _authority = new("trusted authority");

    public void Dispose() => _authority.Dispose();

    [Fact]
    public async Task HTTP_and_Redis_clients_read_and_write_over_TLS()
    {
        await using var cluster = await TestCluster.StartAsync(CreateCluster(size: 2));
        (await cluster.Client.PutKeyAsync("city", "Soroca")).AssertOk();

        var options = new ConfigurationOptions
        {
            Ssl = true,
            ConnectTimeout = 60_000,
            SyncTimeout = 60_000,
            EndPoints = { { Host, cluster.GetRedisPort("leader") } },
        };
        options.TrustIssuer(_authority.CaCertificateFile);
        await using var redis = await ConnectionMultiplexer.ConnectAsync(options);
        var database = redis.GetDatabase();
        Assert.Equal("Soroca", (string?)await database.StringGetAsync("city"));

        // Values of up to 1 MiB span many TLS records.
        var padding = new string('x', (1 << 20) - 2);
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => database.StringSetAsync($"large/{i}", $"{i}{padding}")));
        Assert.Equal($"19{padding}", (string?)await database.StringGetAsync("large/19"));
    }

    [Fact]
    public async Task A_plaintext_Redis_client_gets_an_error_and_is_disconnected()
    {
        await using var cluster = await TestCluster.StartAsync(CreateCluster(size: 2));
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        Assert.StartsWith(
            "-ERR This port requires TLS", await client.ExecuteAsync("GET city"), StringComparison.Ordinal);
        Assert.Null(await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_node_presents_its_intermediate_certificate_when_it_connects_to_a_peer()
    {
        using var intermediate = new TestCertificateAuthority("intermediate authority", root: _authority);
        await using var cluster = CreateCluster(size: 2);

        // follower1 cannot dial the leader, which is therefore the TLS client.
        var nodes = $"leader=https://{Host}:{FreePort.Next()},follower1={cluster.GetUrl("follower1")}";
        await cluster.StartNodeAsync("follower1", new() { ["NODES"] = nodes });
        await cluster.StartNodeAsync("leader", intermediate.IssueNodeSettings(Host));

        await cluster.WaitUntilHealthyAsync();
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task A_node_with_an_invalid_certificate_is_refused_with_the_reason_until_the_file_is_replaced()
    {
        using var untrusted = new TestCertificateAuthority("untrusted authority");
        var yesterday = DateTimeOffset.UtcNow.AddDays(-1);
        (string NodeId, Dictionary<string, string> Settings, string Reason)[] cases =
        [
            ("follower3", untrusted.IssueNodeSettings(Host), "was not issued by a trusted CA"),
            ("follower4", _authority.IssueNodeSettings("127.0.0.2"), $"is not valid for {Host}"),
            ("follower5", _authority.IssueNodeSettings(Host, notAfter: yesterday), "expired on"),
        ];
        await using var cluster = await TestCluster.StartAsync(CreateCluster(size: 6));

        foreach (var (nodeId, settings, reason) in cases)
        {
            settings["TLS_CA_CERT_FILE"] = _authority.CaCertificateFile;
            await cluster.StopNodeAsync(nodeId);
            await cluster.StartNodeAsync(nodeId, settings);
            await cluster.WaitForFollowerCauseAsync(nodeId, reason);
        }

        foreach (var (_, settings, _) in cases)
        {
            _authority.WriteCertificate(settings["TLS_CERT_FILE"], Host);
        }

        await cluster.WaitUntilHealthyAsync();
    }

    [Fact]
    public async Task A_node_that_was_refused_as_the_TLS_client_presents_its_replaced_certificate()
    {
        using var untrusted = new TestCertificateAuthority("untrusted authority");
        var settings = untrusted.IssueNodeSettings(Host);
        settings["TLS_CA_CERT_FILE"] = _authority.CaCertificateFile;
        await using var cluster = await TestCluster.StartAsync(CreateCluster(size: 2));
        await cluster.StopNodeAsync("leader");
        var refused = await cluster.StartNodeAsync("leader", settings);
        await Eventually.IsTrueAsync(
            "the node is refused",
            async () => (await refused.Client.FetchAsync("/replication")).Text
                .Contains("was not issued by a trusted CA", StringComparison.Ordinal));

        _authority.WriteCertificate(settings["TLS_CERT_FILE"], Host);

        await cluster.WaitUntilHealthyAsync();
    }

    private TestCluster CreateCluster(int size) =>
        new() { Size = size, Scheme = "https", Settings = _authority.IssueNodeSettings(Host) };
}
