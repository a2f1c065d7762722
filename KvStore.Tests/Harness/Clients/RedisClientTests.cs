using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Harness;

/// <summary>The test client reports a killed server as a network failure, which the crash tests rely on.</summary>
public sealed class RedisClientTests
{
    [Fact]
    public async Task A_command_after_a_TCP_reset_fails_with_a_network_error()
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        using var client = await RedisClient.ConnectAsync(((IPEndPoint)server.LocalEndpoint).Port);
        var reply = client.ExecuteAsync("PING");
        using (var accepted = await server.AcceptSocketAsync(TestRun.Token))
        {
            await accepted.ReceiveAsync(new byte[1]);
            accepted.Close(timeout: 0);
        }

        Assert.Equal(RedisClient.Closed, await reply);
        Assert.True(NetworkFailure.Matches(await Assert.ThrowsAnyAsync<Exception>(() => client.ExecuteAsync("PING"))));
    }
}
