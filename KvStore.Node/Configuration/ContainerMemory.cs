namespace KvStore.Node.Configuration;

/// <summary>Finds the memory limit of the container in which the process runs.</summary>
internal static class ContainerMemory
{
    // Version 1 of Linux's control groups reports "no limit" as a number close to 2^63.
    private const long MinUnlimitedBytes = 1L << 60;

    private static readonly string[] LimitFiles = ["memory.max", "memory/memory.limit_in_bytes"];

    /// <summary>Returns the limit in bytes, or null if there is no container or it has no limit.</summary>
    /// <param name="cgroupDirectory">Where the container's control group, of version 1 or 2, is mounted.</param>
    public static long? ReadLimitBytes(string cgroupDirectory = "/sys/fs/cgroup")
    {
        try
        {
            var path = LimitFiles.Select(file => Path.Combine(cgroupDirectory, file)).FirstOrDefault(File.Exists);
            var text = path is null ? null : File.ReadAllText(path);
            return long.TryParse(text, CultureInfo.InvariantCulture, out var bytes) && bytes < MinUnlimitedBytes
                ? bytes
                : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
