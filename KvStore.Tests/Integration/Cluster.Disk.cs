using KvStore.Tests.Storage;

namespace KvStore.Tests.Integration;

/// <content>Fault injection for the system tests: full, slow, corrupt, stale and wiped disks.</content>
public sealed partial class Cluster
{
    private const string SmallDiskSize = "3g";

    private static readonly TimeSpan RefillInterval = TimeSpan.FromMilliseconds(20);

    private readonly List<Process> _tracers = [];
    private Task _filling = Task.CompletedTask;
    private volatile bool _isFilling;
    private bool _isDiskMounted;

    private string FillerPath => Path.Combine(_dataPath, "filler");

    /// <summary>
    /// Keeps the file system that all nodes share full until <see cref="HealAsync"/>. Returns once a write has failed
    /// on some node.
    /// </summary>
    public async Task FillDiskAsync()
    {
        Assert.True(_isDiskMounted, "Only a cluster on its own small disk may fill it.");
        _isFilling = true;
        _filling = Task.Run(KeepDiskFullAsync);
        await Eventually.IsTrueAsync("a node to report the full disk", async () =>
            (await Task.WhenAll(Nodes.Select(GetReplicationAsync)))
                .Any(report => report.Alarms?.Any(alarm => alarm.Kind == "disk_full") == true));
    }

    /// <summary>Delays every fsync of a node until <see cref="HealAsync"/>. This requires <c>strace</c>.</summary>
    public async Task SlowDiskAsync(string node, TimeSpan fsyncDelay)
    {
        var info = await GetInfoAsync(node);
        string[] arguments =
        [
            "--follow-forks", $"--attach={info.Pid}", "--output=/dev/null", "--trace=fdatasync",
            $"--inject=fdatasync:delay_enter={fsyncDelay.TotalMicroseconds:0}",
        ];
        var tracer = Process.Start(new ProcessStartInfo("strace", arguments) { RedirectStandardError = true })!;
        lock (_tracers)
        {
            _tracers.Add(tracer);
        }
    }

    /// <summary>Flips a random bit in one of a node's database files whose names match a pattern.</summary>
    /// <returns>What was damaged; null if the node has no such file, or has just deleted it.</returns>
    public string? FlipBit(string node, string pattern, Random random)
    {
        try
        {
            var files = BitRot.GetLargestFirst(GetDataDirectory(node), pattern).ToArray();
            var file = files.Length > 0 ? new FileInfo(random.GetItems(files, 1)[0]) : null;
            if (file is not { Length: > 0 })
            {
                return null;
            }

            var offset = random.NextInt64(file.Length);
            BitRot.Flip(file.FullName, offset, bit: random.Next(8));
            return $"byte {offset} of {file.Length} in {file.Name}";
        }
        catch (FileNotFoundException)
        {
            return null;
        }
    }

    /// <summary>Restarts a node with an empty data directory.</summary>
    public async Task WipeAsync(string node)
    {
        await StopAsync(node);
        Directory.Delete(GetDataDirectory(node), recursive: true);
        await StartAsync(node);
    }

    /// <summary>Copies a node's data directory, lets the cluster make progress, and restores the stale copy.</summary>
    public async Task RestoreStaleCopyAsync(string node, Func<Task> waitForProgress)
    {
        var directory = GetDataDirectory(node);
        var copy = $"{directory}.copy";
        await StopAsync(node);
        await RunAsync("cp", "--archive", directory, copy);
        await StartAsync(node);
        await waitForProgress();
        await StopAsync(node);
        Directory.Delete(directory, recursive: true);
        Directory.Move(copy, directory);
        await StartAsync(node);
    }

    // On SIGTERM, strace detaches and the node keeps running.
    private async Task DetachTracersAsync()
    {
        foreach (var tracer in _tracers)
        {
            using (tracer)
            {
                // The exit code is ignored, because the tracer has already exited if its node was killed.
                await ChildProcess.RunAsync("kill", [$"{tracer.Id}"], Deadline);
                await tracer.WaitForExitAsync().WaitAsync(Deadline);
            }
        }

        _tracers.Clear();
    }

    // Takes any space that the nodes free, which would otherwise last them for long.
    private async Task KeepDiskFullAsync()
    {
        using var filler = File.OpenHandle(FillerPath, FileMode.Create, FileAccess.Write);
        var block = new byte[1 << 20];
        while (_isFilling)
        {
            try
            {
                RandomAccess.Write(filler, block, RandomAccess.GetLength(filler));
            }
            catch (IOException)
            {
                await Task.Delay(RefillInterval); // The part of the block that fitted has been written.
            }
        }
    }

    private async Task FreeDiskSpaceAsync()
    {
        _isFilling = false;
        await _filling;
        File.Delete(FillerPath);
    }

    private async Task MountDiskAsync()
    {
        await RunAsync("mount", "-t", "tmpfs", "-o", $"size={SmallDiskSize}", "kvstore-tests", _dataPath);
        _isDiskMounted = true;
    }

    private async Task UnmountDiskAsync()
    {
        if (_isDiskMounted)
        {
            await FreeDiskSpaceAsync();
            await RunAsync("umount", "--lazy", _dataPath);
        }
    }
}
