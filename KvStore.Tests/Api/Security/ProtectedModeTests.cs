using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Xunit.Sdk;

namespace KvStore.Tests.Api;

/// <summary>
/// Clients that connect to the loopback address from this machine's network address, so that they look remote.
/// </summary>
public sealed class ProtectedModeTests
{
    private const string Needs = "connections to the loopback address from another one";
    private const string Secret = AdmissionScenario.Secret;

    private static IPAddress RemoteAddress => NetworkInterface.GetAllNetworkInterfaces()
        .SelectMany(device => device.GetIPProperties().UnicastAddresses)
        .Select(unicast => unicast.Address)
        .Where(address => address.AddressFamily == AddressFamily.InterNetwork)
        .FirstOrDefault(address => !IPAddress.IsLoopback(address))
        ?? throw SkipException.ForSkip("Needs a network interface with an IPv4 address.");

    [LinuxTheory(Needs)]
    [InlineData("node", "")]
    [InlineData("node", Secret)]
    [InlineData("proxy", "")]
    [InlineData("proxy", Secret)]
    public async Task Without_a_password_another_machine_gets_only_the_status(string kind, string secret)
    {
        await using var test = await AdmissionScenario.StartAsync(kind, password: "", secret);
        await test.Server.ExecuteAsync("ACL SETUSER guest on nopass ~* +@all");
        using var redis = await ConnectAsync(test.Server.RedisPort);
        using var http = CreateClient(test.Server);

        string[] commands =
            ["SET a b", "HELLO 3", "AUTH x", "AUTH default x", "AUTH guest x", "HELLO 3 AUTH default x"];
        Assert.All(await redis.ExecutePipelineAsync(commands), AssertIsDenied);
        AssertIsDenied((await redis.ExecutePipelineAsync("RESET", "GET a"))[1]);
        AssertIsRefused(await http.PutKeyAsync("a", "b"), "REDIS_PASSWORD");
        AssertIsRefused(await http.FetchAsync("/state"), "REDIS_PASSWORD");
        Assert.Equal(
            secret == "" ? HttpStatusCode.Forbidden : HttpStatusCode.Unauthorized,
            (await http.FetchAsync("/admin/snapshot")).Status);
        foreach (var path in new[] { "/alive", "/health", "/replication", kind == "proxy" ? "/ready" : "/" })
        {
            Assert.Equal(HttpStatusCode.OK, (await http.FetchAsync(path)).Status);
        }

        Assert.Equal(":0", await test.Server.ExecuteAsync("EXISTS a"));
        (await test.Server.Client.PutKeyAsync("a", "b")).AssertOk();
    }

    [LinuxFact(Needs)]
    public async Task Forwarded_headers_do_not_make_a_client_local_and_the_reader_endpoint_is_protected_too()
    {
        await using var cluster = await StartAsync(new() { ["FORWARDEDHEADERS_ENABLED"] = "true" });
        await using var proxy = await cluster.StartProxyAsync();

        foreach (var server in new InProcessHost[] { cluster.Leader, proxy })
        {
            using var http = CreateClient(server);
            http.DefaultRequestHeaders.Add("X-Forwarded-For", "127.0.0.1");
            AssertIsRefused(await http.FetchAsync("/state"), "REDIS_PASSWORD");
        }

        using var reader = await ConnectAsync(proxy.ReaderPort);
        AssertIsDenied(await reader.ExecuteAsync("GET a"));
    }

    [LinuxTheory(Needs)]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task Another_machine_is_served_with_the_secret_or_a_password(string kind)
    {
        await using var test = await AdmissionScenario.StartAsync(kind, password: "");
        await test.Server.ExecuteAsync("ACL SETUSER shop on >password ~* +@all");

        await AssertIsServedAsync(test.Server, "default", Secret);
        await AssertIsServedAsync(test.Server, "shop", "password");

        await test.Server.ExecuteAsync("ACL SETUSER guest on nopass ~* +@all");
        await test.Server.ExecuteAsync("ACL SETUSER default >password");
        await AssertIsServedAsync(test.Server, "default", "password");
        await AssertIsServedAsync(test.Server, "guest", "any");
    }

