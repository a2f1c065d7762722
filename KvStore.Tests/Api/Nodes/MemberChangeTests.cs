using System.Net;
using System.Text.Json;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Api;

/// <summary>Adding and removing members through the HTTP API and <c>JOIN</c>.</summary>
[Trait(Speed.Trait, Speed.Slow)]
public sealed class MemberChangeTests
{
    private const string Removed = "has been removed from the cluster";

    [Fact]
    public async Task A_single_node_grows_to_three_and_shrinks_back()
    {
        await using var cluster = await StartAsync(size: 1);
        Assert.Equal(0, (await cluster.Client.PutKeyAsync("alone", "1")).AssertOk().GetInt64("write_quorum"));

        var second = await cluster.AddNodeAsync("second");
        var third = await cluster.AddNodeAsync("third", via: second); // A follower forwards the request.

        Assert.Equal("1", await third.Client.GetValueAsync("alone"));
        var write = (await cluster.Client.PutKeyAsync("together", "3")).AssertOk();
        Assert.Equal((1, 2), (write.GetInt64("write_quorum"), write.GetInt64("total_followers")));

        Assert.Equal(["leader", "third"], GetIds((await cluster.RemoveMemberAsync(third, "second")).AssertOk()));
        Assert.Equal(["leader"], GetIds((await cluster.RemoveMemberAsync(third, "third")).AssertOk()));

        await second.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, Removed);
        await third.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, Removed);
        (await third.Client.GetKeyAsync("alone")).AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.Equal(0, (await cluster.Client.PutKeyAsync("alone", "2")).AssertOk().GetInt64("total_followers"));
    }

    [Fact]
    public async Task A_follower_relays_the_refusals_of_the_leader()
    {
        await using var cluster = await StartAsync(size: 3, writeQuorum: 2);
        var follower = cluster.Followers[0];

        AssertRefused(await cluster.RemoveMemberAsync(follower, "follower2"), "write quorum");
        AssertRefused(await cluster.AddMemberAsync(follower, "follower2", "http://elsewhere"), "already a member");
        AssertRefused(await cluster.AddMemberAsync(follower, "new", follower.Url), "is the address of follower1");
        (await cluster.RemoveMemberAsync(follower, "stranger")).AssertProblem(HttpStatusCode.NotFound);
        (await cluster.AddMemberAsync(follower, "two words", "nowhere")).AssertValidationProblem("id", "url");
        (await follower.Client.RequestAsync(HttpMethod.Delete, "/admin/members/follower2"))
            .AssertProblem(HttpStatusCode.Unauthorized);

        (await cluster.PostAdminAsync("/config/quorum", new { quorum = 1 })).AssertOk();
        await cluster.StopNodeAsync("follower2");
        await cluster.WaitForFollowerAsync("follower2", peer => peer.GetString("state") == "unreachable", "a stop");
        AssertRefused(await cluster.RemoveMemberAsync(follower, "follower1"), "follower2");

        static void AssertRefused(ApiResponse response, string reason) => Assert.Contains(
            reason, response.AssertProblem(HttpStatusCode.Conflict).GetString("detail"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_forwarded_request_fails_as_soon_as_its_silent_leader_is_replaced()
    {
        var blackHole = new MemberRequestBlackHole();
        await using var cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 3,
            Secret = "test cluster secret",
            Settings = { ["WRITE_QUORUM"] = "1" },
            ConfigureLeaderServices = services => services.AddSingleton<IStartupFilter>(blackHole),
        });

        var removal = cluster.SendAdminAsync(cluster.Followers[0], HttpMethod.Delete, "/admin/members/follower2");
        await blackHole.Entered.Task;
        (await cluster.PostAdminAsync("/admin/cut/600")).AssertOk();

        var problem = (await removal).AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.Contains("no longer the leader", problem.GetString("detail"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Every_initial_node_is_replaced_and_the_new_ones_restart_without_them()
    {
        await using var cluster = await StartAsync(size: 2);
        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();

        // The leader is removed first, so it has to transfer leadership.
        foreach (var (old, replacement) in new[] { ("leader", "a"), ("follower1", "b") })
        {
            await cluster.AddNodeAsync(replacement);
            (await cluster.RemoveMemberAsync(cluster[old], old)).AssertOk();
            await cluster[old].WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, Removed);
            await cluster.StopNodeAsync(old);
        }

        await cluster.StopAllAsync();
        await Task.WhenAll(cluster.StartNodeAsync("a"), cluster.StartNodeAsync("b"));

        var leader = await cluster.WaitForLeaderAsync();
        Assert.Equal("v", await leader.Client.GetValueAsync("k"));
        (await leader.Client.PutKeyAsync("k", "w")).AssertOk();
    }

    [Fact]
    public async Task A_node_that_was_removed_while_down_learns_it_and_can_be_added_back()
    {
        await using var cluster = await StartAsync(size: 2);
        await cluster.AddNodeAsync("added");
        await cluster.StopNodeAsync("added");
        (await cluster.RemoveMemberAsync(cluster.Leader, "added")).AssertOk();
        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();

        var node = await cluster.StartNodeAsync("added"); // With JOIN, which a node with data ignores.
        await node.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, Removed);
        Assert.Equal(["leader", "follower1"], GetIds(await cluster.Client.GetJsonAsync("/")));

        (await cluster.AddMemberAsync(cluster.Leader, "added", node.Url)).AssertOk();
        await cluster.WaitUntilVoterAsync(node);
        Assert.Equal("v", await node.Client.GetValueAsync("k"));
    }

    [Fact]
    public async Task The_previous_owner_of_a_reused_ID_is_refused_and_stops_serving()
    {
        await using var cluster = await StartAsync(size: 3);
        await cluster.StopNodeAsync("follower2");
        (await cluster.RemoveMemberAsync(cluster.Leader, "follower2")).AssertOk();
        (await cluster.AddMemberAsync(cluster.Leader, "follower2", $"http://127.0.0.1:{FreePort.Next()}")).AssertOk();
        await cluster.WaitForConvergenceAsync();

        var previous = await cluster.StartNodeAsync("follower2");

        await previous.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "whose ID has been reused");
        (await previous.Client.GetKeyAsync("k")).AssertProblem(HttpStatusCode.ServiceUnavailable);
    }

    [Fact]
    public async Task An_initial_node_restarts_with_its_outdated_node_list_even_if_it_is_wiped()
    {
        await using var cluster = await StartAsync(size: 1);
        await cluster.AddNodeAsync("second");
        await cluster.AddNodeAsync("third");
        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();
        var clusterId = (await cluster.Client.GetJsonAsync("/")).GetString("cluster_id");

        foreach (var wipeData in new[] { false, true })
        {
            await cluster.StopNodeAsync("leader");
            await cluster.WaitUntilVoterAsync(await cluster.StartNodeAsync("leader", wipeData: wipeData));

            Assert.Equal(clusterId, (await cluster.Client.GetJsonAsync("/")).GetString("cluster_id"));
            Assert.Equal("v", await cluster.Client.GetValueAsync("k"));
            await cluster.WaitUntilHealthyAsync();
        }
    }

    [Fact]
    public async Task An_empty_node_with_a_longer_node_list_waits_to_be_added()
    {
        await using var cluster = await StartAsync(size: 2);
        var nodes = $"new={cluster.GetUrl("new")},{cluster.NodesSetting}"; // As the first, it would bootstrap.
        var node = await cluster.StartJoiningNodeAsync(
            "new", cluster.Leader, new() { ["JOIN"] = "", ["NODES"] = nodes });
        await node.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "is not a voting member");

        (await cluster.AddMemberAsync(cluster.Leader, "new", node.Url)).AssertOk();

        await cluster.WaitUntilVoterAsync(node);
    }

    [Fact]
    public async Task An_empty_node_drops_its_clients_when_it_learns_that_it_is_not_a_member()
    {
        await using var cluster = await StartAsync(size: 1);
        var nodes = $"{cluster.NodesSetting},new={cluster.GetUrl("new")}";
        var leader = cluster.Leader;
        await cluster.StopAllAsync();
        await cluster.StartJoiningNodeAsync("new", leader, new() { ["JOIN"] = "", ["NODES"] = nodes });
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("new"));
        Assert.Equal("+OK", await client.ExecuteAsync($"AUTH default \"{cluster.Secret}\""));
        Assert.Equal("+PONG", await client.ExecuteAsync("PING"));

        await cluster.StartNodeAsync("leader");

        Assert.Null(await client.ReadReplyAsync());
    }

    [Fact]
    public async Task Replacing_NODES_with_JOIN_on_the_preferred_leader_keeps_the_write_quorum()
    {
        await using var cluster = await StartAsync(size: 1);
        var second = await cluster.AddNodeAsync("second");
        await cluster.AddNodeAsync("third");

        await cluster.StopNodeAsync("leader");
        await cluster.StartJoiningNodeAsync("leader", via: second);
        await cluster.WaitUntilHealthyAsync();

        Assert.Equal(1, (await cluster.Client.PutKeyAsync("k", "v")).AssertOk().GetInt64("write_quorum"));
    }

    [Fact]
    public async Task A_removed_node_ends_its_watches()
    {
        await using var cluster = await StartAsync(size: 2);
        using var watcher = await Watcher.StartAsync(cluster.Followers[0], "/watch");

        (await cluster.RemoveMemberAsync(cluster.Leader, "follower1")).AssertOk();

        await watcher.AssertEndOfStreamAsync();
    }

    [Fact]
    public async Task A_learner_with_a_wrong_address_does_not_make_a_follower_without_a_leader_unhealthy()
    {
        await using var cluster = await StartAsync(size: 2);
        var follower = cluster.Followers[0];
        var wrongUrl = follower.Url.Replace("127.0.0.1", "localhost", StringComparison.Ordinal);
        (await cluster.AddMemberAsync(cluster.Leader, "typo", wrongUrl)).AssertOk();
        await Eventually.IsTrueAsync(
            "the follower to be refused at the learner's address",
            async () => (await follower.Client.FetchAsync("/replication")).Text
                .Contains("expected typo", StringComparison.Ordinal));

        (await cluster.PostAdminAsync("/admin/cut/600")).AssertOk();

        await follower.WaitForHealthAsync(HttpStatusCode.OK, "are needed to elect a leader");
        var removal = await cluster.SendAdminAsync(follower, HttpMethod.Delete, "/admin/members/typo");
        Assert.Contains("has no leader", removal.Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_follower_that_cannot_reach_the_address_of_the_leader_forwards_to_its_public_URL()
    {
        await using var cluster = new TestCluster { Size = 2, Secret = "test cluster secret" };
        var nodes = $"leader=http://127.0.0.1:{FreePort.Next()},follower1={cluster.GetUrl("follower1")}";
        await cluster.StartNodeAsync("leader");
        var follower = await cluster.StartNodeAsync("follower1", new() { ["NODES"] = nodes });
        await cluster.WaitUntilHealthyAsync();

        var response = await cluster.AddMemberAsync(follower, "new", cluster.GetUrl("new"));

        Assert.Contains("new", GetIds(response.AssertOk()));
    }

    [Fact]
    public async Task Wiped_initial_nodes_name_the_added_member_that_keeps_them_from_bootstrapping()
    {
        await using var cluster = await StartAsync(size: 2);
        await cluster.AddNodeAsync("added");
        await cluster.StopAllAsync();
        var added = await cluster.StartNodeAsync("added");

        var wiped = await cluster.StartNodeAsync("leader", wipeData: true);
        await Eventually.IsTrueAsync(
            "the added node to connect",
            async () => (await added.Client.GetJsonAsync("/replication")).GetArray("nodes")
                .Any(node => node.GetProperty("connected").GetBoolean()));
        await cluster.StartNodeAsync("follower1", wipeData: true);
        await wiped.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "a new cluster instead, stop added");

        await cluster.StopNodeAsync("added");
        await wiped.WaitForHealthAsync(HttpStatusCode.OK);
    }

    [Fact]
    public async Task A_node_with_the_data_of_another_cluster_warns_that_it_ignores_JOIN()
    {
        using var log = new ClusterLog();
        await using var other = await StartAsync(size: 1);
        await using var cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 1,
            ConfigureLeaderServices = services => services.AddLogging(
                logging => logging.AddProvider(log).AddFilter<ClusterLog>(category: null, LogLevel.Warning)),
        });
        await cluster.StopAllAsync();

        await cluster.StartJoiningNodeAsync("leader", via: other.Leader);

        await Eventually.IsTrueAsync("a warning", () => Task.FromResult(log.Find("JOIN is ignored").Count > 0));
    }

    [Fact]
    public async Task A_damaged_single_node_does_not_promise_a_rebuild()
    {
        await using var cluster = await StartAsync(size: 1);

        cluster.Leader.Services.GetRequiredService<StoreHealth>().ReportDamage("A bit has flipped.");

        await cluster.Leader.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "Restore a backup");
    }

    [Fact]
    public async Task A_node_that_cannot_join_says_why_and_keeps_trying()
    {
        await using var cluster = await StartAsync(size: 1);
        var wrong = await cluster.StartJoiningNodeAsync(
            "new", cluster.Leader, new() { ["CLUSTER_SECRET"] = "the wrong secret" });
        await wrong.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "CLUSTER_SECRET");
        await cluster.StopNodeAsync("new");
        var httpsUrl = cluster.Leader.Url.Replace("http:", "https:", StringComparison.Ordinal);
        wrong = await cluster.StartNodeAsync("new", new() { ["JOIN"] = httpsUrl });
        await wrong.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "The TLS handshake failed");
        await cluster.StopAllAsync();

        var node = await cluster.StartNodeAsync("new");
        await node.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "cannot be reached");
        await cluster.StartNodeAsync("leader");

        await cluster.WaitUntilVoterAsync(node);
    }

    [Fact]
    public async Task A_node_joins_a_cluster_that_has_only_a_password()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 1, Settings = new() { ["REDIS_PASSWORD"] = "pässword" } });

        var second = await cluster.StartJoiningNodeAsync("second", cluster.Leader);
        await second.WaitForHealthAsync(HttpStatusCode.OK);
        var third = await cluster.StartJoiningNodeAsync("third", via: second);

        await third.WaitForHealthAsync(HttpStatusCode.OK);
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task Nodes_join_over_TLS_only_with_a_certificate_for_their_address()
    {
        using var authority = new TestCertificateAuthority("trusted authority");
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 1, Scheme = "https", Settings = authority.IssueNodeSettings("127.0.0.1") });

        var second = await cluster.AddNodeAsync("second");
        var settings = authority.IssueNodeSettings("127.0.0.2");
        var third = await cluster.StartJoiningNodeAsync("third", via: second, settings);
        await Eventually.IsTrueAsync(
            "the leader to refuse the certificate",
            async () => (await cluster.Client.FetchAsync("/replication")).Text
                .Contains("is not valid for 127.0.0.1", StringComparison.Ordinal));
        authority.WriteCertificate(settings["TLS_CERT_FILE"], "127.0.0.1");

        await cluster.WaitUntilVoterAsync(third);
    }

    [Fact]
    public async Task The_preferred_leader_can_be_unset_at_bootstrap_and_cleared_later()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Settings = new() { ["PREFERRED_LEADER"] = "none" } });
        Assert.Equal("", await GetPreferredLeaderAsync());

        (await cluster.PostAdminAsync("/admin/handover/leader")).AssertOk();
        Assert.Equal("leader", await GetPreferredLeaderAsync());

        (await cluster.SendAdminAsync(cluster.Followers[0], HttpMethod.Delete, "/admin/handover")).AssertOk();
        Assert.Equal("", await GetPreferredLeaderAsync());

        async Task<string> GetPreferredLeaderAsync() =>
            (await cluster.Client.GetJsonAsync("/replication")).TryGetProperty("preferred_leader", out var id)
                ? id.GetString() ?? ""
                : "";
    }

    private static Task<TestCluster> StartAsync(int size, int writeQuorum = 1) => TestCluster.StartAsync(new TestCluster
    {
        Size = size,
        Secret = "test cluster secret",
        Settings = new() { ["WRITE_QUORUM"] = size == 1 ? "" : $"{writeQuorum}" },
    });

    private static IEnumerable<string> GetIds(JsonElement body) =>
        body.GetArray("members").Select(member => member.GetString("id"));

    /// <summary>Makes a node accept requests to remove a member, and never answer them.</summary>
    private sealed class MemberRequestBlackHole : IStartupFilter
    {
        public TaskCompletionSource Entered { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next) => app =>
        {
            app.Use((context, handle) => context.Request.Method == "DELETE" && Entered.TrySetResult()
                ? Task.Delay(Timeout.Infinite, context.RequestAborted)
                : handle(context));
            next(app);
        };
    }
}
