using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;

namespace KvStore.Tests.Api;

/// <summary>The node as a program: what the person at the console sees.</summary>
public sealed partial class NodeProcessTests
{
    private const string Alive = "GET /alive HTTP/1.1\r\nHost: a\r\n\r\n";

    private static readonly TimeSpan EndLimit = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task A_port_that_is_taken_ends_it_with_one_sentence_and_no_stack_trace()
    {
        var folder = Directory.CreateTempSubdirectory("kvstore-program-test-");
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        var url = $"http://{taken.LocalEndpoint}";
        using var node = Start(url, folder);
        try
        {
            var output = node.StandardOutput.ReadToEndAsync();
            var error = node.StandardError.ReadToEndAsync();
            await node.WaitForExitAsync().WaitAsync(EndLimit);

            Assert.Equal(1, node.ExitCode);
            Assert.Matches(
                $"^The node cannot start.\\s+Failed to bind to address {Regex.Escape(url)}: address already in use\\.\\s*$",
                await error);
            Assert.DoesNotMatch(StackFrame(), await output);
        }
        finally
        {
            node.Kill();
            folder.Delete(recursive: true);
        }
    }

    [Theory]
    [InlineData("GET /alive HTTP/1.1\r\nHost: a\r\n\r\n", false)]
    [InlineData("PING\r\n", true)]
    public async Task A_client_that_sends_without_a_pause_keeps_no_other_waiting(string request, bool isOfRedis)
    {
        const int Rounds = 5; // Whom it would hold up is a matter of luck.
        var bytes = Encoding.ASCII.GetBytes(request);
        var port = FreePort.Next();
        var redisPort = FreePort.Next();
        var folder = Directory.CreateTempSubdirectory("kvstore-program-test-");
        using var node = Start($"http://127.0.0.1:{port}", folder, redisPort);
        _ = node.StandardOutput.ReadToEndAsync();
        try
        {
            await Eventually.IsTrueAsync("the node listens", async () =>
            {
                try
                {
                    (await ConnectAsync()).Dispose();
                    return true;
                }
                catch (SocketException)
                {
                    return false;
                }
            });
            for (var round = 0; round < Rounds; round++)
            {
                var others = await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => ConnectAsync()));
                using var end = new CancellationTokenSource();
                var sending = Task.Run(() => SendAsync(end.Token));
                for (var i = 0; i < 4; i++)
                {
                    await Task.WhenAll(others.Select(AskAsync)).WaitAsync(EndLimit);
                }

                Assert.False(sending.IsCompleted);
                await end.CancelAsync();
                await sending;
                Array.ForEach(others, other => other.Dispose());
            }
        }
        finally
        {
            node.Kill();
            await node.WaitForExitAsync();
            folder.Delete(recursive: true);
        }

        async Task<TcpClient> ConnectAsync()
        {
            var client = new TcpClient();
            await client.ConnectAsync(IPAddress.Loopback, isOfRedis ? redisPort : port);
            return client;
        }

        async Task AskAsync(TcpClient client)
        {
            await client.GetStream().WriteAsync(bytes);
            Assert.NotEqual(0, await client.GetStream().ReadAsync(new byte[4096]));
        }

        async Task SendAsync(CancellationToken end)
        {
            using var client = await ConnectAsync();
            var reading = client.GetStream().CopyToAsync(Stream.Null, CancellationToken.None);
            var many = Enumerable.Repeat(bytes, 3_000).SelectMany(one => one).ToArray();
            while (!end.IsCancellationRequested)
            {
                await client.GetStream().WriteAsync(many, CancellationToken.None);
            }

            client.Close(); // The answers to all that was sent would take many seconds.
            await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    [Fact]
    public async Task Clients_beyond_what_the_limit_of_open_files_allows_are_told_so_and_the_node_goes_on()
    {
        var port = FreePort.Next();
        var redisPort = FreePort.Next();
        var folder = Directory.CreateTempSubdirectory("kvstore-program-test-");
        using var node = Start($"http://127.0.0.1:{port}", folder, redisPort, filesMax: 500);
        _ = node.StandardOutput.ReadToEndAsync();
        var idle = new List<TcpClient>();
        try
        {
            // Fifty are served. Whoever comes then is told why not, and who goes makes room.
            await Eventually.WaitForAsync(
                () => AskAsync(port, Alive), answer => answer.StartsWith("HTTP/1.1 200", StringComparison.Ordinal),
                answer => answer, "a node that lives");
            for (var i = 0; i < 300; i++)
            {
                await ComeAsync();
            }

            // The place of whoever asked last may have become free since.
            await Eventually.WaitForAsync(
                async () =>
                {
                    await ComeAsync();
                    return await AskAsync(port, Alive);
                },
                answer => answer.Contains("ulimit -n", StringComparison.Ordinal), answer => answer, "a refusal");
            Assert.StartsWith(
                "-ERR max number of clients reached", await AskAsync(redisPort, "PING\r\n"), StringComparison.Ordinal);
            idle.ForEach(client => client.Dispose());
            await Eventually.WaitForAsync(
                () => AskAsync(redisPort, "PING\r\n"), answer => answer == "+PONG\r\n", answer => answer, "an answer");
        }
        finally
        {
            idle.ForEach(client => client.Dispose());
            node.Kill();
            await node.WaitForExitAsync();
            folder.Delete(recursive: true);
        }

        async Task ComeAsync()
        {
            idle.Add(new TcpClient());
            await idle[^1].ConnectAsync(IPAddress.Loopback, redisPort);
        }
    }

    private static async Task<string> AskAsync(int port, string request)
    {
        try
        {
            using var client = new TcpClient();
            await client.ConnectAsync(IPAddress.Loopback, port);
            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(request));
            var answer = new byte[4096];
            return Encoding.ASCII.GetString(answer, 0, await client.GetStream().ReadAsync(answer));
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            return e.Message;
        }
    }

    private static Process Start(string url, DirectoryInfo folder, int? redisPort = null, int? filesMax = null)
    {
        string[] command =
            [
                Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet",
                Path.Combine(AppContext.BaseDirectory, "KvStore.Node.dll")
            ];
        command = filesMax is null
            ? command
            : ["bash", "-c", $"ulimit -n {filesMax} && exec \"$0\" \"$1\"", .. command];
        return Process.Start(new ProcessStartInfo(command[0], command[1..])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment =
            {
                ["NODE_ID"] = "leader",
                ["NODES"] = $"leader={url},follower1=http://127.0.0.1:1",
                ["DATA_DIR"] = folder.FullName,
                ["ASPNETCORE_URLS"] = url,
                ["REDIS_PORT"] = $"{redisPort}",
                ["OTEL_EXPORTER_OTLP_ENDPOINT"] = "",
            },
        })!;
    }

    [GeneratedRegex(@"\bat [\w.]+\(")]
    private static partial Regex StackFrame();
}
