using System.Runtime.InteropServices;

namespace KvStore.Node.Runtime;

/// <summary>
/// Exits like a crash, which the peers and the next startup already handle. A graceful shutdown would wait for the
/// failed disk or the stuck thread, and only a restart can establish what reached the disk.
/// </summary>
internal static partial class ProcessExit
{
    /// <summary>Writes the reason to standard error, and kills the process.</summary>
    /// <param name="reason">Completes the sentence "The node is exiting because …".</param>
    public static void FailFast(string nodeId, string reason)
    {
        Console.Error.WriteLine($"{nodeId} is exiting because {reason}");
        ShutDownAllSockets();
        using var process = Process.GetCurrentProcess();
        process.Kill();
    }

    // A killed process lingers until its blocked disk I/O returns. Clients and peers should not wait that long.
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

    [LibraryImport("libc", EntryPoint = "shutdown")]
    private static partial int Shutdown(int socket, int how);
}
