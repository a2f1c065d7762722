namespace KvStore.Transport;

/// <summary>How many file descriptors a process has for clients, so that some remain for its other work.</summary>
public static class ClientLimits
{
    /// <summary>
    /// The file descriptors that clients cannot have. A node has about 280 files open before the first client connects,
    /// and the database opens more as it grows.
    /// </summary>
    public const int ReservedFiles = 450;

    /// <summary>The process's limit of open files; <see cref="int.MaxValue"/> if the system reports none.</summary>
    public static int MaxOpenFiles { get; } = ReadOpenFileLimit();

    // Parses the soft limit from a line such as "Max open files    1024    524288    files".
    private static int ReadOpenFileLimit()
    {
        const string LimitsFile = "/proc/self/limits";
        var lines = File.Exists(LimitsFile) ? File.ReadLines(LimitsFile) : [];
        var line = lines.FirstOrDefault(line => line.StartsWith("Max open files", StringComparison.Ordinal));
        var softLimit = line?.Split(' ', StringSplitOptions.RemoveEmptyEntries)[3];
        return int.TryParse(softLimit, out var limit) ? limit : int.MaxValue;
    }
}
