using System.Runtime.InteropServices;

namespace KvStore.Scripting;

/// <summary>
/// Measures the CPU time of the current thread, so that a script is not charged while a busy machine runs other
/// threads. Outside Linux, it falls back to elapsed time.
/// </summary>
internal static unsafe partial class ThreadCpuTime
{
    private const int ClockThreadCpuTimeId = 3; // CLOCK_THREAD_CPUTIME_ID in Linux's <time.h>.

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
        var timespec = stackalloc nint[2]; // Seconds and nanoseconds.
        if (!OperatingSystem.IsLinux() || clock_gettime(ClockThreadCpuTimeId, timespec) != 0)
        {
            return Stopwatch.GetElapsedTime(0);
        }

        var ticks = (timespec[0] * TimeSpan.TicksPerSecond) + (timespec[1] / TimeSpan.NanosecondsPerTick);
        return TimeSpan.FromTicks(ticks);
    }

    [LibraryImport("libc")]
    private static partial int clock_gettime(int clockId, nint* timespec);
}
