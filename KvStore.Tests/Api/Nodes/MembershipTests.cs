using System.IO.Pipelines;
using System.Net;
using KvStore.Node.Peers;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>Forming a cluster, and followers that rejoin it or are refused.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class MembershipTests
{
    [Theory]
    [InlineData(2)]
    [InlineData(9)]
    public async Task Two_to_nine_nodes_form_a_cluster(int size)
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = size, Settings = new() { ["WRITE_QUORUM"] = $"{size - 1}" } });

        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();

        Assert.Equal("v", await cluster.Followers[^1].Client.GetValueAsync("k"));
    }

    [Fact]
    public async Task A_wiped_follower_catches_up_and_becomes_a_voter_while_writes_continue()
    {
        await using var cluster = await StartThreeNodesAsync();
        await WriteKeysAsync("old");
        var oldStoreId = await GetStoreIdAsync(cluster.Followers[1]);

        await cluster.StopNodeAsync("follower2");
        var wiped = await cluster.StartNodeAsync("follower2", wipeData: true);
        await WriteKeysAsync("new");

        Assert.NotEqual(oldStoreId, await GetStoreIdAsync(wiped));
        await cluster.WaitUntilHealthyAsync(); // A learner is not reported as healthy until it has been promoted.
        await cluster.WaitForConvergenceAsync();

        async Task WriteKeysAsync(string value)
        {
            for (var i = 0; i < 50; i++)
            {
                (await cluster.Client.PutKeyAsync($"k{i}", value)).AssertOk();
            }
        }

        static async Task<string> GetStoreIdAsync(TestNode node) =>
            (await node.Client.GetJsonAsync("/")).GetString("store_id");
    }

    [Fact]
    public async Task An_isolated_follower_rejoins_when_the_isolation_expires()
    {
        await using var cluster = await StartThreeNodesAsync();
        var isolated = cluster.Followers[0];

        (await isolated.Client.PostAdminAsync("/admin/cut/600")).AssertOk();
        await cluster.WaitForFollowerAsync(
            isolated.Id, follower => follower.GetString("state") == "unreachable", "the follower to be unreachable");
        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();

        // The second request replaces the deadline, so the isolation ends only after the test has observed it.
        (await isolated.Client.PostAdminAsync("/admin/cut/1")).AssertOk();
        await cluster.WaitUntilHealthyAsync();
        await cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task A_node_with_a_different_secret_is_refused_and_both_sides_report_why()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3, Secret = "the right secret" });
        await cluster.StopNodeAsync("follower2");

        var wrongSecret = await cluster.StartNodeAsync("follower2", new() { ["CLUSTER_SECRET"] = "the wrong secret" });

        await cluster.WaitForFollowerCauseAsync(wrongSecret.Id, "CLUSTER_SECRET");
        await WaitUntilUnhealthyAsync(wrongSecret, "CLUSTER_SECRET");
    }

    [Fact]
    public async Task A_node_of_another_cluster_is_refused_in_the_handshake()
    {
        await using var cluster = await StartThreeNodesAsync();
        await using var other = await TestCluster.StartAsync(new TestCluster { Size = 2 });
        await other.WaitForConvergenceAsync();
        await other.StopAllAsync();
        await cluster.StopNodeAsync("follower1");

        var foreign =
            await cluster.StartNodeAsync("follower1", new() { ["DATA_DIR"] = other.GetDataDirectory("follower1") });

        await cluster.WaitForFollowerCauseAsync(foreign.Id, "belongs to cluster");
        await WaitUntilUnhealthyAsync(foreign, "belongs to cluster");
        Assert.All(
            (await foreign.GetStatusAsync()).GetArray("nodes"),
            peer => Assert.False(peer.GetProperty("connected").GetBoolean()));
        await cluster.StopNodeAsync(foreign.Id);
    }

    [Fact]
    public async Task An_empty_node_closes_its_connection_to_another_cluster_once_it_has_joined_its_own()
    {
        await using var cluster = new TestCluster { Size = 2 };
        var incoming = new Pipe();
        var connection = AcceptStrangerAsync(
            await cluster.StartNodeAsync("follower1"), "other", new(incoming.Reader, PipeWriter.Create(Stream.Null)));

        await cluster.StartNodeAsync("leader");

        await WaitUntilClosedAsync(connection, incoming.Writer);
    }

    [Fact]
    public async Task Two_nodes_that_connected_while_empty_part_once_they_have_joined_different_clusters()
    {
        await using var cluster = new TestCluster { Size = 2 };
        Pipe incoming = new(), outgoing = new();
        var connection = AcceptStrangerAsync(
            await cluster.StartNodeAsync("follower1"), clusterId: null, new(incoming.Reader, outgoing.Writer));
        var notice = new TaskCompletionSource<ClusterNotice>(TaskCreationOptions.RunContinuationsAsynchronously);
        var stranger = new PeerConnection(
            new DuplexPipe(outgoing.Reader, incoming.Writer), OnMessage, onWritable: () => { }, TimeProvider.System);
        var reading = stranger.ReadAsync(CancellationToken.None);

        await cluster.StartNodeAsync("leader");
        Assert.NotEmpty((await notice.Task.WaitAsync(Eventually.Deadline, TestRun.Token)).ClusterId);
        stranger.Send(new ClusterNotice { ClusterId = "other" });
        stranger.SendBuffered();

        await WaitUntilClosedAsync(connection, incoming.Writer);
        stranger.Abort();
        await reading;

        void OnMessage(PeerConnection source, Message message)
        {
            if (message is ClusterNotice received)
            {
                notice.SetResult(received);
            }
        }
    }

    [Fact]
    public async Task Nodes_with_different_node_lists_do_not_bootstrap_and_both_report_why()
    {
        await using var cluster = new TestCluster { Size = 2 };
        var reversed = string.Join(',', cluster.NodesSetting.Split(',').Reverse());

        var first = await cluster.StartNodeAsync("leader");
        var second = await cluster.StartNodeAsync("follower1", new() { ["NODES"] = reversed });

        await WaitUntilUnhealthyAsync(first, "NODES names");
        await WaitUntilUnhealthyAsync(second, "NODES names");
    }

    [Fact]
    public async Task A_second_node_with_the_same_ID_is_refused_and_reports_why()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 });

        await using var duplicate = await cluster.StartDuplicateNodeAsync("leader");

        await WaitUntilUnhealthyAsync(duplicate, "two nodes named leader");
        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();
    }

    // The write quorum of 1 can still be met while one of the followers is away.
    private static Task<TestCluster> StartThreeNodesAsync() =>
        TestCluster.StartAsync(new TestCluster { Size = 3, Settings = new() { ["WRITE_QUORUM"] = "1" } });

    private static Task WaitUntilUnhealthyAsync(TestNode node, string reason) =>
        node.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, reason);

    // Completes when the connection is closed.
    private static async Task AcceptStrangerAsync(TestNode node, string? clusterId, DuplexPipe pipe)
    {
        var services = node.Services;
        var own = services.GetRequiredService<Handshaker>().Create(new RemoteNode("stranger", "", TimeProvider.System));
        var commitIndex = clusterId is null ? 0 : 1;
        var foreign = own with { From = "stranger", To = own.From, ClusterId = clusterId, CommitIndex = commitIndex };
        var context = new DefaultHttpContext { RequestServices = services };
        foreach (var (name, value) in foreign.ToHeaders())
        {
            context.Request.Headers[name] = value;
        }

        Assert.Null(await services.GetRequiredService<PeerAcceptor>()
            .AcceptAsync(context, hasSecret: true, () => Task.FromResult<IDuplexPipe>(pipe)));
    }

    private static async Task WaitUntilClosedAsync(Task connection, PipeWriter incoming)
    {
        await Eventually.IsTrueAsync("the connection to be closed", async () =>
        {
            await incoming.WriteAsync(new byte[sizeof(int)]); // A keep-alive, so that silence is not the cause.
            return connection.IsCompleted;
        });
        await connection;
    }

    private sealed record DuplexPipe(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
