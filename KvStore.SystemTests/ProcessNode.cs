using System.Net.Sockets;
using System.Text.Json;
using KvStore.Tests.Api;
using KvStore.Tests.Integration;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests;

/// <summary>One node of a <see cref="ProcessCluster"/>.</summary>
internal sealed class ProcessNode(string id, string dataDirectory)
{
    public string Id => id;

    public string DataDirectory => dataDirectory;

    public string Url { get; } = $"http://127.0.0.1:{FreePort.Next()}";

    public int RedisPort { get; } = FreePort.Next();

    /// <summary>The member through which the node joins; null for a node that is listed in <c>NODES</c>.</summary>
    public string? JoinUrl { get; init; }

    public HttpClient Http => field ??= new(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = new Uri(Url) };

    /// <summary>The process; null unless it has been started and not killed.</summary>
    public Process? Process { get; set; }

    /// <summary>Calls <see cref="RedisClient.ExecuteAsync"/> on a new connection.</summary>
    public async Task<string> ExecuteAsync(string command)
    {
        try
        {
            using var client = await RedisClient.ConnectAsync(RedisPort);
            return await client.ExecuteAsync(command);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            return RedisClient.Closed;
        }
    }

    /// <summary>Polls <c>GET /replication</c> until a condition holds. Fails if the process has exited.</summary>
    /// <param name="description">Completes "Timed out waiting for this node …".</param>
    public Task<JsonElement> WaitForStatusAsync(string description, Func<JsonElement, bool> isExpected) =>
        Eventually.WaitForAsync(
            () => Eventually.SucceedsAsync(GetStatusAsync), isExpected, status => $"{status}", $"{id} {description}");

    /// <summary>Waits until the node has raised an alarm, such as <c>disk_full</c>.</summary>
    public Task WaitForAlarmAsync(string kind) => WaitForStatusAsync(
        $"to raise the alarm {kind}",
        status => status.HasProperty("alarms")
            && status.GetArray("alarms").Any(alarm => alarm.GetString("kind") == kind));

    /// <summary>Kills the process with SIGKILL, if there is one.</summary>
    public async Task KillAsync()
    {
        using var process = Process;
        Process = null;
        if (process is not null)
        {
            process.Kill();
            await process.WaitForExitAsync();
        }
    }

    /// <summary>Sends a signal, such as <c>STOP</c> or <c>CONT</c>, to the process.</summary>
    public async Task SignalAsync(string signal) =>
        (await ChildProcess.RunAsync("kill", [$"-{signal}", $"{Process!.Id}"], Cluster.Deadline)).EnsureSuccess();

    private Task<JsonElement> GetStatusAsync()
    {
        Assert.False(Process!.HasExited, $"{id} has exited.");
        return Http.GetJsonAsync("/replication");
    }
}
