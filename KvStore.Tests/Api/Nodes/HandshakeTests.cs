using System.Net;
using System.Net.Http.Headers;

namespace KvStore.Tests.Api;

/// <summary>Which peers an empty node admits. Its only peer never starts, so it stays empty.</summary>
public sealed class HandshakeTests : IAsyncLifetime
{
    private const string Password = "password";

    private readonly TestCluster _cluster = new() { Size = 2, Settings = { ["REDIS_PASSWORD"] = Password } };

    public async ValueTask InitializeAsync() => await _cluster.StartNodeAsync("follower1");

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_peer_needs_the_password()
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, "/replicate");
        request.Headers.Connection.Add("Upgrade");
        request.Headers.Upgrade.Add(new ProductHeaderValue("kvstore-raft", "1"));
        request.Headers.Authorization = new("Bearer", Convert.ToBase64String("guess"u8));
        request.Headers.Add("KvStore-From", "leader");
        request.Headers.Add("KvStore-To", "follower1");
        request.Headers.Add("KvStore-Cluster", "cluster");
        request.Headers.Add("KvStore-Format", $"{FormatVersions.Latest}");
        request.Headers.Add("KvStore-Written-Format", $"{FormatVersions.Latest}");

        var response = await _cluster["follower1"].Client.RequestAsync(request);

        Assert.Equal(HttpStatusCode.Unauthorized, response.Status);
        Assert.Contains("have different secrets", response.Text, StringComparison.Ordinal);
    }
}
