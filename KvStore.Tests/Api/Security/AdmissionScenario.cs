using System.Net;
using System.Net.Sockets;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>A node and a proxy with small limits, and the connections that a test has opened to them.</summary>
internal sealed class AdmissionScenario : IAsyncDisposable
{
    public const string Secret = "a-secret-of-the-tests-that-is-long-enough";
    public const string Password = "password";
    public const int MaxClients = 128;
    public const int MaxUnauthenticated = MaxClients / 2;

    private readonly TestCertificateAuthority _authority = new("trusted authority");
    private readonly List<IDisposable> _clients = [];
    private TestProxy? _proxy;

    public TestCluster Cluster { get; private set; } = null!;

    /// <summary>The node or the proxy: whichever is under test, and has the small limits.</summary>
    public InProcessHost Server => (InProcessHost?)_proxy ?? Cluster.Leader;

    /// <param name="kind"><c>node</c> or <c>proxy</c>, optionally followed by <c>tls</c> and <c>runtime</c>.</param>
    public static async Task<AdmissionScenario> StartAsync(
        string kind, string password = Password, string secret = Secret, int loginTimeoutMs = 600_000)
    {
        var test = new AdmissionScenario();
        var words = kind.Split(' ');
        var settings = words.Contains("tls") ? test._authority.IssueNodeSettings("127.0.0.1") : [];
        settings["REDIS_PASSWORD"] = password;
        settings["SOCKETS"] = words.Contains("runtime") ? "runtime" : "";
        Dictionary<string, string> limits =
            new() { ["CLIENT_MEMORY_MB"] = "2", ["LOGIN_TIMEOUT_MS"] = $"{loginTimeoutMs}" };
        test.Cluster = await TestCluster.StartAsync(new()
        {
            Size = 1,
            Secret = secret,
            Scheme = words.Contains("tls") ? "https" : "http",
            Settings = words[0] == "node" ? new(settings.Concat(limits)) : settings,
        });
        test._proxy = words[0] == "proxy" ? await test.Cluster.StartProxyAsync(limits) : null;
        return test;
    }

    /// <summary>Waits until the server has closed a connection without an answer.</summary>
    public static async Task WaitUntilClosedAsync(RedisClient client) => Assert.Null(await client.ReadReplyAsync());

    /// <summary>Connects a Redis client, with TLS if the server uses it.</summary>
    public async Task<RedisClient> ConnectAsync() => Keep(await Server.ConnectRedisAsync());

    public async Task<RedisClient> LogInAsync(string password = Password)
    {
        var client = await ConnectAsync();
        Assert.Equal("+OK", await client.ExecuteAsync($"AUTH default {password}"));
        return client;
    }

    /// <summary>Opens TCP connections one after the other, and sends the same text on each.</summary>
    public async Task<List<RedisClient>> OpenAsync(int port, int count, string text = "")
    {
        List<RedisClient> clients = [];
        for (var i = 0; i < count; i++)
        {
            clients.Add(Keep(await RedisClient.ConnectAsync(port)));
            await Task.WhenAny(clients[i].SendAsync(Encoding.ASCII.GetBytes(text))); // It may be closed already.
        }

        return clients;
    }

    /// <summary>Opens a tunnel to the node without credentials.</summary>
    /// <returns>The tunnel, and a task that completes when it has closed.</returns>
    public async Task<(Tunnel Tunnel, Task Running)> OpenTunnelAsync()
    {
        var client = Keep(new TcpClient());
        await client.ConnectAsync(IPAddress.Loopback, Cluster.Leader.RedisPort);
        var connection = client.GetStream();
        await connection.WriteAsync("TUNNEL/1\r\n"u8.ToArray());
        var response = new byte["+OK\r\n".Length];
        await connection.ReadExactlyAsync(response);
        Assert.Equal("+OK\r\n", Encoding.ASCII.GetString(response));
        var tunnel = new Tunnel(new TunnelLink(connection, connection, client.Dispose), maxUnsentBytes: 64 << 10);
        return (tunnel, tunnel.RunAsync());
    }

    /// <summary>Sends a GET request on a connection of its own, and returns the status.</summary>
    public async Task<HttpStatusCode> GetAsync(string path, string? token = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, path);
        request.Headers.ConnectionClose = true;
        request.Headers.Authorization = token is null ? null : new("Bearer", token);
        return (await Server.Client.RequestAsync(request)).Status;
    }

    /// <summary>Lists the keys on a connection of its own, with Basic authentication, and returns the status.</summary>
    public async Task<HttpStatusCode> ListKeysAsync(string credentials, string? host = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, "/keys");
        request.Headers.ConnectionClose = true;
        request.Headers.Host = host;
        request.Headers.Authorization = new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(credentials)));
        return (await Server.Client.RequestAsync(request)).Status;
    }

    /// <summary>Returns the value of one of the <c>kvstore_admission_*</c> metrics.</summary>
    /// <remarks>The page of <c>/metrics</c> has every host of this process, and can exceed the small budget.</remarks>
    public static Task<int> GetMetricAsync(InProcessHost server, string name)
    {
        var admission = server.Services.GetRequiredService<Admission>();
        return Task.FromResult((int)(name switch
        {
            "clients" => admission.ClientCount,
            "dropped_connections" => admission.DropCount,
            "failed_logins" => admission.Throttle.FailureCount,
            "delayed_logins" => admission.Throttle.DelayCount,
            _ => throw new ArgumentOutOfRangeException(nameof(name)),
        }));
    }

    public async ValueTask DisposeAsync()
    {
        _clients.ForEach(client => client.Dispose());
        await (_proxy?.DisposeAsync() ?? ValueTask.CompletedTask);
        await Cluster.DisposeAsync();
        _authority.Dispose();
    }

    private T Keep<T>(T client)
        where T : IDisposable
    {
        _clients.Add(client);
        return client;
    }
}
