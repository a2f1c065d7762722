using System.Runtime.InteropServices;

namespace KvStore.Scripting;

/// <summary>
/// For how long this thread has computed. What others take of a busy machine does not count, where that can be known.
/// </summary>
internal static unsafe partial class ThreadCpuTime
{
    private const int OfThisThread = 3; // CLOCK_THREAD_CPUTIME_ID, as <time.h> of Linux has it.

    /// <summary>From any fixed instant; only the same thread may compare.</summary>
    public static TimeSpan Now
    {
        get
        {
            var time = stackalloc nint[2]; // Seconds, and nanoseconds.
            return OperatingSystem.IsLinux() && clock_gettime(OfThisThread, time) == 0
                ? TimeSpan.FromTicks((time[0] * TimeSpan.TicksPerSecond) + (time[1] / TimeSpan.NanosecondsPerTick))
                : Stopwatch.GetElapsedTime(0);
        }
    }

    [LibraryImport("libc")]
    private static partial int clock_gettime(int clock, nint* time);
}
