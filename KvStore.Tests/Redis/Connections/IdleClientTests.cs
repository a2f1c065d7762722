using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Redis;

/// <summary>Tests the parameters <c>timeout</c> and <c>tcp-keepalive</c>, and their settings.</summary>
[Trait(Speed.Trait, Speed.Slow)]
public sealed class IdleClientTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Idle_clients_are_closed_unless_they_wait_for_the_server(bool usesProxy)
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 1, Settings = { ["REDIS_IDLE_TIMEOUT_SECONDS"] = "900" } });
        await using var proxy = usesProxy ? await cluster.StartProxyAsync() : null;
        var port = proxy?.RedisPort ?? cluster.Leader.RedisPort;
        using var subscriber = await RedisClient.ConnectAsync(port);
        using var monitor = await RedisClient.ConnectAsync(port);
        using var blocked = await RedisClient.ConnectAsync(port);
        using var idle = await RedisClient.ConnectAsync(port);
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        await blocked.SendPipelineAsync("BLPOP jobs 0");
        await Eventually.IsTrueAsync(
            "the client to block",
            async () => (await idle.ExecuteAsync("INFO")).Contains("blocked_clients:1", StringComparison.Ordinal));
        Assert.Equal("*2 $7 timeout $3 900", await idle.ExecuteAsync("CONFIG GET timeout"));
        await monitor.ExecuteAsync("MONITOR");

        Assert.Equal("+OK", await idle.ExecuteAsync("CONFIG SET timeout 1"));

        Assert.Null(await idle.ReadReplyAsync());
        await Eventually.IsTrueAsync(
            "a new client to turn the timeout off",
            async () => await cluster.Leader.ExecuteAsync("CONFIG SET timeout 0") == "+OK");
        Assert.Equal(":1", await cluster.Leader.ExecuteAsync("PUBLISH news hello"));
        Assert.Equal(":1", await cluster.Leader.ExecuteAsync("RPUSH jobs job"));
        Assert.Equal("*3 $7 message $4 news $5 hello", await subscriber.ReadReplyAsync());
        Assert.Equal("*2 $4 jobs $3 job", await blocked.ReadReplyAsync());
        Assert.Contains("PUBLISH", await monitor.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [LinuxTheory("the timers in /proc/net/tcp")]
    [InlineData("")]
    [InlineData("runtime")]
    public async Task Keepalive_starts_after_the_configured_silence(string sockets)
    {
        await using var cluster =
            await TestCluster.StartAsync(new() { Size = 1, Settings = { ["SOCKETS"] = sockets } });
        await using var proxy =
            await cluster.StartProxyAsync(new() { ["SOCKETS"] = sockets, ["TCP_KEEPALIVE_SECONDS"] = "1000" });
        var node = cluster.Leader;

        await AssertKeepAliveAsync(node.RedisPort, 300);
        await AssertKeepAliveAsync(node.Address.Port, 300);
        await AssertKeepAliveAsync(proxy.RedisPort, 1_000);
        Assert.Equal("*2 $13 tcp-keepalive $3 300", await node.ExecuteAsync("CONFIG GET tcp-keepalive"));
        Assert.Equal("+OK", await node.ExecuteAsync("CONFIG SET tcp-keepalive 2000"));
        await AssertKeepAliveAsync(node.RedisPort, 2_000);
        Assert.EndsWith(
            "argument must be between 0 and 2147483647 inclusive",
            await node.ExecuteAsync("CONFIG SET tcp-keepalive -1"),
            StringComparison.Ordinal);
    }

    // The kernel lists each socket's timer as its kind, which is 2 for keepalive, and the centiseconds that remain.
    private static async Task AssertKeepAliveAsync(int port, int seconds)
    {
        using var client = new TcpClient(AddressFamily.InterNetwork);
        await client.ConnectAsync(IPAddress.Loopback, port);
        var serverSide = $":{port:X4} 0100007F:{((IPEndPoint)client.Client.LocalEndPoint!).Port:X4} 01 ";
        await Eventually.IsTrueAsync($"a keepalive timer of {seconds} s", async () =>
            (await File.ReadAllLinesAsync("/proc/net/tcp"))
                .Where(line => line.Contains(serverSide, StringComparison.Ordinal))
                .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries)[5].Split(':'))
                .Where(timer => timer[0] == "02")
                .Select(timer => Convert.ToInt64(timer[1], 16) / 100)
                .Any(remaining => remaining > seconds / 2 && remaining <= seconds));
    }
}
