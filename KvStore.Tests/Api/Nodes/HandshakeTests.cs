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

    [Theory]
    [InlineData("guess", 5, HttpStatusCode.Unauthorized, "have different secrets")]
    [InlineData(Password, 4, HttpStatusCode.Conflict, "follower1 needs format 5: see docs")]
    public async Task A_peer_needs_the_password_and_a_cluster_of_a_supported_format(
        string password, int writtenFormat, HttpStatusCode status, string reason)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, "/replicate");
        request.Headers.Connection.Add("Upgrade");
        request.Headers.Upgrade.Add(new ProductHeaderValue("kvstore-raft", "1"));
        request.Headers.Authorization = new("Bearer", Convert.ToBase64String(Encoding.UTF8.GetBytes(password)));
        request.Headers.Add("KvStore-From", "leader");
        request.Headers.Add("KvStore-To", "follower1");
        request.Headers.Add("KvStore-Cluster", "cluster");
        request.Headers.Add("KvStore-Format", $"{FormatVersions.Latest}");
        request.Headers.Add("KvStore-Written-Format", $"{writtenFormat}");

        var response = await _cluster["follower1"].Client.RequestAsync(request);

        Assert.Equal(status, response.Status);
        Assert.Contains(reason, response.Text, StringComparison.Ordinal);
    }
}
