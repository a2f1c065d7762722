using KvStore.Client;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>Tests the cluster page's services against real nodes, without a browser.</summary>
public sealed class LiveClusterTests(LiveClusterTests.Fixture fixture)
    : IClassFixture<LiveClusterTests.Fixture>, IAsyncLifetime
{
    private readonly TestCluster _cluster = fixture.Cluster;
    private readonly TestWebApp _web = fixture.Web;

    private Uri LeaderUrl => new(_cluster.Leader.Url);

    public async ValueTask InitializeAsync()
    {
        await _cluster.SetQuorumAsync(2);
        await _cluster.SetLagAsync(0, 0);
        await _web.WaitForHealthyClusterAsync();
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task The_latest_write_and_its_timeline_agree_on_the_quorum()
    {
        var write = await _web.NodeClient.WriteAsync(LeaderUrl, new("a", "1"), traceId: null, TestRun.Token);

        var view = await _web.WaitForViewAsync(
            "the write", view => view.Leader?.Writes?.Last?.Version == write.Version);
        var latest = view.Leader!.Writes!.Last!;
        var status = await _web.NodeClient.GetWriteStatusAsync(LeaderUrl, latest.Version, term: null, TestRun.Token);
        Assert.Equal(("a", 2), (status.Key, status.WriteQuorum));
        Assert.InRange(latest.ConfirmedBy.Count, 2, 3);
        Assert.Equal(latest.ConfirmedBy[1].Follower, new WriteTimeline(status).QuorumFollower!.Follower);
    }

    [Fact]
    public async Task A_stopped_leader_is_reported_as_unreachable_and_its_successor_is_found()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        await using var web = await TestWebApp.StartAsync(cluster);
        await web.WaitForHealthyClusterAsync();

        await cluster.StopNodeAsync("leader"); // A graceful shutdown transfers leadership.

        var view = await web.WaitForViewAsync("a new leader and one unreachable node", view =>
            view.Leader is { Writes: not null, Id: not "leader" }
            && view.Nodes[0].Error?.StartsWith("It cannot be reached", StringComparison.Ordinal) == true
            && view.Nodes.Skip(1).All(node => node.Error is null));

        Assert.Equal(cluster.FollowerUrls[0], view.FindPeerView(view.Nodes[1])?.Address);
    }

    [Fact]
    public async Task The_probe_handles_keys_that_need_URL_escaping()
    {
        string[] keys = ["a/b?c#d%2F", "Chişinău"];
        foreach (var key in keys)
        {
            var probe = new WriteReadProbe(_web.NodeClient, await _web.WaitForHealthyClusterAsync(), key, "v");

            await probe.RunAsync(() => { }, TestRun.Token);

            Assert.Equal(key, probe.GetRead(probe.Nodes[0], ReadConsistency.Local)!.Found?.Key);
        }
    }

    [Fact]
    public async Task The_probe_reads_a_collection()
    {
        await _cluster.Leader.ExecuteAsync("HSET user name Ada");
        var probe = new WriteReadProbe(_web.NodeClient, await _web.WaitForHealthyClusterAsync(), "user", value: null);

        await probe.RunAsync(() => { }, TestRun.Token);

        Assert.Equal("hash", probe.GetRead(probe.Nodes[0], ReadConsistency.Local)!.Found?.Type);
    }

    [Fact]
    public async Task Settings_reach_the_leader_and_rejected_requests_have_readable_messages()
    {
        var client = _web.NodeClient;
        await client.SetWriteQuorumAsync(LeaderUrl, 3, TestRun.Token);
        await client.SetLagAsync(LeaderUrl, new(MinDelayMs: 5, MaxDelayMs: 20), TestRun.Token);
        await _web.WaitForViewAsync(
            "the new settings", view => view.Leader?.Writes is { WriteQuorum: 3, MinDelayMs: 5, MaxDelayMs: 20 });

        var invalidQuorum = await Assert.ThrowsAsync<NodeException>(
            () => client.SetWriteQuorumAsync(LeaderUrl, 4, TestRun.Token));
        Assert.Equal("Quorum must be between 1 and 3", invalidQuorum.Message);

        await using var misconfigured = await TestWebApp.StartAsync(_cluster, secret: "the wrong secret");
        var unauthorized = await Assert.ThrowsAsync<NodeException>(
            () => misconfigured.NodeClient.IsolateAsync(LeaderUrl, seconds: 1, TestRun.Token));
        Assert.Contains("CLUSTER_SECRET", unauthorized.Message, StringComparison.Ordinal);
    }

    /// <summary>Four nodes, and the page that monitors them.</summary>
    public sealed class Fixture : IAsyncLifetime
    {
        public TestCluster Cluster { get; } = new() { Size = 4, Secret = "a-secret-for-tests" };

        internal TestWebApp Web { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            await Cluster.InitializeAsync();
            Web = await TestWebApp.StartAsync(Cluster);
        }

        public async ValueTask DisposeAsync()
        {
            await (Web?.DisposeAsync() ?? ValueTask.CompletedTask);
            await Cluster.DisposeAsync();
        }
    }
}
