using System.Net.Sockets;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// A real Redis or Valkey process without persistence. Disposing it kills the process.
/// </summary>
internal sealed class RedisServer : IAsyncDisposable
{
    // A replica saves its master's snapshot, which the next server to start in the same directory would load.
    private readonly TemporaryFolder _folder = new();
    private readonly Process _process;

    private RedisServer(string program, string[] options)
    {
        Port = FreePort.Next();
        string[] arguments =
            ["--port", $"{Port}", "--bind", "127.0.0.1", "--save", "", "--loglevel", "warning", .. options];
        _process = Process.Start(new ProcessStartInfo(program, arguments) { WorkingDirectory = _folder.Path })!;
    }

    public int Port { get; }

    /// <summary>Starts a server on a free port, and waits until it replies.</summary>
    /// <param name="program">The path of <c>redis-server</c> or <c>valkey-server</c>.</param>
    /// <param name="options">Additional arguments, such as <c>--appendonly yes</c>.</param>
    public static async Task<RedisServer> StartAsync(string program, params string[] options)
    {
        var server = new RedisServer(program, options);
        await Eventually.IsTrueAsync($"{program} to listen", async () =>
        {
            try
            {
                using var client = await RedisClient.ConnectAsync(server.Port);
                return await client.ExecuteAsync("PING") == "+PONG";
            }
            catch (SocketException)
            {
                return false;
            }
        });
        return server;
    }

    public async ValueTask DisposeAsync()
    {
        _process.Kill();
        await _process.WaitForExitAsync();
        _process.Dispose();
        _folder.Dispose();
    }
}
