namespace KvStore.Tests.Integration;

/// <content>A disk that can be full: the nodes' folders are on a small file system of their own, where the tests may
/// mount one.</content>
public sealed partial class Cluster
{
    private const string DiskSize = "3g";

    private const string Tracer = "/usr/bin/strace";

    private readonly List<Process> _withoutRoom = [];
    private readonly List<Process> _tracers = [];
    private bool _hasOwnDisk;

    private string Balloon => Path.Combine(_dataPath, "balloon");

    /// <summary>
    /// Fills the disk that all nodes share, if the tests may have one. Who cannot write any more ends itself.
    /// </summary>
    public async Task FillDiskAsync()
    {
        if (!_hasOwnDisk)
        {
            return;
        }

        _withoutRoom.AddRange(await GetProcessesAsync(Nodes));
        foreach (var node in Nodes)
        {
            MarkDown(node);
        }

        using (var balloon = File.OpenHandle(Balloon, FileMode.Create, FileAccess.Write))
        {
            var size = 0L;
            for (var bytes = new byte[1 << 20]; bytes.Length > 0; Array.Resize(ref bytes, bytes.Length / 2))
            {
                try
                {
                    for (; ; size += bytes.Length)
                    {
                        RandomAccess.Write(balloon, bytes, size);
                    }
                }
                catch (IOException)
                {
                    // That much has no room any more.
                }
            }
        }
    }

    /// <summary>
    /// Has each fsync of a node take longer, until <see cref="HealAsync"/>. It needs Debian's package strace.
    /// </summary>
    public async Task SlowDiskAsync(string node, TimeSpan fsync)
    {
        if (File.Exists(Tracer))
        {
            var pid = (await GetInfoAsync(node)).Pid;
            _tracers.Add(Process.Start(new ProcessStartInfo(
                Tracer,
                [
                    "--follow-forks", $"--attach={pid}", "--output=/dev/null", "--trace=fdatasync",
                    $"--inject=fdatasync:delay_enter={fsync.TotalMicroseconds:0}",
                ])
            {
                RedirectStandardError = true,
            })!);
        }
    }

    /// <summary>Takes a copy of a node's folder, and puts it back after a while, as an old backup would be.</summary>
    public async Task RestoreStaleCopyAsync(string node, Func<Task> meanwhile)
    {
        var copy = $"{GetDataDirectory(node)}.copy";
        await StopAsync(node);
        await RunAsync("cp", "--archive", GetDataDirectory(node), copy);
        await StartAsync(node);
        await meanwhile();
        await StopAsync(node);
        Directory.Delete(GetDataDirectory(node), recursive: true);
        Directory.Move(copy, GetDataDirectory(node));
        await StartAsync(node);
    }

    // The node goes on without its tracer.
    private async Task DetachTracersAsync()
    {
        foreach (var tracer in _tracers)
        {
            using (tracer)
            {
                await RunAsync("kill", $"{tracer.Id}");
                await tracer.WaitForExitAsync().WaitAsync(Deadline);
            }
        }

        _tracers.Clear();
    }

    // Whoever has had nothing to write yet ends as well.
    private async Task FreeDiskSpaceAsync()
    {
        if (_withoutRoom.Count > 0)
        {
            File.Delete(Balloon);
            await KillAsync(Nodes, _withoutRoom);
            _withoutRoom.Clear();
        }
    }

    private async Task MountDiskAsync() => _hasOwnDisk = OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess
        && await RunAsync("mount", "-t", "tmpfs", "-o", $"size={DiskSize}", "kvstore-tests", _dataPath) == 0;

    private async Task UnmountDiskAsync()
    {
        if (_hasOwnDisk)
        {
            await RunAsync("umount", "--lazy", _dataPath);
        }
    }

    private static async Task<int> RunAsync(string command, params string[] arguments)
    {
        using var process = Process.Start(command, arguments);
        await process.WaitForExitAsync().WaitAsync(Deadline);
        return process.ExitCode;
    }
}
