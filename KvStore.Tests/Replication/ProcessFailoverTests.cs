namespace KvStore.Tests.Replication;

/// <summary>A failover of real processes that, unlike the system tests, runs on every platform.</summary>
[Trait(Speed.Trait, Speed.Slow)]
public sealed class ProcessFailoverTests(ITestOutputHelper output)
{
    [Fact]
    public async Task Three_nodes_keep_every_write_when_the_leader_is_killed_and_restarted()
    {
        // The published node is precompiled for the system that built it, which under Wine is another one.
        await using var cluster = new ProcessCluster(output) { Size = 3, Build = AppContext.BaseDirectory };
        await cluster.StartAsync();
        await cluster.WriteAsync(keyCount: 10);

        await cluster.Leader.KillAsync();
        await cluster.WriteAsync(keyCount: 10);
        await cluster.StartAsync();

        await Task.WhenAll(cluster.Nodes.Select(cluster.AssertHasAllValuesAsync));
    }
}
