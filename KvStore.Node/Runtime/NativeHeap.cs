using System.Runtime.InteropServices;

namespace KvStore.Node.Runtime;

/// <summary>Configures the C library's allocator, which RocksDB uses.</summary>
internal static partial class NativeHeap
{
    // The parameters of mallopt(3).
    private const int TrimThreshold = -1;
    private const int MmapThreshold = -3;
    private const int ArenaMax = -8;

    /// <summary>
    /// Makes glibc return freed memory to the system. By default it gives each thread an arena that keeps its peak
    /// size, and stops mapping large blocks separately once it has freed one. Does nothing with other C libraries.
    /// </summary>
    public static void LimitRetainedMemory()
    {
        if (!OperatingSystem.IsLinux())
        {
            return;
        }

        try
        {
            _ = mallopt(ArenaMax, Math.Max(1, Environment.ProcessorCount / 4));
            _ = mallopt(MmapThreshold, 512 << 10);
            _ = mallopt(TrimThreshold, 4 << 20);
        }
        catch (EntryPointNotFoundException)
        {
            // musl has no mallopt, and needs none.
        }
    }

    [LibraryImport("libc")]
    private static partial int mallopt(int parameter, int value);
}
