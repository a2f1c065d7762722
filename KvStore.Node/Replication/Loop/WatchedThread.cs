using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>The progress of a thread that the <see cref="Watchdog"/> watches, in units of work.</summary>
/// <param name="limitSeconds">How long one unit may keep the thread blocked or busy before the process exits.</param>
internal sealed class WatchedThread(int limitSeconds)
{
    private volatile Func<ThreadSample?>? _sampler;
    private volatile int _transitions; // Odd while a unit of work is pending.
    private int _stalledTransitions; // The value to which Stall refers.

    /// <summary>The limit for the next stall.</summary>
    public int LimitSeconds { get; set; } = limitSeconds;

    /// <summary>Whether a unit of work has begun and not ended.</summary>
    public bool HasPendingWork => IsPending(_transitions);

    /// <summary>The pending work's stall at the last <see cref="Check"/>; null if no work was pending.</summary>
    public Stall? Stall { get; private set; }

    /// <summary>Declares that the calling thread is the watched one.</summary>
    public void Attach() => _sampler ??= ThreadSample.CreateSampler();

    /// <summary>Notes that the thread has work. Calls must alternate with those of <see cref="EndWork"/>.</summary>
    public void BeginWork() => _transitions++;

    /// <summary>Notes that the thread has done its work.</summary>
    public void EndWork() => _transitions++;

    /// <summary>Updates <see cref="Stall"/>. The watchdog calls this once a second.</summary>
    public void Check()
    {
        var transitions = _transitions;
        if (!IsPending(transitions))
        {
            Stall = null;
        }
        else if (Stall is not null && transitions == _stalledTransitions)
        {
            Stall.AddSecond(_sampler?.Invoke());
        }
        else
        {
            Stall = new Stall(LimitSeconds, _sampler?.Invoke());
            _stalledTransitions = transitions;
        }
    }

    private static bool IsPending(int transitions) => int.IsOddInteger(transitions);
}
