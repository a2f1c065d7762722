namespace KvStore.Node.Runtime;

/// <summary>What the operating system knows of a thread at one moment.</summary>
/// <param name="CpuTime">The CPU time that the thread has used since it started.</param>
/// <param name="IsRunnable">Whether the thread runs or waits for a CPU, rather than for I/O or a lock.</param>
internal readonly record struct ThreadSample(TimeSpan CpuTime, bool IsRunnable)
{
    // The positions in a stat file, counted from the state, which follows the thread's name. See proc_pid_stat(5).
    private const int UserTimeField = 11;
    private const int SystemTimeField = 12;

    private const int MillisecondsPerTick = 10; // USER_HZ is 100 on all platforms that .NET supports.

    /// <summary>Returns a function with which any thread can sample the calling one, on Linux.</summary>
    /// <returns>A function that returns null if the system does not tell.</returns>
    public static Func<ThreadSample?> CreateSampler()
    {
        var thread = OperatingSystem.IsLinux() ? new DirectoryInfo("/proc/thread-self").LinkTarget : null;
        return () => thread is null ? null : Read($"/proc/{thread}/stat");
    }

    private static ThreadSample? Read(string path)
    {
        try
        {
            var stat = File.ReadAllText(path);
            var fields = stat[(stat.LastIndexOf(')') + 1)..].Split(' ', StringSplitOptions.RemoveEmptyEntries);
            var ticks = long.Parse(fields[UserTimeField], CultureInfo.InvariantCulture)
                + long.Parse(fields[SystemTimeField], CultureInfo.InvariantCulture);
            return new ThreadSample(TimeSpan.FromMilliseconds(ticks * MillisecondsPerTick), fields[0] == "R");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // The thread has exited, or the process is out of file descriptors.
        }
    }
}
