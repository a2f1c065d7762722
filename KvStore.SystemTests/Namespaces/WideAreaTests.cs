using Xunit.Abstractions;

namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// Nodes in several cities, whose links lose packets. Distances are so long that no busy machine is mistaken for one.
/// </summary>
[Collection(NamespaceTests.Name)]
public sealed class WideAreaTests(ITestOutputHelper output)
{
    private const int FarMs = 1_500;
    private const int Writes = 10;

    [Fact]
    public async Task Writes_wait_for_near_followers_alone_and_a_leader_that_is_far_from_them_can_move_there()
    {
        await using var machines = await NamespaceCluster.StartAsync(output, quorum: 3);
        var term = (await machines.GetReplicationAsync("leader"))!.Term;
        int[] places = [0, 0, 0, 0, FarMs, FarMs];
        await machines.EmulateLinksAsync((from, to) => LinkProperties.Between(places, from, to) with
        {
            Loss = 0.01,
            BitsPerSecond = to == 5 ? 1e7 : 1e9,
        });

        // Together they are more than the slow link carries meanwhile.
        for (var i = 0; i < Writes; i++)
        {
            Assert.Equal(3, await ReplicateAsync(machines, "leader", $"{i}"));
        }

        Assert.Equal(term, (await machines.GetReplicationAsync("leader"))!.Term);

        places = [80, 0, 0, 0, 0, 80];
        await machines.TransferLeadershipAsync("leader", "follower1");
        places = [FarMs, 0, 0, 0, 0, FarMs];
        Assert.Equal(3, await ReplicateAsync(machines, "follower1", "k"));
    }

    // How many followers had a write when its client was answered.
    private static async Task<int?> ReplicateAsync(NamespaceCluster machines, string leader, string key)
    {
        var answer = await machines.WriteAsync(leader, key, new string('v', 100_000));
        Assert.True(answer.IsAcknowledged, $"{answer}");
        return answer.ReplicatedTo;
    }
}
