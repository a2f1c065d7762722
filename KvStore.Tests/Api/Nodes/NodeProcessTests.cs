using System.Net;
using System.Net.Sockets;
using KvStore.Storage;

namespace KvStore.Tests.Api;

/// <summary>Behaviour that needs a node in a process of its own: exit codes, fairness and process limits.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class NodeProcessTests
{
    private const string AliveRequest = "GET /alive HTTP/1.1\r\nHost: a\r\n\r\n";
    private const string KeyRequest = "GET /keys/a HTTP/1.1\r\nHost: localhost\r\n\r\n";
    private const string PingRequest = "PING\r\n";

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);
    private static readonly string Dotnet = Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet";

    [Theory]
    [InlineData("node", "KvStore.Node.dll", "--NODE_ID=leader", "--REDIS_PORT=0")]
    [InlineData("proxy", "KvStore.Node.dll", "proxy", "--REDIS_PORT=0", "--READER_PORT=0")]
    [InlineData("cluster page", "KvStore.Web.dll")]
    public async Task A_port_in_use_makes_a_program_exit_with_a_message_and_no_stack_trace(
        string role, params string[] command)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var folder = new TemporaryFolder();
        var url = $"http://{listener.LocalEndpoint}";
        string[] settings = [$"--NODES=leader={url}", $"--urls={url}"];
        string[] data = role == "node" ? [$"--DATA_DIR={folder.Path}"] : [];

        var result = await ChildProcess.RunAsync(
            Dotnet, [.. command, .. settings, .. data], Timeout, folder: AppContext.BaseDirectory);

        Assert.Equal(1, result.ExitCode);
        Assert.Equal(
            $"The {role} cannot start.\nFailed to bind to address {url}: address already in use.\n", result.Error);
        result.AssertNoStackTrace();
    }

    [Fact]
    public async Task A_node_waits_until_the_previous_process_has_closed_the_database()
    {
        await using var previous = new NodeProcess(FreePort.Next(), FreePort.Next());
        await WaitForResponseAsync(previous.RedisPort, "SET k v\r\n", "+OK");

        await using var next = new NodeProcess(previous.HttpPort, previous.RedisPort, data: previous.DataDirectory);
        await next.Log.WaitForAsync("is open in another process; waiting");
        previous.Process.Kill();
        await previous.Process.WaitForExitAsync(TestRun.Token);

        await WaitForResponseAsync(next.RedisPort, "GET k\r\n", "$1\r\nv");
    }

    [Fact]
    public async Task The_wait_for_a_database_that_stays_open_ends_with_an_error()
    {
        await using var node = new NodeProcess(FreePort.Next(), FreePort.Next());
        await WaitForResponseAsync(node.RedisPort, "SET k v\r\n", "+OK");
        var directory = new DataDirectory(node.DataDirectory, "leader", cacheBytes: 16 << 20, reservedBytes: null)
        {
            LockTimeout = TimeSpan.FromSeconds(1),
        };

        var error = Assert.Throws<DatabaseLockedException>(() => directory.Open(isDamaged: false));

        Assert.Contains("Stop that process first", error.Message, StringComparison.Ordinal);
        await WaitForResponseAsync(node.RedisPort, "INCR n\r\n", ":1");
    }

    [Fact]
    public async Task The_files_that_a_node_and_RocksDB_create_are_private()
    {
        await using var node = new NodeProcess(FreePort.Next(), FreePort.Next());
        await WaitForResponseAsync(node.RedisPort, "SET k v\r\n", "+OK");

        if (!OperatingSystem.IsWindows())
        {
            FilePermissionTests.AssertContentsArePrivate(node.DataDirectory);
        }
    }

    [Fact]
    public async Task A_client_that_floods_the_node_does_not_starve_other_clients()
    {
        await using var node = new NodeProcess(FreePort.Next(), FreePort.Next());
        await WaitForResponseAsync(node.HttpPort, AliveRequest, "HTTP/1.1 200");
        await WaitForResponseAsync(node.RedisPort, PingRequest, "+PONG");

        // Which clients share a socket thread with the flooding one is up to chance, so each protocol gets five rounds.
        for (var round = 0; round < 5; round++)
        {
            await AssertServedDuringFloodAsync(node.HttpPort, Encoding.ASCII.GetBytes(AliveRequest));
            await AssertServedDuringFloodAsync(node.RedisPort, Encoding.ASCII.GetBytes(PingRequest));
        }
    }

    [Fact]
    public async Task Clients_beyond_the_open_file_limit_get_an_error_and_the_node_recovers()
    {
        // The node reserves 450 files for itself, which leaves room for 50 clients.
        await using var node = new NodeProcess(FreePort.Next(), FreePort.Next(), maxOpenFiles: 500);
        await WaitForResponseAsync(node.HttpPort, AliveRequest, "HTTP/1.1 200");
        var idleClients = new List<TcpClient>();
        try
        {
            for (var i = 0; i < 300; i++)
            {
                idleClients.Add(await ConnectAsync(node.RedisPort));
            }

            await WaitForRefusalAsync(node.HttpPort, KeyRequest, "ulimit -n");
            await WaitForRefusalAsync(node.RedisPort, PingRequest, "-ERR max number of clients reached");
            await WaitForResponseAsync(node.HttpPort, AliveRequest, "HTTP/1.1 200");
        }
        finally
        {
            idleClients.ForEach(client => client.Dispose());
        }

        await WaitForResponseAsync(node.RedisPort, PingRequest, "+PONG");

        // Each attempt first adds an idle client, to fill any slot that an earlier, closing connection has just freed.
        Task<string> WaitForRefusalAsync(int port, string request, string expected) => Eventually.WaitForAsync(
            async () =>
            {
                idleClients.Add(await ConnectAsync(node.RedisPort));
                return await ExchangeAsync(port, request);
            },
            response => response.Contains(expected, StringComparison.Ordinal),
            response => response,
            $"a refusal with '{expected}'");
    }

    private static async Task AssertServedDuringFloodAsync(int port, byte[] request)
    {
        var clients = await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => ConnectAsync(port)));
        using var stopFlood = new CancellationTokenSource();
        var flood = Task.Run(() => FloodAsync(port, request, stopFlood.Token));
        try
        {
            for (var i = 0; i < 4; i++)
            {
                await Task.WhenAll(clients.Select(RoundTripAsync)).WaitAsync(Timeout);
            }

            Assert.False(flood.IsCompleted);
        }
        finally
        {
            await stopFlood.CancelAsync();
            Array.ForEach(clients, client => client.Dispose());
        }

        await flood;

        async Task RoundTripAsync(TcpClient client)
        {
            await client.GetStream().WriteAsync(request);
            Assert.NotEqual(0, await client.GetStream().ReadAsync(new byte[4096]));
        }
    }

    // Pipelines requests as fast as the node accepts them, and discards the responses.
    private static async Task FloodAsync(int port, byte[] request, CancellationToken stop)
    {
        using var client = await ConnectAsync(port);
        var stream = client.GetStream();
        var draining = stream.CopyToAsync(Stream.Null, CancellationToken.None);
        var batch = Enumerable.Repeat(request, 3_000).SelectMany(bytes => bytes).ToArray();
        try
        {
            while (true)
            {
                await stream.WriteAsync(batch, stop);
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The round is over.
        }

        client.Close(); // Waiting for all outstanding responses would take many seconds.
        await draining.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private static Task<string> WaitForResponseAsync(int port, string request, string prefix) =>
        Eventually.WaitForAsync(
            () => ExchangeAsync(port, request),
            response => response.StartsWith(prefix, StringComparison.Ordinal),
            response => response,
            $"the response '{prefix}'");

    // Sends a request on a new connection. Returns the first bytes of the response, or the connection error.
    private static async Task<string> ExchangeAsync(int port, string request)
    {
        try
        {
            using var client = await ConnectAsync(port);
            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(request));
            var buffer = new byte[4096];
            var length = await client.GetStream().ReadAsync(buffer);
            return Encoding.ASCII.GetString(buffer, 0, length);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            return e.Message;
        }
    }

    private static async Task<TcpClient> ConnectAsync(int port)
    {
        var client = new TcpClient();
        try
        {
            await client.ConnectAsync(IPAddress.Loopback, port);
            return client;
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }

    /// <summary>A node in a child process whose only peer never starts. Disposing it kills the process.</summary>
    private sealed class NodeProcess : IAsyncDisposable
    {
        private readonly DirectoryInfo _dataDirectory = Directory.CreateTempSubdirectory("kvstore-process-test-");
        private readonly Task _reading;

        /// <param name="redisPort">The Redis port; 0 for any free port.</param>
        /// <param name="maxOpenFiles">The process's limit of open files; null to inherit it.</param>
        /// <param name="data">The data directory; null for one of its own.</param>
        public NodeProcess(int httpPort, int redisPort = 0, int? maxOpenFiles = null, string? data = null)
        {
            DataDirectory = data ?? _dataDirectory.FullName;
            HttpPort = httpPort;
            RedisPort = redisPort;
            var assembly = Path.Combine(AppContext.BaseDirectory, "KvStore.Node.dll");
            var limitAndRun = $"ulimit -n {maxOpenFiles} && exec \"$0\" \"$1\"";
            var startInfo = maxOpenFiles is null
                ? new ProcessStartInfo(Dotnet, [assembly])
                : new ProcessStartInfo("sh", ["-c", limitAndRun, Dotnet, assembly]);
            startInfo.RedirectStandardOutput = true;
            startInfo.RedirectStandardError = true;
            startInfo.Environment["NODE_ID"] = "leader";
            startInfo.Environment["NODES"] = $"leader={Url}";
            startInfo.Environment["DATA_DIR"] = DataDirectory;
            startInfo.Environment["ASPNETCORE_URLS"] = Url;
            startInfo.Environment["REDIS_PORT"] = $"{redisPort}";
            startInfo.Environment["OTEL_EXPORTER_OTLP_ENDPOINT"] = "";

            Process = Process.Start(startInfo)!;
            _reading = ReadOutputAsync();
        }

        public string DataDirectory { get; }

        public int HttpPort { get; }

        public int RedisPort { get; }

        public string Url => $"http://127.0.0.1:{HttpPort}";

        public Process Process { get; }

        public ClusterLog Log { get; } = new();

        public async ValueTask DisposeAsync()
        {
            Process.Kill();
            await Process.WaitForExitAsync();
            await _reading;
            Process.Dispose();
            _dataDirectory.Delete(recursive: true);
        }

        private async Task ReadOutputAsync()
        {
            await foreach (var line in Process.ReadAllLinesAsync())
            {
                Log.Add(line.Content);
            }
        }
    }
}
