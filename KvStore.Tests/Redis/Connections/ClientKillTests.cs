namespace KvStore.Tests.Redis;

/// <summary>Tests <c>CLIENT KILL</c>, directly and through a proxy.</summary>
public sealed class ClientKillTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_killed_client_is_gone_for_the_next_command(bool isProxied)
    {
        using var client = await cluster.GetServer(isProxied).ConnectRedisAsync();
        for (var round = 0; round < 20; round++)
        {
            using var victim = await cluster.GetServer(isProxied).ConnectRedisAsync();
            var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];
            await victim.ExecuteAsync("SUBSCRIBE news");

            var replies = await client.ExecutePipelineAsync(
                $"CLIENT KILL ID {id}",
                $"CLIENT LIST ID {id}",
                $"CLIENT KILL ID {id}",
                "PUBLISH news a",
                "PUBSUB CHANNELS",
                "INFO clients");

            Assert.Equal([":1", "$0 ", ":0", ":0", "*0"], replies[..^1]);
            Assert.Contains("pubsub_clients:0", replies[^1], StringComparison.Ordinal);
        }
    }
}
