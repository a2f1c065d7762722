using System.Net;
using System.Net.NetworkInformation;

namespace KvStore.Tests.Transport;

/// <summary>The Redis port of a node and of a proxy whose URL has the host <c>localhost</c>.</summary>
public sealed class LocalhostTests
{
    [Theory]
    [InlineData("")]
    [InlineData("runtime")]
    public async Task It_is_open_on_the_loopback_address_of_each_IP_version_that_the_machine_has(string sockets)
    {
        await using var cluster = new TestCluster { Size = 2, Settings = { ["SOCKETS"] = sockets } };
        await cluster.StartNodeAsync("follower1");
        var url = cluster.GetUrl("leader").Replace("127.0.0.1", "localhost", StringComparison.Ordinal);
        var node = await cluster.StartNodeAsync("leader", new() { ["urls"] = url });
        await cluster.WaitUntilHealthyAsync();
        await using var proxy = await cluster.StartProxyAsync(
            new() { ["urls"] = $"http://localhost:{FreePort.Next()}" });
        var hasIPv6 = NetworkInterface.GetAllNetworkInterfaces()
            .SelectMany(adapter => adapter.GetIPProperties().UnicastAddresses)
            .Any(unicast => unicast.Address.Equals(IPAddress.IPv6Loopback));
        IPAddress[] addresses = hasIPv6 ? [IPAddress.Loopback, IPAddress.IPv6Loopback] : [IPAddress.Loopback];

        foreach (var address in addresses)
        {
            using var direct = await RedisClient.ConnectAsync(node.RedisPort, address: address);
            using var proxied = await RedisClient.ConnectAsync(proxy.RedisPort, address: address);
            Assert.Equal("+PONG", await direct.ExecuteAsync("PING"));
            Assert.Equal("+PONG", await proxied.ExecuteAsync("PING"));
        }
    }
}
