using System.Net;
using System.Net.Sockets;
using KvStore.Node.Peers;

namespace KvStore.Tests.Api;

/// <summary>Nodes that restart at another address, while the others still have the old one.</summary>
public sealed class MovedNodeTests
{
    [Fact]
    public async Task A_node_at_a_new_address_rejoins_although_its_old_one_accepts_connections_and_is_silent()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        var oldPort = cluster["follower2"].Address.Port;
        await cluster.StopNodeAsync("follower2");
        using var silent = new TcpListener(IPAddress.Loopback, oldPort);
        silent.Start();

        cluster.ChangeAddress("follower2");
        var moved = await cluster.StartNodeAsync("follower2");

        await cluster.WaitUntilHealthyAsync();
        await Eventually.IsTrueAsync(
            "the log to have the new address",
            async () => (await cluster.Client.GetJsonAsync("/")).GetArray("members")[2].GetString("url") == moved.Url);
    }

    [Fact]
    public async Task A_connection_to_the_previous_process_that_was_never_closed_does_not_keep_a_node_out()
    {
        await using var cluster = new TestCluster { Size = 2 };
        await using var link = new TcpLink(new Uri(cluster.GetUrl("follower1")));
        var nowhere = $"http://127.0.0.1:{FreePort.Next()}";
        await cluster.StartNodeAsync(
            "leader", new() { ["NODES"] = $"leader={cluster.GetUrl("leader")},follower1={link.Url}" });
        await cluster.StartNodeAsync(
            "follower1", new() { ["NODES"] = $"leader={nowhere},follower1={cluster.GetUrl("follower1")}" });
        await cluster.WaitUntilHealthyAsync();

        link.Break(LinkFault.BlackHole);
        await cluster.StopNodeAsync("follower1");
        var restarted = await cluster.StartNodeAsync("follower1");

        await Eventually.IsTrueAsync("the node to rejoin", async () =>
        {
            var health = await restarted.Client.FetchAsync("/health");
            Assert.DoesNotContain("two nodes named", health.Text, StringComparison.Ordinal);
            return health.Status == HttpStatusCode.OK;
        });
    }

    [Fact]
    public async Task A_restarted_node_reaches_peers_whose_names_do_not_resolve_by_saved_and_by_learned_addresses()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        await cluster.StopNodeAsync("follower2");
        cluster.ChangeAddress("follower2"); // The others cannot dial it any more.
        var file = Path.Combine(cluster.GetDataDirectory("follower2"), PeerIpCache.FileName);
        await File.WriteAllTextAsync(file, "leader=127.0.0.1", TestRun.Token);
        var nodes = $"leader=http://leader.invalid:{cluster.Leader.Address.Port},"
            + $"follower1=http://follower1.invalid:{cluster["follower1"].Address.Port},"
            + $"follower2={cluster.GetUrl("follower2")}";

        var node = await cluster.StartNodeAsync("follower2", new() { ["NODES"] = nodes });

        await cluster.WaitUntilHealthyAsync();
        (await cluster.RemoveMemberAsync(node, "stranger")).AssertProblem(HttpStatusCode.NotFound); // From the leader.
        await Eventually.IsTrueAsync(
            "the learned address to be saved",
            async () => await File.ReadAllTextAsync(file) == "leader=127.0.0.1,follower1=127.0.0.1");
    }

    [Theory]
    [InlineData("id")]
    [InlineData("cluster_id")]
    public async Task The_secret_is_not_sent_to_a_saved_address_at_which_another_node_answers(string differingProperty)
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 2, Secret = "the cluster's secret" });
        var info = await cluster.Client.FetchAsync("/");
        var otherInfo = info.Text.Replace(info.Json.GetString(differingProperty), "other", StringComparison.Ordinal);
        var response = Encoding.UTF8.GetBytes($"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n{otherInfo}");
        await cluster.StopAllAsync();
        var port = FreePort.Next();
        using var stranger = new TcpListener(IPAddress.Loopback, port);
        stranger.Start();
        var file = Path.Combine(cluster.GetDataDirectory("follower1"), PeerIpCache.FileName);
        await File.WriteAllTextAsync(file, "leader=127.0.0.1", TestRun.Token);
        var nodes = $"leader=http://leader.invalid:{port},follower1={cluster.GetUrl("follower1")}";

        await cluster.StartNodeAsync("follower1", new() { ["NODES"] = nodes });

        // The second request shows what the node has made of the first response.
        using var deadline = new CancellationTokenSource(Eventually.Deadline);
        for (var i = 0; i < 2; i++)
        {
            using var connection = await stranger.AcceptTcpClientAsync(deadline.Token);
            using var reader = new StreamReader(connection.GetStream());
            while (await reader.ReadLineAsync(deadline.Token) is { Length: > 0 } line)
            {
                Assert.DoesNotContain("Authorization", line, StringComparison.OrdinalIgnoreCase);
            }

            await reader.BaseStream.WriteAsync(response, deadline.Token);
        }
    }
}
