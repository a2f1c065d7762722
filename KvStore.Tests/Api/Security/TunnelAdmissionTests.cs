using System.Net;
using System.Net.Sockets;
using KvStore.Transport;
using static KvStore.Tests.Api.AdmissionScenario;

namespace KvStore.Tests.Api;

/// <summary>Who may open a tunnel to a node.</summary>
[Trait(Speed.Trait, Speed.Medium)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class TunnelAdmissionTests
{
    [Theory]
    [InlineData(Secret, "", "CLUSTER_SECRET")]
    [InlineData("", Password, "REDIS_PASSWORD")]
    public async Task A_tunnel_needs_the_credentials_of_the_cluster(string secret, string password, string setting)
    {
        await using var test = await StartAsync("node", password, secret);
        await using var proxy = await test.Cluster.StartProxyAsync();
        await using var unconfigured = await test.Cluster.StartProxyAsync(new() { [setting] = "" });

        Assert.Matches($"^-ERR .*{setting}", await test.Server.ExecuteAsync("TUNNEL/1"));
        Assert.Matches($"^-ERR .*{setting}", await test.Server.ExecuteAsync("TUNNEL/1 guess"));
        Assert.Matches($"^-ERR .*{setting}", await unconfigured.ExecuteAsync("PING"));
        Assert.Equal("+OK", await proxy.ExecuteAsync($"AUTH default {secret}{password}"));
    }

    [Fact]
    public async Task The_cluster_secret_cannot_be_tested_with_a_relay_handshake_outside_a_tunnel()
    {
        await using var test = await StartAsync("node");

        Assert.Matches("^-ERR unknown command", await test.Server.ExecuteAsync("RELAY/1 guess 1 10.0.0.1:1 0 0"));
    }

    [Fact]
    public async Task Unused_tunnels_without_credentials_displace_each_other_and_keep_no_proxy_out()
    {
        await using var test = await StartAsync("node", password: "", secret: "");
        Assert.Equal("+OK", await test.Server.ExecuteAsync($"ACL SETUSER default >{Password}"));
        await using var proxy = await test.Cluster.StartProxyAsync();
        using var established = await proxy.ConnectRedisAsync();
        Assert.Equal("+OK", await established.ExecuteAsync($"AUTH {Password}"));

        List<Task> tunnels = [];
        for (var i = 0; i < 40; i++)
        {
            tunnels.Add((await test.OpenTunnelAsync()).Running);
        }

        await tunnels[0].WaitAsync(Eventually.Deadline, TestRun.Token);
        await using var later = await test.Cluster.StartProxyAsync();
        Assert.Equal("+OK", await later.ExecuteAsync($"AUTH {Password}"));
        Assert.Equal("+PONG", await established.ExecuteAsync("PING"));
    }
}
