using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using KvStore.Tests.Api;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.Proxy;

/// <summary>Redis clients of the primary endpoint while the leader stays the same.</summary>
public sealed class RedisRelayTests(ProxiedCluster shared) : IClassFixture<ProxiedCluster>
{
    private const string Secret = "the cluster's secret";

    private NodeEndpoint SharedProxy => shared.GetServer(isProxied: true);

    [Fact]
    public async Task The_endpoint_looks_like_a_master_without_replicas()
    {
        using var client = await SharedProxy.ConnectRedisAsync();

        Assert.Matches(@"^\*3 \$6 master :\d+ \*0$", await client.ExecuteAsync("ROLE"));
        Assert.Matches(@"role:master\s+connected_slaves:0\s+master_", await client.ExecuteAsync("INFO replication"));
        Assert.Matches("^-ERR unknown command", await client.ExecuteAsync("SENTINEL MASTERS"));
    }

    [Fact]
    public async Task The_node_closes_a_relayed_client_as_it_would_a_direct_one()
    {
        using var killed = await SharedProxy.ConnectRedisAsync();
        using var quitting = await SharedProxy.ConnectRedisAsync();
        using var malformed = await SharedProxy.ConnectRedisAsync();
        var id = (await killed.ExecuteAsync("CLIENT ID"))[1..];
        Assert.Equal(":1", await quitting.ExecuteAsync($"CLIENT KILL ID {id}"));
        await malformed.SendAsync("*1\r\n:1\r\n"u8.ToArray());

        Assert.Null(await killed.ReadReplyAsync());
        Assert.Equal("+OK", await quitting.ExecuteAsync("QUIT"));
        Assert.Null(await quitting.ReadReplyAsync());
        Assert.Matches("^-ERR Protocol error", await malformed.ReadReplyAsync());
        Assert.Null(await malformed.ReadReplyAsync());
    }

