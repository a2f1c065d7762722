using System.Runtime.InteropServices;

namespace KvStore.Scripting;

/// <summary>
/// Measures the CPU time of the current thread, so that a script is not charged while a busy machine runs other
/// threads. On Windows, it advances by about 16 ms at a time.
/// </summary>
internal static unsafe partial class ThreadCpuTime
{
    private const nint CurrentThreadHandle = -2; // What GetCurrentThread returns on Windows.

    private static readonly int ClockThreadCpuTimeId = OperatingSystem.IsMacOS() ? 16 : 3; // From <time.h>.

    // Reading this clock is a system call, which costs as much as a short script. Reading Stopwatch is not.
    private static readonly TimeSpan Resolution = TimeSpan.FromMicroseconds(500);

    [ThreadStatic]
    private static (TimeSpan CpuTime, long Timestamp) _lastSample;

    /// <summary>
    /// The time since an arbitrary origin, up to half a millisecond out of date. Only values read on the same thread
    /// are comparable.
    /// </summary>
    public static TimeSpan Now
    {
        get
        {
            var timestamp = Stopwatch.GetTimestamp();
            if (Stopwatch.GetElapsedTime(_lastSample.Timestamp, timestamp) >= Resolution)
            {
                _lastSample = (ReadClock(), timestamp);
            }

            return _lastSample.CpuTime;
        }
    }

    private static TimeSpan ReadClock()
    {
        if (OperatingSystem.IsWindows())
        {
            return GetThreadTimes(CurrentThreadHandle, out _, out _, out var kernelTicks, out var userTicks) != 0
                ? TimeSpan.FromTicks(kernelTicks + userTicks)
                : Stopwatch.GetElapsedTime(0);
        }

        var timespec = stackalloc nint[2]; // Seconds and nanoseconds.
        if (clock_gettime(ClockThreadCpuTimeId, timespec) != 0)
        {
            return Stopwatch.GetElapsedTime(0);
        }

        var ticks = (timespec[0] * TimeSpan.TicksPerSecond) + (timespec[1] / TimeSpan.NanosecondsPerTick);
        return TimeSpan.FromTicks(ticks);
    }

    [LibraryImport("libc")]
    private static partial int clock_gettime(int clockId, nint* timespec);

    [LibraryImport("kernel32")]
    private static partial int GetThreadTimes(
        nint thread, out long createdAt, out long exitedAt, out long kernelTicks, out long userTicks);
}
