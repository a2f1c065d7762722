using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// A period in which a thread has made no progress. From one sample per second it decides why, and whether the process
/// must exit. Time spent waiting for a CPU is no reason to exit: a restart would need even more of it.
/// </summary>
/// <param name="limitSeconds">How long the thread may be blocked or busy.</param>
/// <param name="first">The sample at the start of the stall; null if there is none.</param>
internal sealed class Stall(int limitSeconds, ThreadSample? first)
{
    /// <summary>The duration from which a stall is reported.</summary>
    public const int WarningSeconds = 3;

    private ThreadSample? _previous = first;
    private double _blockedSeconds;
    private double _busySeconds;
    private double _unknownSeconds;

    /// <summary>The duration so far. It counts samples, which leaves out a pause of the whole process.</summary>
    public int Seconds { get; private set; }

    public int LimitSeconds => limitSeconds;

    /// <summary>
    /// Whether another node should lead. A thread that only waits for a CPU gets twice the time: it still works, and
    /// nodes that start together on one busy machine are all about as slow.
    /// </summary>
    public bool PreventsLeading { get; private set; }

    /// <summary>Whether the process must exit.</summary>
    public bool IsFatal => UnstarvedSeconds >= limitSeconds;

    /// <summary>What has taken most of the time. It is never starvation if the stall <see cref="IsFatal"/>.</summary>
    public StallCause Cause
    {
        get
        {
            if (!IsFatal && UnstarvedSeconds < Seconds / 2.0)
            {
                return StallCause.Starved;
            }

            if (_unknownSeconds > _blockedSeconds + _busySeconds)
            {
                return StallCause.Unknown;
            }

            return _blockedSeconds > _busySeconds ? StallCause.Blocked : StallCause.Busy;
        }
    }

    private double UnstarvedSeconds => _blockedSeconds + _busySeconds + _unknownSeconds;

    /// <summary>Records another second without progress.</summary>
    /// <param name="sample">The sample at the end of that second; null if there is none.</param>
    public void AddSecond(ThreadSample? sample)
    {
        Seconds++;
        if (sample is { } current && _previous is { } previous)
        {
            var cpuSeconds = Math.Min(1, (current.CpuTime - previous.CpuTime).TotalSeconds);
            _busySeconds += cpuSeconds;
            _blockedSeconds += current.IsRunnable ? 0 : 1 - cpuSeconds;
        }
        else
        {
            _unknownSeconds++;
        }

        _previous = sample;
        PreventsLeading |= Seconds >= (Cause == StallCause.Starved ? 2 * WarningSeconds : WarningSeconds);
    }
}
