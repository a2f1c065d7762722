using KvStore.ServiceDefaults.Cluster;
using KvStore.Tests.Api;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>What the page shows of real nodes, and does to them.</summary>
public sealed class LiveClusterTests : IAsyncLifetime
{
    private readonly TestCluster _cluster = new() { Secret = "a-secret-of-the-tests" };
    private RunningWeb _web = null!;

    private NodeClient Client => _web.Part<NodeClient>();

    private Uri Leader => new(_cluster.Leader.Url);

    public async Task InitializeAsync()
    {
        await _cluster.InitializeAsync();
        _web = await RunningWeb.StartAsync(_cluster);
        await _web.ShowsAsync("every node", view => view.Leader is { Writes: not null }
            && view.Nodes.Count(node => view.StatusOf(node)?.State == "healthy") == 5);
    }

    public async Task DisposeAsync()
    {
        await _web.DisposeAsync();
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task The_quorum_of_the_last_write_and_its_story_are_shown()
    {
        await Client.WriteAsync(Leader, "a", "1", NodeClient.TraceParent(isSampled: false), default);

        var last = (await _web.ShowsAsync(
            "the write", view => view.Leader?.Writes?.Last is not null)).Leader!.Writes!.Last!;
        var story = await Client.GetAsync<WriteStatusInfo>(Leader, $"/writes/{last.Version}", default);
        Assert.Equal(("a", 3), (story.Key, story.WriteQuorum));
        Assert.InRange(last.ConfirmedBy.Count, 3, 5);
        Assert.Equal(last.ConfirmedBy[2].Follower, new WriteTimeline(story).Last!.Follower);
    }

    [Fact]
    public async Task A_leader_that_is_cut_off_is_not_shown_as_dead_and_another_one_gets_the_writes()
    {
        var monitor = _web.Part<ClusterMonitor>();
        monitor.Changed += static () => { }; // While somebody looks it asks often.
        await monitor.CutOffAsync(_web.View.Nodes[0], seconds: 20, default);

        var view = await _web.ShowsAsync(
            "another leader, and the first, which answers and believes that it leads",
            view =>
                view.Leader is { Name: not "leader" } leader && view.FollowersOf(leader).Count() == 4
                && view.Nodes[0] is { Error: null, Leads: true });
        Assert.Empty(view.FollowersOf(view.Nodes[0]));
        var trial = new WriteReadProbe(Client, view, "k", "v");
        await trial.RunAsync(() => { }, default);
        Assert.True(trial.Answer is { Term: > 1 }, trial.Error);

        await _web.ShowsAsync("the return", view => view.Leader?.Name == "leader" && !monitor.Story.IsGoingOn);
        var steps = monitor.Story.Steps.Select(step => step.Id.Split(' ')[0]);
        // Those last for a moment.
        Assert.Equal(["cut", "lead", "two", "writes", "back"], steps.Except(["loss", "vote"]));
    }

    [Fact]
    public async Task A_node_that_is_gone_holds_up_nobody_and_another_leads_in_its_place()
    {
        await _cluster.StopNodeAsync("leader");

        // It hands over before it goes.
        var view = await _web.ShowsAsync("another leader, and one node that is gone", view =>
            view.Leader is { Writes: not null, Name: not "leader" }
            && view.Nodes[0].Error == "Nobody listens at its address."
            && view.Nodes.Skip(1).All(node => node.Error is null));
        Assert.Equal(_cluster.FollowerUrls[0], view.UrlOf(view.Nodes[1]));
    }

    [Fact]
    public async Task A_paused_follower_gives_stale_reads_until_it_is_resumed()
    {
        await PauseAsync("pause");
        await _web.ShowsAsync("the pause", view => view.StatusOf(view.Nodes[1]) is { Paused: true });
        var trial = await TrialAsync("k", "new");
        await trial.RunAsync(() => { }, default);
        Assert.True(trial.IsStale(trial.Read(trial.Nodes[1], ReadKind.Local)), "It cannot have the write.");
        Assert.Equal("new", trial.Read(trial.Nodes[0], ReadKind.Local)!.Value!.Value);
        // It must not show a session less than that has seen.
        Assert.NotNull(trial.Read(trial.Nodes[1], ReadKind.Session)!.Error);
        var latest = trial.Read(trial.Nodes[1], ReadKind.Latest)!;
        Assert.Equal(("new", "leader"), (latest.Value?.Value, latest.SentTo));

        await PauseAsync("resume");
        await _web.ShowsAsync(
            "the follower equal", view => view.StatusOf(view.Nodes[1]) is { Paused: false, LagEntries: 0 });
        await trial.RunAsync(() => { }, default);
        Assert.All(trial.Nodes, node => Assert.Equal("new", trial.Read(node, ReadKind.Local)?.Value?.Value));

        Task PauseAsync(string action) =>
            Client.AdministerAsync(Leader, $"/admin/replication/follower1/{action}", null, default);
    }

    [Theory]
    [InlineData("a/b?c#d%2F")]
    [InlineData("Chişinău")]
    public async Task Any_key_can_be_tried(string key)
    {
        var trial = await TrialAsync(key, "v");

        await trial.RunAsync(() => { }, default);

        Assert.Equal(key, trial.Read(trial.Nodes[0], ReadKind.Local)!.Value?.Key);
    }

    [Fact]
    public async Task The_settings_reach_the_leader_and_a_refusal_is_a_sentence()
    {
        await Client.AdministerAsync(Leader, "/config/quorum", new { quorum = 4 }, default);
        await Client.AdministerAsync(Leader, "/config/lag", new { MinDelayMs = 5, MaxDelayMs = 20 }, default);
        await _web.ShowsAsync(
            "the settings", view => view.Leader?.Writes is { WriteQuorum: 4, MinDelayMs: 5, MaxDelayMs: 20 });

        var refusal = await Assert.ThrowsAsync<NodeException>(
            () => Client.AdministerAsync(Leader, "/config/quorum", new { quorum = 6 }, default));
        Assert.Equal("Quorum must be between 1 and 5", refusal.Message);
        await using var stranger = await RunningWeb.StartAsync(_cluster, secret: "another secret");
        refusal = await Assert.ThrowsAsync<NodeException>(
            () => stranger.Part<NodeClient>().AdministerAsync(Leader, "/admin/cut/1", null, default));
        Assert.Contains("CLUSTER_SECRET", refusal.Message, StringComparison.Ordinal);
    }

    private async Task<WriteReadProbe> TrialAsync(string key, string? value) =>
        new(
            Client,
            await _web.ShowsAsync("all", view => view.Leader is not null && view.Nodes.All(node => node.Error is null)),
            key,
            value);
}
