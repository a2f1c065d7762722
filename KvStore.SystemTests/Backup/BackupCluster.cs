using System.Collections.Concurrent;
using System.Net.Http.Json;
using System.Text.Json;
using KvStore.SystemTests.Namespaces;
using KvStore.Tests.Api;
using KvStore.Tests.Cli;
using KvStore.Tests.Redis;
using KvStore.Tests.Storage;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Backup;

/// <summary>Three node processes that back up to a target, and the <c>kvstore</c> tool as a process too.</summary>
/// <param name="settings"><c>BACKUP_URL</c> and the other variables that the nodes and the tool share.</param>
internal sealed class BackupCluster(Dictionary<string, string> settings, ITestOutputHelper output) : IAsyncDisposable
{
    private static readonly string[] Ids = ["leader", "follower1", "follower2"];

    private readonly TemporaryFolder _folder = new();
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly Dictionary<string, Process> _running = [];
    private readonly ConcurrentQueue<string> _log = [];
    private readonly Dictionary<string, (int Http, int Redis)> _ports =
        Ids.ToDictionary(id => id, _ => (FreePort.Next(), FreePort.Next()));

    /// <summary>The leader as of the last <see cref="WaitForLeaderAsync"/>.</summary>
    public string Leader { get; private set; } = Ids[0];

    /// <summary>The console output of all nodes.</summary>
    public string Log => string.Join('\n', _log);

    private Dictionary<string, string> SharedVariables => new(settings)
    {
        ["NODES"] = string.Join(',', Ids.Select(id => $"{id}={GetUrl(id)}")),
        ["CLUSTER_SECRET"] = "the-secret-of-the-backup-tests",
    };

    /// <summary>Runs the published <c>kvstore</c> tool.</summary>
    public static async Task<CliResult> RunToolAsync(Dictionary<string, string> variables, params string[] arguments)
    {
        var tool = Path.Combine(NamespaceNode.ThisBuild, "KvStore.Cli.dll");
        var result = await ChildProcess.RunAsync("dotnet", [tool, .. arguments], TimeSpan.FromMinutes(3), variables);
        return new CliResult(result.ExitCode, result.Output, result.Error);
    }

    /// <summary>Runs <c>kvstore backup</c> with the nodes' settings.</summary>
    public Task<CliResult> RunBackupAsync(params string[] arguments) =>
        RunToolAsync(SharedVariables, ["backup", .. arguments]);

    /// <summary>Starts the nodes that are not running, and waits until the first node leads.</summary>
    public async Task StartAsync()
    {
        foreach (var id in Ids.Except(_running.Keys).ToList())
        {
            _running[id] = Start(id);
        }

        await WaitForLeaderAsync(Ids[0]);
    }

    /// <summary>Kills the leader with SIGKILL, and waits for its successor.</summary>
    public async Task FailOverAsync()
    {
        await KillAsync(Leader);
        await WaitForLeaderAsync();
    }

    /// <summary>Follows the operations guide: kills all nodes, discards their data, restores and starts them.</summary>
    /// <param name="point">The options of <c>kvstore backup restore</c> that select the point.</param>
    /// <returns>The tool's JSON output.</returns>
    public async Task<JsonElement> RestoreAsync(params string[] point)
    {
        await KillAllAsync();
        Array.ForEach(Ids, id => Directory.Delete(GetDataDirectory(id), recursive: true));
        var result = await RunBackupAsync(["restore", "--data", GetDataDirectory(Ids[0]), "--json", .. point]);
        result.AssertSuccess();
        await StartAsync();
        return result.Json;
    }

    /// <summary>Runs a <see cref="ReplyTable"/> on the leader. The reply <c>…</c> stands for any success.</summary>
    public async Task AssertRepliesAsync(string table)
    {
        using var client = await ConnectAsync();
        foreach (var (command, expected) in ReplyTable.Parse(table))
        {
            var reply = await client.ExecuteAsync(command);
            var actual = expected == "…" && reply[0] != '-' ? "…" : reply;
            Assert.Equal($"{command} → {expected}", $"{command} → {actual}");
        }
    }

