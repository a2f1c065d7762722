using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using KvStore.Client;
using KvStore.Node.Integrity;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Proxy;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class LeaderTrackerTests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Follows_the_leader_and_retires_its_predecessor_even_if_JOIN_names_only_that_one()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        await using var proxy = await cluster.StartProxyAsync();
        await using var joined = await TestProxy.StartAsync([new("JOIN", cluster.Leader.Url)]);
        (await joined.Client.PutKeyAsync("city", "Soroca")).AssertOk();
        var first = await proxy.Tracker.WaitForLeaderAsync(Timeout, TestRun.Token);
        Assert.Equal(cluster.Leader.Address, first!.Claim.Address);
        Assert.Equal(cluster.GetRedisPort("leader"), first.Claim.RedisEndPoint!.Port);

        proxy.Tracker.ReportFailure(first);
        Assert.Same(first, await proxy.Tracker.WaitForLeaderAsync(Timeout, TestRun.Token));

        await cluster.StopNodeAsync("leader");
        await Assert.ThrowsAsync<TaskCanceledException>(() => Task.Delay(Timeout, first.Retired));
        var second = await proxy.Tracker.WaitForLeaderAsync(Timeout, TestRun.Token);
        Assert.True(second!.Term > first.Term);
        await Eventually.IsTrueAsync(
            "a write", async () => (await joined.Client.PutKeyAsync("city", "Orhei")).Status == HttpStatusCode.OK);
    }

    [Fact]
    public async Task A_client_stays_connected_while_the_only_seed_is_replaced()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        await using var proxy = await cluster.StartProxyAsync();
        using var client = await RedisClient.ConnectAsync(proxy.RedisPort);
        Assert.Equal(":1", await client.ExecuteAsync("INCR n"));

        var successor = await cluster.AddNodeAsync("new");
        (await cluster.RemoveMemberAsync(successor, "leader")).AssertOk();
        await cluster.StopNodeAsync("leader");

        Assert.Equal(":2", await client.ExecuteAsync("INCR n"));
        Assert.Equal("2", await proxy.Client.GetValueAsync("n"));
    }

    [Fact]
    public async Task A_proxy_that_has_found_the_old_voters_of_a_recovered_cluster_leaves_them_for_the_successor()
    {
        await using var old = await TestCluster.StartAsync(new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        var info = await new NodeClient(old.Client) { StatusTimeout = Timeout }
            .GetInfoAsync(old.Leader.Address, isLoadBalancer: false, TestRun.Token);
        await old.StopNodeAsync("follower2"); // To the old voters, a survivor is a member that is down.
        var url = $"http://127.0.0.1:{FreePort.Next()}";
        await using var proxy = await TestProxy.StartAsync([new("NODES", $"{old.NodesSetting},new={url}")]);
        Assert.NotNull(await proxy.Tracker.WaitForLeaderAsync(Timeout, TestRun.Token));

        await using var successor = await ServeStatusAsync(url, info with
        {
            Id = "new",
            Role = "leader",
            Term = info.Term + 100,
            ClusterId = "recovered",
            FormerClusterIds = [info.ClusterId!],
            Members = [new MemberInfo("new", url, MemberInfo.Voter)],
        });

        await Eventually.IsTrueAsync(
            "the proxy to choose the successor", () => Task.FromResult(proxy.Tracker.Current?.NodeId == "new"));
    }

    [Fact]
    public async Task A_leader_that_was_silent_when_its_successor_appeared_has_vanished()
    {
        await using var test = await RelayScenario.StartAsync();
        var first = await test.Proxy.Tracker.WaitForLeaderAsync(Timeout, TestRun.Token);

        test.SilenceLeader();
        await Eventually.IsTrueAsync("a poll to time out", () => Task.FromResult(test.Proxy.Tracker.Current is null));
        await test.TransferLeadershipAsync("follower1");

        await Eventually.IsTrueAsync("the leader to be given up", () => Task.FromResult(first!.HasVanished));
    }

    [Fact]
    public async Task A_leader_that_still_answers_but_is_replaced_without_its_knowledge_has_vanished()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        await using var proxy = await cluster.StartProxyAsync();
        var first = await proxy.Tracker.WaitForLeaderAsync(Timeout, TestRun.Token);

        (await cluster.PostAdminAsync("/admin/cut/600")).AssertOk();

        await Assert.ThrowsAsync<TaskCanceledException>(() => Task.Delay(Timeout, first!.Retired));
        Assert.True(first!.HasVanished);
    }

    [Fact]
    public async Task A_follower_holds_a_poll_until_it_is_elected()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        var successor = cluster["follower1"];
        var client = new NodeClient(successor.Client) { StatusTimeout = Timeout };
        var info = await client.GetInfoAsync(successor.Address, isLoadBalancer: false, TestRun.Token);
        var firstVersion = info.Version;

        // Without being held, the polls would be used up long before a transfer is due.
        var transfer = cluster.TransferLeadershipAsync(successor);
        for (var polls = 0; polls < Timeout / NodeInfo.MaxHoldTime && info.Role != "leader"; polls++)
        {
            info = await client.WatchInfoAsync(successor.Address, isLoadBalancer: false, info.Version, TestRun.Token);
        }

        await transfer;
        Assert.Equal(("leader", false), (info.Role, info.IsUnplannedLeader));
        Assert.NotEqual(firstVersion, info.Version);
    }

    [Fact]
    public async Task An_election_ends_a_held_poll_although_no_time_passes()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        await cluster.WaitForConvergenceAsync();
        var successor = cluster["follower1"];
        var status = new NodeStatus(
            successor.Services.GetRequiredService<Replica>(),
            successor.Services.GetRequiredService<ReplicationLoop>(),
            successor.Services.GetRequiredService<Watchdog>())
        {
            HoldClock = new FakeTimeProvider(),
        };
        var held = status.WaitForNewsAsync(status.Current.Version, TestRun.Token);
        Assert.False(held.IsCompleted);

        await cluster.TransferLeadershipAsync(successor);

        await held.WaitAsync(Timeout, TestRun.Token);
    }

    [Fact]
    public async Task The_proxy_asks_a_node_to_hold_its_second_poll()
    {
        using var node = new TcpListener(IPAddress.Loopback, 0);
        node.Start();
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        using var answer = await cluster.Leader.Client.GetAsync(cluster.Leader.Address, TestRun.Token);
        await using var proxy = await TestProxy.StartAsync([new("NODES", $"leader=http://{node.LocalEndpoint}")]);
        var body = await answer.Content.ReadAsStringAsync(TestRun.Token);
        var version = $"{NodeInfo.VersionHeaderName}: 7";
        var response = Encoding.UTF8.GetBytes(
            $"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {body.Length}\r\n"
            + $"Connection: close\r\n{NodeInfo.WriteTimeoutHeaderName}: 5000\r\n{version}\r\n\r\n{body}");

        await Eventually.IsTrueAsync("a poll with the version", async () =>
        {
            using var connection = await node.AcceptTcpClientAsync().WaitAsync(Timeout);
            using var request = new StreamReader(connection.GetStream());
            var hasVersion = false;
            try
            {
                while (await request.ReadLineAsync() is { Length: > 0 } line)
                {
                    hasVersion |= line == version;
                }

                await connection.GetStream().WriteAsync(response);
            }
            catch (IOException)
            {
                // On a busy machine, the poll can time out.
            }

            return hasVersion;
        });
    }

    [Fact]
    public async Task The_proxy_offers_a_follower_a_session_before_any_failover()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        var statistics = cluster["follower1"].Services.GetRequiredService<RedisServer>().Statistics;

        // A proxy makes one offer, which can time out on a busy machine. The tunnel counts as a connection too.
        await Eventually.IsTrueAsync("a tunnel and a session", async () =>
        {
            var expected = statistics[Counter.Connections] + 2;
            await using var proxy = await cluster.StartProxyAsync();
            using var ticks = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
            for (var tick = 0; tick < 500 && statistics[Counter.Connections] < expected; tick++)
            {
                await ticks.WaitForNextTickAsync();
            }

            return statistics[Counter.Connections] >= expected;
        });
    }

    [Fact]
    public async Task An_election_is_news_for_the_polls_of_the_old_and_the_new_leader_only()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        await cluster.WaitForConvergenceAsync();
        var news = cluster.Nodes.Select(node => node.Services.GetRequiredService<StatusPublisher>().Changed).ToList();

        await cluster.TransferLeadershipAsync(cluster["follower1"]);

        await Task.WhenAll(news[0], news[1]).WaitAsync(Timeout, TestRun.Token);
        Assert.False(news[2].IsCompleted);
    }

    // Stands in for a node that the proxy reaches and the other nodes do not.
    private static async Task<WebApplication> ServeStatusAsync(string url, NodeInfo info)
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().UseUrls(url);
        var app = builder.Build();
        var json = new JsonSerializerOptions { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
        app.Run(context =>
        {
            context.Response.Headers[NodeInfo.WriteTimeoutHeaderName] = "5000";
            return context.Response.WriteAsJsonAsync(info, json, context.RequestAborted);
        });
        await app.StartAsync(TestRun.Token);
        return app;
    }
}
