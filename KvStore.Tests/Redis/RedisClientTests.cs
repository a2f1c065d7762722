using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Redis;

/// <summary>The client of the tests, where its server is killed: crash rounds must not fail for that.</summary>
public sealed class RedisClientTests
{
    [Fact]
    public async Task What_is_asked_after_a_reset_has_no_answer()
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        using var client = await RedisClient.ConnectAsync(((IPEndPoint)server.LocalEndpoint).Port);
        var reply = client.ExecuteAsync("PING");
        using (var accepted = await server.AcceptSocketAsync())
        {
            await accepted.ReceiveAsync(new byte[1]);
            accepted.Close(timeout: 0);
        }

        Assert.Equal("the end", await reply);
        Assert.True(NetworkFailure.Matches(await Assert.ThrowsAnyAsync<Exception>(() => client.ExecuteAsync("PING"))));
    }
}
