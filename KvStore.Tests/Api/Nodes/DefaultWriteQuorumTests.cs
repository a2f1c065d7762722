using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Clusters that are started without <c>WRITE_QUORUM</c>.</summary>
public sealed class DefaultWriteQuorumTests
{
    private const string OverridePath = "/config/quorum/override";

    [Theory]
    [InlineData("follower1")]
    [InlineData("leader")]
    public async Task Three_nodes_confirm_writes_while_any_one_is_down(string id)
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        await using var proxy = await cluster.StartProxyAsync();
        using var client = await proxy.ConnectRedisAsync();

        await cluster.StopNodeAsync(id);

        Assert.Equal(":1", await client.ExecuteAsync("INCR n"));
    }

    [Fact]
    public async Task A_chosen_write_quorum_stays_until_it_is_reset_and_the_default_follows_the_voters()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        Assert.Equal((1, true), await GetQuorumAsync(cluster));

        await cluster.SetQuorumAsync(1);
        await cluster.AddNodeAsync("fourth");
        Assert.Equal((1, false), await GetQuorumAsync(cluster));

        (await cluster.Followers[0].Client.RequestAsync(HttpMethod.Delete, OverridePath))
            .AssertProblem(HttpStatusCode.NotFound);
        var change = (await cluster.Client.RequestAsync(HttpMethod.Delete, OverridePath)).AssertOk();
        Assert.Equal((1, 2), (change.GetInt64("old_quorum"), change.GetInt64("new_quorum")));
        Assert.Equal((2, true), await GetQuorumAsync(cluster));

        await cluster.RemoveMemberEventuallyAsync(cluster.Leader, "fourth");
        Assert.Equal((1, true), await GetQuorumAsync(cluster));
    }

    private static async Task<(long Quorum, bool IsDefault)> GetQuorumAsync(TestCluster cluster)
    {
        var status = await cluster.Client.GetJsonAsync("/replication");
        return (status.GetInt64("write_quorum"), status.GetProperty("write_quorum_is_default").GetBoolean());
    }
}
