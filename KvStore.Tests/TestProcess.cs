using System.Runtime.CompilerServices;

namespace KvStore.Tests;

/// <summary>Process-wide settings for the test run.</summary>
internal static class TestProcess
{
    private const int MinThreads = 32;

    /// <summary>
    /// Raises the thread pool's minimum. Many nodes share this process with CPU-bound tests. With the default of one
    /// thread per processor, a node could wait seconds for a thread, and its peers would consider it failed.
    /// </summary>
    [ModuleInitializer]
    public static void Initialize() => ThreadPool.SetMinThreads(MinThreads, MinThreads);
}
