using System.Runtime.InteropServices;

namespace KvStore.Node.Runtime;

/// <summary>
/// The system's clocks, with timestamps from Linux's <c>CLOCK_BOOTTIME</c>. The runtime uses <c>CLOCK_MONOTONIC</c>,
/// which stops while the machine is suspended: a leader would wake up with a lease that its followers no longer honour.
/// </summary>
internal sealed partial class BootTimeProvider : TimeProvider
{
    private const int ClockBootTime = 7;
    private const long NanosecondsPerSecond = 1_000_000_000;

    private BootTimeProvider()
    {
    }

    /// <summary>This provider on Linux, and the runtime's on other systems.</summary>
    public static TimeProvider Instance { get; } = OperatingSystem.IsLinux() ? new BootTimeProvider() : System;

    public override long TimestampFrequency => NanosecondsPerSecond;

    public override long GetTimestamp()
    {
        _ = GetTime(ClockBootTime, out var time); // Fails only for an invalid clock or address.
        return (time.Seconds * NanosecondsPerSecond) + time.Nanoseconds;
    }

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    [SuppressGCTransition] // The call returns within nanoseconds, and every read makes it.
    private static partial int GetTime(int clock, out TimeSpec time);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct TimeSpec(nint Seconds, nint Nanoseconds);
}
