using System.Net.Security;

namespace KvStore.Tests.Harness;

/// <summary>One node of a <see cref="ProcessCluster"/>, with the faults that affect its process alone.</summary>
internal sealed class ProcessNode(
    string id, Uri address, SslClientAuthenticationOptions? tls, string dataDirectory, ClusterLog log)
    : NodeEndpoint(id, address, FreePort.Next(), tls)
{
    private readonly List<Process> _tracers = [];
    private Process? _process;

    public string DataDirectory => dataDirectory;

    /// <summary>The port of the reader endpoint, if the process is a proxy.</summary>
    public int ReaderPort { get; } = FreePort.Next();

    /// <summary>The directory of the published node that the next start runs.</summary>
    public required string Build { get; set; }

    /// <summary>The program's arguments, such as <c>proxy</c>.</summary>
    public IReadOnlyList<string> Arguments { get; set; } = [];

    /// <summary>A command that runs the program as its only child, such as <c>unshare --fork</c>.</summary>
    public IReadOnlyList<string> Wrapper { get; set; } = [];

    /// <summary>The URL through which the node joins when it starts; null to start with <c>NODES</c>.</summary>
    public string? JoinUrl { get; set; }

    /// <summary>Environment variables of this node alone, such as <c>ZONE</c>.</summary>
    public Dictionary<string, string> Settings { get; } = [];

    /// <summary>The node's wall clock, which is fake only if it is first set before the process starts.</summary>
    public FakeWallClock Clock { get; } = new($"{dataDirectory}.clock");

    /// <summary>The process ID; null unless the test has started the node and has not stopped it.</summary>
    public int? ProcessId => _process?.Id;

    /// <summary>Starts the process. <see cref="ProcessCluster.Start"/> supplies the arguments.</summary>
    /// <param name="commandPrefix">The command that runs a program on the node's host.</param>
    public void Launch(IEnumerable<string> commandPrefix, IEnumerable<KeyValuePair<string, string>> variables)
    {
        Assert.True(_process is null, $"{Id} has already been started.");

        // An earlier release comes with a link to the .NET that it was made for.
        var dotnet = Path.Combine(Build, "dotnet") is var link && File.Exists(link) ? link : "dotnet";
        string[] command =
            [.. commandPrefix, .. Wrapper, dotnet, Path.Combine(Build, "KvStore.Node.dll"), .. Arguments];
        var start = new ProcessStartInfo(command[0], command[1..])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment =
            {
                ["NODE_ID"] = Id,
                ["DATA_DIR"] = dataDirectory,
                ["ASPNETCORE_URLS"] = Url,
                ["REDIS_PORT"] = $"{RedisPort}",
                ["READER_PORT"] = $"{ReaderPort}",
            },
        };
        foreach (var (name, value) in variables.Concat(Settings).Concat(Clock.Variables))
        {
            start.Environment[name] = value;
        }

        log.Add($"== Starting {Id} from {Build}");
        _process = Process.Start(start)!;
        _process.OutputDataReceived += OnOutput;
        _process.ErrorDataReceived += OnOutput;
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        IsRunning = true;

        void OnOutput(object? sender, DataReceivedEventArgs line)
        {
            if (line.Data is not null) // Null marks the end of the stream.
            {
                log.Add($"{Id} | {line.Data}");
            }
        }
    }

    /// <summary>Sends SIGKILL before it returns, if there is a process. The task completes when that exits.</summary>
    public Task KillAsync()
    {
        if (_process is null)
        {
            return Task.CompletedTask;
        }

        log.Add($"== kill -KILL {Id}");
        _process.Kill();
        return WaitForExitAsync();
    }

    /// <summary>Stops the node gracefully with SIGTERM, and waits until it has exited.</summary>
    public async Task StopAsync()
    {
        await SignalAsync("TERM");
        await WaitForExitAsync();
    }

    /// <summary>Waits until the process has exited, and returns its exit code.</summary>
    public async Task<int> WaitForExitAsync()
    {
        IsRunning = false;
        await _process!.WaitForExitAsync().WaitAsync(Eventually.Deadline);
        var exitCode = _process.ExitCode;
        Clock.CleanUp();
        _process.Dispose();
        _process = null;
        return exitCode;
    }

    /// <summary>Pauses the node with SIGSTOP. It keeps its ports and connections open, but does nothing.</summary>
    public Task PauseAsync()
    {
        IsRunning = false;
        return SignalAsync("STOP");
    }

    /// <summary>Resumes a paused node with SIGCONT.</summary>
    public async Task ResumeAsync()
    {
        await SignalAsync("CONT");
        IsRunning = true;
    }

    /// <summary>Delays every fsync until <see cref="RestoreDiskSpeedAsync"/>. This needs <c>strace</c>.</summary>
    public void SlowDownDisk(TimeSpan fsyncDelay) => InjectIntoFsync($"delay_enter={fsyncDelay.TotalMicroseconds:0}");

    /// <summary>Makes every fsync fail with EIO. This needs <c>strace</c>.</summary>
    public void FailDisk() => InjectIntoFsync("error=EIO");

    /// <summary>Ends <see cref="SlowDownDisk"/>. On SIGTERM, strace detaches and the node keeps running.</summary>
    public async Task RestoreDiskSpeedAsync()
    {
        foreach (var tracer in _tracers)
        {
            using (tracer)
            {
                // The exit code is ignored, because the tracer has already exited if its node was killed.
                await ChildProcess.RunAsync("kill", [$"{tracer.Id}"], Eventually.Deadline);
                await tracer.WaitForExitAsync().WaitAsync(Eventually.Deadline);
            }
        }

        _tracers.Clear();
    }

    /// <summary>Lets a process end that has exited during a delayed fsync, which strace would hold on to.</summary>
    public void KillTracers() => _tracers.ForEach(static tracer => tracer.Kill());

    /// <summary>Returns the most memory that the process has had resident; null if it has exited. Linux only.</summary>
    public long? ReadPeakResidentBytes()
    {
        if (_process is not { HasExited: false })
        {
            return null;
        }

        var line = File.ReadLines($"/proc/{ProcessId}/status")
            .Single(line => line.StartsWith("VmHWM:", StringComparison.Ordinal));
        return long.Parse(line["VmHWM:".Length..^"kB".Length], CultureInfo.InvariantCulture) << 10;
    }

    /// <summary>Deletes the data directory of a node that is down.</summary>
    public void DeleteData() => Directory.Delete(dataDirectory, recursive: true);

    /// <summary>Kills the node.</summary>
    public override async ValueTask DisposeAsync()
    {
        await KillAsync();
        await RestoreDiskSpeedAsync();
        await base.DisposeAsync();
    }

    /// <inheritdoc />
    protected override void AssertCanRespond() => Assert.True(_process is { HasExited: false }, $"{Id} has exited.");

    private Task SignalAsync(string signal)
    {
        log.Add($"== kill -{signal} {Id}");
        return ChildProcess.RunCheckedAsync("kill", $"-{signal}", $"{ProcessId}");
    }

    private void InjectIntoFsync(string fault)
    {
        var target = Wrapper is [] ? $"{ProcessId}" : File.ReadAllText($"/proc/{ProcessId}/task/{ProcessId}/children");
        string[] arguments =
        [
            "--follow-forks", $"--attach={target.Trim()}", "--output=/dev/null", "--trace=fdatasync",
            $"--inject=fdatasync:{fault}",
        ];
        _tracers.Add(Process.Start(new ProcessStartInfo("strace", arguments) { RedirectStandardError = true })!);
    }
}
