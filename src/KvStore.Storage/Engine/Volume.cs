namespace KvStore.Storage;

/// <summary>The file system that holds a directory. Thread-safe.</summary>
public sealed class Volume(string directory)
{
    private readonly DriveInfo _drive = new(Path.GetFullPath(directory));

    /// <summary>Returns the size and the free space; <see cref="long.MaxValue"/> if they are unknown.</summary>
    public (long CapacityBytes, long AvailableBytes) Measure()
    {
        try
        {
            // Some FUSE file systems report 0 for both.
            if (_drive.TotalSize is > 0 and var capacityBytes)
            {
                return (capacityBytes, _drive.AvailableFreeSpace);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // If the volume has failed, the next write reports that.
        }

        return (long.MaxValue, long.MaxValue);
    }
}
