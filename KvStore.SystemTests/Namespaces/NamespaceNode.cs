using System.Reflection;
using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Namespaces;

/// <summary>One node process, with its own network namespace, wall clock and data directory.</summary>
/// <param name="name">The node ID.</param>
/// <param name="address">The IP address that the node listens on.</param>
/// <param name="commandPrefix">The command that runs a program in the node's namespace.</param>
/// <param name="folder">The data directory.</param>
/// <param name="log">Receives each line of the node's console output.</param>
internal sealed class NamespaceNode(
    string name, string address, IEnumerable<string> commandPrefix, string folder, Action<string> log)
{
    public const int HttpPort = 8000;
    public const int RedisPort = 6379;

    private Process? _process;

    /// <summary>
    /// The directory of this build's published node. It is precompiled (ReadyToRun), so it starts quickly.
    /// </summary>
    public static string ThisBuild { get; } =
        typeof(Projects.KvStore_AppHost).Assembly.GetCustomAttributes<AssemblyMetadataAttribute>()
            .Single(metadata => metadata.Key == "KvStorePrograms").Value!;

    public string Name => name;

    /// <summary>The directory of the published node that <see cref="Start"/> runs.</summary>
    public string ProgramDirectory { get; set; } = ThisBuild;

    /// <summary>The base address of the node's HTTP API.</summary>
    public Uri Url { get; } = new($"http://{address}:{HttpPort}");

    public FakeWallClock Clock { get; } = new($"{folder}.clock");

    public bool IsRunning => _process is { HasExited: false };

    /// <summary>Starts or restarts the node.</summary>
    /// <param name="settings">The environment variables that all nodes share.</param>
    public void Start(IReadOnlyDictionary<string, string> settings)
    {
        var start = new ProcessStartInfo(
            commandPrefix.First(),
            [.. commandPrefix.Skip(1), "dotnet", Path.Combine(ProgramDirectory, "KvStore.Node.dll")])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        var nodeSettings = new Dictionary<string, string>
        {
            ["NODE_ID"] = name,
            ["DATA_DIR"] = folder,
            ["ASPNETCORE_URLS"] = Url.GetLeftPart(UriPartial.Authority),
            ["REDIS_PORT"] = $"{RedisPort}",
        };
        foreach (var (variable, value) in settings.Concat(nodeSettings).Concat(Clock.Variables))
        {
            start.Environment[variable] = value;
        }

        _process = Process.Start(start)!;
        _process.OutputDataReceived += OnOutput;
        _process.ErrorDataReceived += OnOutput;
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();

        void OnOutput(object? sender, DataReceivedEventArgs line)
        {
            if (line.Data is not null) // Null marks the end of the stream.
            {
                log($"{name} | {line.Data}");
            }
        }
    }

    /// <summary>Sends SIGTERM to the node.</summary>
    public async Task TerminateAsync() =>
        (await ChildProcess.RunAsync("kill", ["-TERM", $"{_process!.Id}"], Cluster.Deadline)).EnsureSuccess();

    /// <summary>Sends SIGKILL to the node, if it is running.</summary>
    public void Kill() => _process?.Kill();

    /// <summary>Waits until the process has exited.</summary>
    public Task WaitForExitAsync() => _process?.WaitForExitAsync().WaitAsync(Cluster.Deadline) ?? Task.CompletedTask;
}
