using System.Reflection;
using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Namespaces;

/// <summary>One node as on a machine of its own: a process with an address, a wall clock and a disk.</summary>
/// <param name="name">Which node it is.</param>
/// <param name="address">Where it listens.</param>
/// <param name="enter">What comes before a command that runs there.</param>
/// <param name="folder">Its disk.</param>
/// <param name="say">Takes each line that it prints.</param>
internal sealed class NamespaceNode(
    string name, string address, IEnumerable<string> enter, string folder, Action<string> say)
{
    public const int HttpPort = 8000;
    public const int RedisPort = 6379;

    private Process? _process;

    /// <summary>
    /// The folder of this build's node, compiled as the AppHost has it: it starts with a part of the work.
    /// </summary>
    public static string ThisBuild { get; } =
        typeof(Projects.KvStore_AppHost).Assembly.GetCustomAttributes<AssemblyMetadataAttribute>()
            .Single(metadata => metadata.Key == "KvStorePrograms").Value!;

    public string Name => name;

    /// <summary>The folder of the program that it starts next.</summary>
    public string ProgramDirectory { get; set; } = ThisBuild;

    /// <summary>Where it answers HTTP.</summary>
    public Uri Url { get; } = new($"http://{address}:{HttpPort}");

    public FakeWallClock Clock { get; } = new($"{folder}.clock");

    public bool IsRunning => _process is { HasExited: false };

    /// <summary>Starts the node, also again.</summary>
    /// <param name="settings">The variables that all nodes have.</param>
    public void Start(IReadOnlyDictionary<string, string> settings)
    {
        var start = new ProcessStartInfo(
            enter.First(), [.. enter.Skip(1), "dotnet", Path.Combine(ProgramDirectory, "KvStore.Node.dll")])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        var own = new Dictionary<string, string>
        {
            ["NODE_ID"] = name,
            ["DATA_DIR"] = folder,
            ["ASPNETCORE_URLS"] = Url.GetLeftPart(UriPartial.Authority),
            ["REDIS_PORT"] = $"{RedisPort}",
        };
        foreach (var (variable, value) in settings.Concat(own).Concat(Clock.Variables))
        {
            start.Environment[variable] = value;
        }

        _process = Process.Start(start)!;
        _process.OutputDataReceived += Hear;
        _process.ErrorDataReceived += Hear;
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();

        void Hear(object? sender, DataReceivedEventArgs line)
        {
            if (line.Data is not null) // The end.
            {
                say($"{name} | {line.Data}");
            }
        }
    }

    /// <summary>Asks the node to end (SIGTERM).</summary>
    public async Task TerminateAsync() =>
        (await ChildProcess.RunAsync("kill", ["-TERM", $"{_process!.Id}"], Cluster.Deadline)).EnsureSuccess();

    /// <summary>Kills the node if it runs (SIGKILL).</summary>
    public void Kill() => _process?.Kill();

    /// <summary>Waits until its process is gone.</summary>
    public Task WaitForExitAsync() => _process?.WaitForExitAsync().WaitAsync(Cluster.Deadline) ?? Task.CompletedTask;
}