    public Task<RedisClient> ConnectAsync() => RedisClient.ConnectAsync(_ports[Leader].Redis);

    /// <summary>Waits until the leader's whole log can be restored, and returns the last index.</summary>
    public async Task<long> WaitUntilArchivedAsync()
    {
        var status = await GetStatusAsync(Leader);
        var index = status.GetInt64("last_index");
        var variables = settings.ToDictionary(setting => setting.Key, string? (setting) => setting.Value);
        string[] list = ["backup", "list", "--json", "--cluster", status.GetString("cluster_id")];
        await Eventually.WaitForAsync(
            () => KvStoreCli.RunAsync(list, variables),
            result => result.ExitCode == 0
                && result.Json.GetArray("clusters").Single().GetArray("ranges")
                    .Any(range => range.GetInt64("last_index") >= index),
            result => $"{result}",
            $"index {index} to be archived");
        return index;
    }

    /// <summary>Waits until the leader has raised, or cleared, the backup alarm.</summary>
    public Task WaitForAlarmAsync(bool isRaised) => Eventually.WaitForAsync(
        () => GetStatusAsync(Leader),
        status => isRaised == (status.HasProperty("alarms")
            && status.GetArray("alarms").Any(alarm => alarm.GetString("kind") == "backup")),
        status => $"{status}",
        $"the backup alarm to be {(isRaised ? "raised" : "cleared")}");

    public async ValueTask DisposeAsync()
    {
        await KillAllAsync();
        output.WriteLine(Log);
        _http.Dispose();
        _folder.Dispose();
    }

    private string GetUrl(string id) => $"http://127.0.0.1:{_ports[id].Http}";

    private string GetDataDirectory(string id) => Path.Combine(_folder.Path, id);

    private Task<JsonElement> GetStatusAsync(string id) =>
        Eventually.SucceedsAsync(() => _http.GetFromJsonAsync<JsonElement>($"{GetUrl(id)}/replication"));

    private Task WaitForLeaderAsync(string? expected = null) => Eventually.IsTrueAsync("a leader", async () =>
    {
        foreach (var id in _running.Keys.Where(id => id == (expected ?? id)))
        {
            var status = await GetStatusAsync(id);
            if (status.GetString("role") == "leader"
                && status.GetArray("followers").All(peer =>
                    peer.GetString("state") == "healthy" || !_running.ContainsKey(peer.GetString("id"))))
            {
                Leader = id;
                return true;
            }
        }

        return false;
    });

    private Process Start(string id)
    {
        var start = new ProcessStartInfo("dotnet", [Path.Combine(NamespaceNode.ThisBuild, "KvStore.Node.dll")])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        var variables = new Dictionary<string, string>(SharedVariables)
        {
            ["NODE_ID"] = id,
            ["DATA_DIR"] = GetDataDirectory(id),
            ["ASPNETCORE_URLS"] = GetUrl(id),
            ["REDIS_PORT"] = $"{_ports[id].Redis}",
            ["WRITE_QUORUM"] = "1",
            ["MAX_DELAY_MS"] = "0",
            ["ALLOW_FLUSH"] = "true",
        };
        foreach (var (name, value) in variables)
        {
            start.Environment[name] = value;
        }

        var process = Process.Start(start)!;
        process.OutputDataReceived += (_, line) => _log.Enqueue($"{id} | {line.Data}");
        process.ErrorDataReceived += (_, line) => _log.Enqueue($"{id} | {line.Data}");
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        return process;
    }

    private async Task KillAllAsync()
    {
        foreach (var id in _running.Keys.ToList())
        {
            await KillAsync(id);
        }
    }

    private async Task KillAsync(string id)
    {
        _running.Remove(id, out var process);
        using (process)
        {
            process!.Kill();
            await process.WaitForExitAsync();
        }
    }
}