    [LinuxTheory(Needs)]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task A_refused_client_takes_no_room_and_its_guesses_at_the_secret_count(string kind)
    {
        await using var test = await AdmissionScenario.StartAsync(kind, password: "");
        using var redis = await ConnectAsync(test.Server.RedisPort);

        AssertIsDenied(await redis.ExecuteAsync("AUTH default guess"));

        Assert.Equal(1, await AdmissionScenario.GetMetricAsync(test.Cluster.Leader, "failed_logins"));
        Assert.Equal(0, await AdmissionScenario.GetMetricAsync(test.Cluster.Leader, "clients"));
    }

    [LinuxFact(Needs)]
    public async Task Without_a_secret_another_machine_cannot_replicate_even_if_the_users_have_passwords()
    {
        await using var cluster = await StartAsync([]);
        await cluster.Leader.ExecuteAsync("ACL SETUSER default >password");
        using var http = CreateClient(cluster.Leader);

        AssertIsRefused(await http.FetchAsync("/replicate"), "CLUSTER_SECRET");
        (await cluster.Client.FetchAsync("/replicate")).AssertProblem(HttpStatusCode.UpgradeRequired);
    }

    [LinuxTheory(Needs)]
    [InlineData("false", "0.0.0.0", true)]
    [InlineData("", "127.0.0.1", true)]
    [InlineData("", "[::1]", true)]
    [InlineData("", "0.0.0.0", false)]
    [InlineData("true", "127.0.0.1", false)]
    public async Task It_is_off_on_request_and_for_ports_that_only_the_host_reaches(
        string mode, string publishedAddress, bool isServed)
    {
        await using var cluster =
            await StartAsync(new() { ["PROTECTED_MODE"] = mode, ["PUBLISHED_ADDRESS"] = publishedAddress });
        using var redis = await ConnectAsync(cluster.Leader.RedisPort);
        using var http = CreateClient(cluster.Leader);

        Assert.StartsWith(isServed ? "+OK" : "-DENIED", await redis.ExecuteAsync("SET a b"));
        Assert.Equal(isServed ? 200 : 403, (int)(await http.FetchAsync("/state")).Status);
        Assert.Equal(isServed ? 426 : 403, (int)(await http.FetchAsync("/replicate")).Status);
    }

    private static Task<TestCluster> StartAsync(Dictionary<string, string> settings) =>
        TestCluster.StartAsync(new() { Size = 1, Settings = settings });

    private static Task<RedisClient> ConnectAsync(int port) => RedisClient.ConnectAsync(port, source: RemoteAddress);

    private static HttpClient CreateClient(InProcessHost server)
    {
        var source = new IPEndPoint(RemoteAddress, 0);
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            ConnectCallback = async (_, cancellationToken) =>
            {
                var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                socket.Bind(source);
                await socket.ConnectAsync(IPAddress.Loopback, server.Address.Port, cancellationToken);
                return new NetworkStream(socket, ownsSocket: true);
            },
        };
        return new HttpClient(handler) { BaseAddress = server.Address };
    }

    private static async Task AssertIsServedAsync(InProcessHost server, string user, string password)
    {
        using var redis = await ConnectAsync(server.RedisPort);
        Assert.Equal(["+OK", "+OK"], await redis.ExecutePipelineAsync($"AUTH {user} {password}", $"SET a {user}"));
        using var http = CreateClient(server);
        http.DefaultRequestHeaders.Authorization =
            new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user}:{password}")));
        Assert.Equal(user, await http.GetValueAsync("a"));
    }

    private static void AssertIsDenied(string reply) => Assert.Matches("^-DENIED .*REDIS_PASSWORD", reply);

    private static void AssertIsRefused(ApiResponse response, string setting) => Assert.Contains(
        setting, response.AssertProblem(HttpStatusCode.Forbidden).GetString("detail"), StringComparison.Ordinal);
}