    [Theory]
    [InlineData("")]
    [InlineData("runtime")]
    public async Task A_client_that_closes_its_side_gets_its_replies_and_stops_blocking(string sockets)
    {
        await using var proxy = await shared.Nodes.StartProxyAsync(new() { ["SOCKETS"] = sockets });
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, proxy.RedisPort, TestRun.Token);
        using var replies = new StreamReader(client.GetStream());
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(90));
        await client.Client.SendAsync("PING\r\n"u8.ToArray());
        Assert.Equal("+PONG", await replies.ReadLineAsync(deadline.Token));

        await client.Client.SendAsync(Encoding.ASCII.GetBytes($"INCR closing:{sockets}\r\nBRPOP jobs 0\r\n"));
        client.Client.Shutdown(SocketShutdown.Send);

        Assert.Equal(":1\r\n*-1\r\n", await replies.ReadToEndAsync(deadline.Token));
    }

    [Fact]
    public async Task The_node_believes_the_client_address_only_with_the_cluster_secret()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 2, Secret = Secret });
        await using var proxy = await cluster.StartProxyAsync();

        Assert.True(await IsBelievedAsync(proxy));
        Assert.False(await IsBelievedAsync(SharedProxy));

        static async Task<bool> IsBelievedAsync(NodeEndpoint server)
        {
            using var client = new TcpClient(AddressFamily.InterNetwork);
            await client.ConnectAsync(IPAddress.Loopback, server.RedisPort);
            using var replies = new StreamReader(client.GetStream());
            await client.Client.SendAsync("CLIENT INFO\r\n"u8.ToArray());

            await replies.ReadLineAsync();
            var info = await replies.ReadLineAsync();
            return info!.Contains($" addr={client.Client.LocalEndPoint} ", StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task A_client_gets_none_of_the_privileges_of_the_proxy()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 2, Secret = Secret, Settings = { ["REDIS_PASSWORD"] = "password" } });
        await using var proxy = await cluster.StartProxyAsync();
        await using var impostor = await cluster.StartProxyAsync(new() { ["CLUSTER_SECRET"] = "another" });
        using var client = await RedisClient.ConnectAsync(proxy.RedisPort);
        using var refused = await RedisClient.ConnectAsync(impostor.RedisPort);

        Assert.Matches("^-ERR unknown command", await client.ExecuteAsync("RELAY/1 x 1 10.0.0.1:1 0 0"));
        Assert.Matches("^-ERR unknown command", await client.ExecuteAsync("TUNNEL/1"));
        Assert.Matches("^-NOAUTH", await client.ExecuteAsync("GET city"));
        Assert.Equal("+OK", await client.ExecuteAsync("AUTH password"));
        Assert.Equal("$-1", await client.ExecuteAsync("GET city"));
        Assert.Matches("^-ERR .* same CLUSTER_SECRET", await refused.ReadReplyAsync());
    }

    [Theory]
    [InlineData("")]
    [InlineData("runtime")]
    public async Task A_stream_of_a_tunnel_must_authenticate_and_cannot_become_a_tunnel(string sockets)
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 2, Settings = { ["REDIS_PASSWORD"] = "password", ["SOCKETS"] = sockets } });
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, cluster.GetRedisPort("leader"), TestRun.Token);
        var connection = client.GetStream();
        await connection.WriteAsync(
            RedisClient.Encode($"TUNNEL/1 {Convert.ToBase64String("password"u8)}"), TestRun.Token);
        await connection.ReadExactlyAsync(new byte["+OK\r\n".Length], TestRun.Token);
        var tunnel = new Tunnel(new TunnelLink(connection, connection, client.Dispose), maxUnsentBytes: 1_000);
        var running = tunnel.RunAsync();
        await using var stream = tunnel.Open();
        using var replies = new StreamReader(stream.Input.AsStream());
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(90));

        await stream.Output.WriteAsync("TUNNEL/1\r\nGET city\r\n"u8.ToArray(), TestRun.Token);

        Assert.Matches("^-ERR unknown command", await replies.ReadLineAsync(deadline.Token));
        Assert.Matches("^-NOAUTH", await replies.ReadLineAsync(deadline.Token));
        tunnel.Link.Abort();
        await running;
    }

    [Theory]
    [InlineData(false, "")]
    [InlineData(true, "")]
    [InlineData(true, "runtime")]
    [Trait(Speed.Trait, Speed.Medium)]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task A_client_can_send_a_huge_pipeline_before_it_reads(bool usesTls, string sockets)
    {
        const int Count = 20;
        using var authority = new TestCertificateAuthority("trusted authority");
        await using var cluster = await TestCluster.StartAsync(new()
        {
            Size = 2,
            Scheme = usesTls ? "https" : "http",
            Settings = usesTls ? authority.IssueNodeSettings("127.0.0.1") : [],
        });
        await using var proxy = await cluster.StartProxyAsync(new() { ["SOCKETS"] = sockets });
        var tls = new SslClientAuthenticationOptions
        {
            TargetHost = "127.0.0.1",
            RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null,
        };
        using var client = await RedisClient.ConnectAsync(proxy.RedisPort, usesTls ? tls : null);
        var padding = new string('x', 1_000_000);

        for (var i = 0; i < Count; i++)
        {
            await client.SendAsync(RedisClient.Encode($"ECHO {padding}{i}"));
        }

        for (var i = 0; i < Count; i++)
        {
            Assert.EndsWith($" {padding}{i}", await client.ReadReplyAsync(), StringComparison.Ordinal);
        }

        // One value that is far larger than any buffer on its way.
        var value = new string('y', 17 << 20);
        Assert.Equal("+OK", await client.ExecuteAsync($"SET large {value}"));
        Assert.True(await client.ExecuteAsync("GET large") == $"${value.Length} {value}");
    }

    [Theory]
    [InlineData("proxy")]
    [InlineData("proxy tls")]
    [InlineData("proxy runtime")]
    [InlineData("node")]
    [Trait(Speed.Trait, Speed.Medium)]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task A_client_that_reads_late_gets_every_reply_from_a_server_that_stops(string kind)
    {
        const int Count = 200;
        await using var test = await AdmissionScenario.StartAsync(kind);
        var client = await test.LogInAsync();
        var idle = await test.LogInAsync();
        await client.ExecuteAsync($"SET k {new string('v', 1_000)}");
        await client.SendPipelineAsync([.. Enumerable.Range(0, Count).SelectMany(_ => (string[])["INCR n", "GET k"])]);
        await Eventually.IsTrueAsync("the writes", async () => await idle.ExecuteAsync("GET n") == $"$3 {Count}");

        test.Server.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        Assert.Null(await idle.ReadReplyAsync());
        await client.SendPipelineAsync("PING");

        Assert.Equal($":{Count}", (await client.ReadRepliesAsync(2 * Count))[^2]);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_proxy_that_stops_lets_a_client_finish_sending_before_it_reads()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        await using var proxy = await cluster.StartProxyAsync();
        using var client = await proxy.ConnectRedisAsync();
        using var idle = await proxy.ConnectRedisAsync();
        var large = Enumerable.Repeat($"ECHO {new string('x', 100_000)}", 200).ToArray();
        await client.SendPipelineAsync([.. large, "INCR n"]);
        await Eventually.IsTrueAsync("the write", async () => await idle.ExecuteAsync("GET n") == "$1 1");

        proxy.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        Assert.Null(await idle.ReadReplyAsync());
        await client.SendPipelineAsync(large);

        Assert.Equal(":1", (await client.ReadRepliesAsync(large.Length + 1))[^1]);
    }

    [Fact]
    public async Task A_monitor_sees_other_clients_and_skipped_replies_stay_skipped()
    {
        using var monitor = await SharedProxy.ConnectRedisAsync();
        using var client = await SharedProxy.ConnectRedisAsync();
        Assert.Equal("+OK", await monitor.ExecuteAsync("MONITOR"));

        await client.SendAsync("CLIENT REPLY SKIP\r\nINCR n\r\n"u8.ToArray());

        Assert.Equal(":2", await client.ExecuteAsync("INCR n"));
        await Eventually.IsTrueAsync(
            "the monitor's line",
            async () => (await monitor.ReadReplyAsync())!.Contains("\"INCR\" \"n\"", StringComparison.Ordinal));
    }
}
