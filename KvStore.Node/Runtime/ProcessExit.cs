using System.Runtime.InteropServices;

namespace KvStore.Node.Runtime;

/// <summary>
/// Exits like a crash, which the peers and the next startup already handle. A graceful shutdown would wait for the
/// failed disk or the stuck thread, and only a restart can establish what reached the disk.
/// </summary>
internal static partial class ProcessExit
{
    private const int FailureExitCode = 1;

    private static readonly TimeSpan MessageTimeout = TimeSpan.FromSeconds(2);

    /// <summary>Writes the reason to standard error, and ends the process with an error.</summary>
    /// <param name="reason">Completes the sentence "The node is exiting because …".</param>
    public static void FailFast(string nodeId, string reason)
    {
        try
        {
            // Standard error can be a full pipe, or a file on the disk that hangs. The node must not go on meanwhile.
            var message = $"{nodeId} is exiting because {reason}";
            Task.Factory.StartNew(
                () => Console.Error.WriteLine(message),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default).Wait(MessageTimeout);
            ShutDownAllSockets();
        }
        finally
        {
            Terminate();
        }
    }

    // Environment.Exit would wait for exit handlers. A signal will not do either: Linux drops even SIGKILL if the first
    // process of a container sends it to itself.
    private static void Terminate()
    {
        if (OperatingSystem.IsWindows())
        {
            using var process = Process.GetCurrentProcess();
            process.Kill();
        }
        else
        {
            Exit(FailureExitCode);
        }
    }

    // The process lingers until its blocked disk I/O returns. Clients and peers should not wait that long.
    private static void ShutDownAllSockets()
    {
        const string DescriptorDirectory = "/proc/self/fd";
        const int BothDirections = 2; // SHUT_RDWR
        if (!OperatingSystem.IsLinux() || !Directory.Exists(DescriptorDirectory))
        {
            return;
        }

        foreach (var path in Directory.GetFiles(DescriptorDirectory))
        {
            // The call fails harmlessly for a descriptor that is not a socket.
            _ = Shutdown(int.Parse(Path.GetFileName(path), CultureInfo.InvariantCulture), BothDirections);
        }
    }

    [LibraryImport("libc", EntryPoint = "_exit")]
    private static partial void Exit(int code);

    [LibraryImport("libc", EntryPoint = "shutdown")]
    private static partial int Shutdown(int socket, int how);
}
