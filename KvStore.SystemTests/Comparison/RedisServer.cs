using System.Net.Sockets;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// A real Redis or Valkey process without persistence. Disposing it kills the process.
/// </summary>
internal sealed class RedisServer : IAsyncDisposable
{
    private readonly Process _process;

    private RedisServer(Process process, int port)
    {
        _process = process;
        Port = port;
    }

    public int Port { get; }

    /// <summary>Starts a server on a free port, and waits until it replies.</summary>
    /// <param name="program">The path of <c>redis-server</c> or <c>valkey-server</c>.</param>
    /// <param name="options">Additional arguments, such as <c>--appendonly yes</c>.</param>
    public static async Task<RedisServer> StartAsync(string program, params string[] options)
    {
        var port = FreePort.Next();
        var server = new RedisServer(
            Process.Start(
                program,
                ["--port", $"{port}", "--bind", "127.0.0.1", "--save", "", "--loglevel", "warning", .. options]), port);
        await Eventually.IsTrueAsync($"{program} to listen", async () =>
        {
            try
            {
                using var client = await RedisClient.ConnectAsync(port);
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
    }
}
