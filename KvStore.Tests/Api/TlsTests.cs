using System.Net;
using KvStore.Tests.Redis;
using StackExchange.Redis;

namespace KvStore.Tests.Api;

/// <summary>Nodes with certificates: to one another, over HTTP, and to Redis clients.</summary>
public sealed class TlsTests : IAsyncLifetime, IDisposable
{
    private const string Address = "127.0.0.1";

    private readonly TestCertificateAuthority _files = new("our authority");
    private TestCluster _cluster = null!;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(
        new TestCluster { Size = 3, Scheme = "https", Settings = _files.IssueNodeSettings(Address) });

    public Task DisposeAsync() => _cluster.DisposeAsync();

    public void Dispose() => _files.Dispose();

    [Fact]
    public async Task Clients_of_both_protocols_read_and_write()
    {
        (await _cluster.Client.PutKeyAsync("city", "Soroca")).AssertJson(HttpStatusCode.OK);

        var options = new ConfigurationOptions
        {
            Ssl = true,
            AsyncTimeout = 60_000,
            EndPoints = { { Address, _cluster.GetRedisPort("leader") } }
        };
        options.TrustIssuer(_files.CaCertificateFile);
        await using var redis = await ConnectionMultiplexer.ConnectAsync(options);
        var keys = redis.GetDatabase();
        Assert.Equal("Soroca", (string?)await keys.StringGetAsync("city"));
        var large = new string('x', 1 << 20);
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => keys.StringSetAsync($"large/{i}", $"{i}{large[2..]}")));
        Assert.Equal($"19{large[2..]}", (string?)await keys.StringGetAsync("large/19"));
    }

    [Fact]
    public async Task Who_comes_without_TLS_is_told_so()
    {
        using var client = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));

        Assert.StartsWith("-ERR This port has TLS", await client.ExecuteAsync("GET city"), StringComparison.Ordinal);
        Assert.Null(await client.ReadReplyAsync());
    }

    [Fact]
    public async Task Who_calls_brings_the_certificates_between_its_own_and_the_authority()
    {
        using var between = new TestCertificateAuthority("between", _files);
        await _cluster.StopNodeAsync("leader");
        await _cluster.StartNodeAsync("leader", between.IssueNodeSettings(Address)); // It calls all others.

        await _cluster.WaitUntilHealthyAsync();
    }

    [Fact]
    public async Task A_node_with_a_wrong_certificate_is_refused_in_words_until_its_file_has_a_right_one()
    {
        using var others = new TestCertificateAuthority("another authority");
        foreach (var (settings, words) in new[]
        {
            (others.IssueNodeSettings(Address), "from nobody whom this node trusts"),
            (_files.IssueNodeSettings("127.0.0.2"), $"is not for {Address}"),
            (_files.IssueNodeSettings(Address, notAfter: DateTimeOffset.UtcNow.AddDays(-1)), "ended on"),
        })
        {
            await _cluster.StopNodeAsync("follower2");
            await _cluster.StartNodeAsync(
                "follower2", new(settings) { ["TLS_CA_CERT_FILE"] = _files.CaCertificateFile });
            await Eventually.WaitForAsync(
                async () => (await _cluster.Client.FetchAsync("/replication")).Json.GetProperty("followers")[1],
                follower =>
                    follower.HasProperty("cause")
                    && follower.GetString("cause").Contains(words, StringComparison.Ordinal),
                follower => $"{follower}", $"a cause with '{words}'");
            _files.WriteCertificate(settings["TLS_CERT_FILE"], Address);
        }

        await _cluster.WaitUntilHealthyAsync();
    }
}
