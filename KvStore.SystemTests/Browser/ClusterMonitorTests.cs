using KvStore.Tests.Web;
using KvStore.Web.Cluster;

namespace KvStore.SystemTests.Browser;

/// <summary>Tests the cluster page's services through failures that take real nodes many seconds to resolve.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ClusterMonitorTests : IAsyncLifetime
{
    private readonly TestCluster _cluster = new() { Secret = "a-secret-for-tests" };
    private TestWebApp _web = null!;

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        _web = await TestWebApp.StartAsync(_cluster);
        await _web.WaitForHealthyClusterAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _web.DisposeAsync();
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task An_isolated_leader_stays_reachable_while_writes_go_to_the_new_leader()
    {
        var monitor = _web.Monitor;
        await monitor.IsolateAsync(monitor.Current.Nodes[0], seconds: 20, TestRun.Token);

        var view = await _web.WaitForViewAsync("a new leader alongside the stale one", view =>
            view.Leader is { Id: not "leader" } leader
            && view.GetFollowers(leader).Count() == 4
            && view.Nodes[0] is { Error: null, IsLeader: true });
        Assert.Empty(view.GetFollowers(view.Nodes[0]));
        var probe = new WriteReadProbe(_web.NodeClient, view, "k", "v");
        await probe.RunAsync(() => { }, TestRun.Token);
        Assert.True(probe.WriteResponse is { Term: > 1 }, probe.WriteError);

        await _web.WaitForViewAsync(
            "the preferred leader to return", view => view.Leader?.Id == "leader" && !monitor.Failover.IsInProgress);

        // These states are so brief that polling can miss them.
        FailoverEventKind[] transientKinds = [FailoverEventKind.LeaderLost, FailoverEventKind.ElectionStarted];
        Assert.Equal(
            [
                FailoverEventKind.NodeIsolated,
                FailoverEventKind.LeaderElected,
                FailoverEventKind.StaleLeader,
                FailoverEventKind.WritesResumed,
                FailoverEventKind.LeaderRejoined,
            ],
            monitor.Failover.Events.Select(item => item.Kind).Except(transientKinds));
    }

    [Fact]
    public async Task A_paused_follower_serves_stale_reads_until_it_is_resumed()
    {
        await SetPausedAsync(true);
        var view = await _web.WaitForViewAsync(
            "the follower to be paused",
            view => view.GetProgress(view.Nodes[1]) is { Paused: true } && view.Nodes.All(node => node.Error is null));
        var leader = view.Nodes[0];
        var follower = view.Nodes[1];
        var probe = new WriteReadProbe(_web.NodeClient, view, "k", "new");

        await probe.RunAsync(() => { }, TestRun.Token);

        Assert.True(probe.IsStale(probe.GetRead(follower, ReadConsistency.Local)));
        Assert.Equal("new", probe.GetRead(leader, ReadConsistency.Local)!.Found!.Value);
        Assert.NotNull(probe.GetRead(follower, ReadConsistency.Session)!.Error); // It fails rather than being stale.
        var latest = probe.GetRead(follower, ReadConsistency.Latest)!;
        Assert.Equal(("new", "leader"), (latest.Found?.Value, latest.RedirectedTo));
        var unpaused = probe.GetRead(view.Nodes[2], ReadConsistency.Latest)!;
        Assert.Equal("new", unpaused.Found?.Value);
        Assert.Null(unpaused.RedirectedTo);

        await SetPausedAsync(false);
        await _web.WaitForViewAsync(
            "the follower to catch up", view => view.GetProgress(follower) is { Paused: false, LagEntries: 0 });
        await probe.RunAsync(() => { }, TestRun.Token);

        Assert.All(probe.Nodes, node => Assert.Equal("new", probe.GetRead(node, ReadConsistency.Local)?.Found?.Value));
    }

    private async Task SetPausedAsync(bool isPaused) =>
        await _web.NodeClient.SetPausedAsync(new Uri(_cluster.Leader.Url), "follower1", isPaused, default);
}
