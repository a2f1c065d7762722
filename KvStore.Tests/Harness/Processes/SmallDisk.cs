namespace KvStore.Tests.Harness;

/// <summary>A tmpfs that a test can fill, as another program on the machine might. This needs root.</summary>
internal sealed class SmallDisk(string path, int megabytes)
{
    private static readonly TimeSpan RefillInterval = TimeSpan.FromMilliseconds(20);

    private Task _filling = Task.CompletedTask;
    private volatile bool _isKeptFull;

    private string FillerPath => Path.Combine(path, "filler");

    public Task MountAsync()
    {
        Directory.CreateDirectory(path);
        return ChildProcess.RunCheckedAsync("mount", "-t", "tmpfs", "-o", $"size={megabytes}m", "kvstore-tests", path);
    }

    /// <summary>Takes all the space that is free now.</summary>
    public void Fill()
    {
        using var filler = new FileStream(FillerPath, FileMode.Append, FileAccess.Write, FileShare.None, 0);
        Assert.Throws<IOException>(() =>
        {
            var block = new byte[1 << 20];
            for (var i = 0; i <= megabytes; i++)
            {
                filler.Write(block);
            }
        });
    }

    /// <summary>Fills the disk, and then takes any space that the nodes free, until <see cref="FreeAsync"/>.</summary>
    public void KeepFull()
    {
        Fill(); // On a busy machine, this takes longer than a test would wait for the nodes to notice.
        _isKeptFull = true;
        _filling = Task.Run(async () =>
        {
            while (_isKeptFull)
            {
                Fill();
                await Task.Delay(RefillInterval);
            }
        });
    }

    /// <summary>Gives back the space that was taken.</summary>
    public async Task FreeAsync()
    {
        _isKeptFull = false;
        await _filling;
        File.Delete(FillerPath);
    }

    public async Task UnmountAsync()
    {
        await FreeAsync();
        await ChildProcess.RunAsync("umount", ["--lazy", path], Eventually.Deadline);
    }
}
