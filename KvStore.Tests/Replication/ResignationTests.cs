using KvStore.Node.Replication;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Replication;

/// <summary>Only a leader has anything to wait for before it stops.</summary>
public sealed class ResignationTests
{
    [Fact]
    public async Task A_node_without_a_leader_does_not_wait_for_one_before_it_stops()
    {
        await using var cluster = new TestCluster { Size = 3 };
        var node = await cluster.StartNodeAsync("follower1");

        var resignation = node.Services.GetRequiredService<ClusterAdmin>()
            .ResignLeadershipAsync(TimeSpan.FromMinutes(10));

        Assert.False(await resignation.WaitAsync(TimeSpan.FromSeconds(30), TestRun.Token));
    }
}
