using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

public sealed class MemberViewTests
{
    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task The_view_follows_the_members_until_the_only_seed_is_replaced()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        await using var web = await TestWebApp.StartAsync(cluster);
        var view = await web.WaitForHealthyClusterAsync();
        Assert.False(view.IsIsolated(view.Leader!));

        (await cluster.AddMemberAsync(cluster.Leader, "new", cluster.GetUrl("new"))).AssertOk();
        view = await web.WaitForViewAsync("a learner", view => view.Find("new") is { IsLearner: true });
        Assert.Equal(0, view.FollowerCount);

        await cluster.AddNodeAsync("new");
        await web.WaitForViewAsync("a follower", view => view.FollowerCount == 1);

        (await cluster.RemoveMemberAsync(cluster["new"], "leader")).AssertOk();
        await cluster.StopNodeAsync("leader");
        view = await web.WaitForViewAsync("one node", view => view.Nodes is [{ Id: "new", IsLeader: true }]);
        Assert.Equal(1, view.Nodes[0].DisplayIndex);

        var probe = new WriteReadProbe(web.NodeClient, view, "k", "v");
        await probe.RunAsync(() => { }, TestRun.Token);
        var write = await web.NodeClient.GetWriteStatusAsync(
            view.Leader!.Address, probe.WriteResponse!.Version, term: null, TestRun.Token);
        Assert.Contains("only voter", new WriteTimeline(write).Summary, StringComparison.Ordinal);
    }
}
