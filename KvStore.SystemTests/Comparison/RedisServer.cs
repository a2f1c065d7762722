using System.Net.Sockets;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// A real Redis or Valkey, without persistence, for a test that holds the store against it. It ends with the test.
/// </summary>
internal sealed class RedisServer : IAsyncDisposable
{
    private readonly Process _process;

    private RedisServer(Process process, int port)
    {
        _process = process;
        Port = port;
    }

    /// <summary>The program that the system has installed; null when there is none.</summary>
    public static string? Installed { get; } = In(Environment.GetEnvironmentVariable("PATH"), "redis-server");

    /// <summary>
    /// The newest Redis that the tests know, of the folders in <c>KVSTORE_PEERS</c>; null when there is none.
    /// </summary>
    public static string? Newest { get; } = In(Environment.GetEnvironmentVariable("KVSTORE_PEERS"), "redis-server");

    /// <summary>The newest Valkey, from the same folders.</summary>
    public static string? Valkey { get; } = In(Environment.GetEnvironmentVariable("KVSTORE_PEERS"), "valkey-server");

    public int Port { get; }

    /// <summary>Another program for Redis, from these folders or the system; null when there is none.</summary>
    public static string? FindTool(string name) =>
        In(Environment.GetEnvironmentVariable("KVSTORE_PEERS"), name)
        ?? In(Environment.GetEnvironmentVariable("PATH"), name);

    /// <summary>Starts a server on a free port, and waits until it answers.</summary>
    /// <param name="program">One of those above.</param>
    /// <param name="options">More arguments, such as <c>--appendonly yes</c>.</param>
    public static async Task<RedisServer> StartAsync(string program, params string[] options)
    {
        var port = FreePort.Next();
        var server = new RedisServer(
            Process.Start(
                program,
                ["--port", $"{port}", "--bind", "127.0.0.1", "--save", "", "--loglevel", "warning", .. options]), port);
        await Eventually.IsTrueAsync($"{program} listens", async () =>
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

    private static string? In(string? folders, string program) =>
        (folders ?? "")
            .Split(Path.PathSeparator)
            .Select(folder => Path.Combine(folder, program))
            .FirstOrDefault(File.Exists);
}
