namespace KvStore.SystemTests.Namespaces;

/// <summary>A firewall forgets a proxy's connections to a leader that goes on answering new ones.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class SilentLinkTests(ITestOutputHelper output)
{
    [Fact]
    public async Task Writes_in_flight_get_their_replies_over_new_connections()
    {
        var network = new NamespaceNetwork();
        await using var cluster = new ProcessCluster(output) { Size = 2, Network = network };
        await cluster.StartAsync();
        await using var proxy = await cluster.StartProxyAsync();
        using var client = await proxy.ConnectRedisAsync();
        Assert.Equal(":1", await client.ExecuteAsync("INCR n"));

        await network.SilenceConnectionsAsync(host: 0, cluster.Leader.RedisPort);
        Assert.Equal(":2", await client.ExecuteAsync("INCR n"));

        (await proxy.Client.PutKeyAsync("city", "Soroca")).AssertOk();
        await network.SilenceConnectionsAsync(host: 0, cluster.Leader.Address.Port);
        (await proxy.Client.DeleteKeyAsync("city")).AssertOk();
    }
}
