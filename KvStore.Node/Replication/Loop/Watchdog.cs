using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Replication;

/// <summary>
/// Checks once a second that the replication loop and the socket threads make progress. It reports a thread that does
/// not, and ends the process if the thread stays blocked or busy, because the cluster copes better with a dead node
/// than with a stuck one. Dedicated threads are meant for long work, and are not watched.
/// </summary>
/// <param name="setSocketsStalled">Told after each check whether a socket thread is stalled (Rule 13).</param>
/// <param name="exit">Ends the process, for a reason that completes "The node is exiting because …".</param>
internal sealed class Watchdog(
    string nodeId,
    SocketThreads sockets,
    Action<bool> setSocketsStalled,
    Action<string> exit,
    TimeProvider time,
    ILogger log) : IDisposable
{
    private const int LoopLimitSeconds = 10;

    // A socket thread that is only overloaded gets time to recover, since its clients leave with the leadership.
    private const int SocketLimitSeconds = 30;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly SocketProbe[] _probes = [.. sockets.Pollers.Select(poller => new SocketProbe(poller))];
    private ITimer? _timer; // Null once disposed.
    private (WatchedThread Thread, StallCause Cause, bool PreventsLeading)? _reported;
    private volatile string? _problem;

    /// <summary>The replication loop, whose units of work are its iterations.</summary>
    public WatchedThread Loop { get; } = new(LoopLimitSeconds);

    /// <summary>A message for the operator while a thread is stalled; otherwise null. Thread-safe.</summary>
    public string? Problem => _problem;

    /// <summary>Returns how long the node's fsyncs have recently taken, in milliseconds.</summary>
    public Func<double> GetSyncMs { get; init; } = static () => 0;

    public void Start()
    {
        // The timer outlives whatever started it, and must not keep that caller's activity current.
        using var detached = ExecutionContext.SuppressFlow();
        lock (_gate)
        {
            Array.ForEach(_probes, static probe => probe.SendUnlessPending());
            _timer = time.CreateTimer(_ => OnTick(), null, Interval, Timeout.InfiniteTimeSpan);
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _timer?.Dispose();
            _timer = null;
        }
    }

    private static bool IsStalled(WatchedThread thread) => thread.Stall?.Seconds >= Stall.WarningSeconds;

    private void OnTick()
    {
        bool hasChanged;
        lock (_gate)
        {
            if (_timer is null)
            {
                return;
            }

            hasChanged = CheckThreads();

            // A periodic timer could deliver delayed ticks in a burst, and each tick counts as a second.
            _timer.Change(Interval, Timeout.InfiniteTimeSpan);
        }

        // A full log can block, which must not hold up the next check.
        if (hasChanged && _problem is { } problem)
        {
            log.ThreadStalled(problem);
        }
        else if (hasChanged)
        {
            log.StallEnded(nodeId);
        }
    }

    // Returns whether the stalled thread, the cause or its consequence has changed.
    private bool CheckThreads()
    {
        Array.ForEach(_probes, static probe => probe.SendUnlessPending());

        // A disk that is only slow has not hung. On shared storage, all nodes would exit together.
        Loop.LimitSeconds = Math.Max(LoopLimitSeconds, (int)(NodeStore.MaxSyncsPerWrite * GetSyncMs() / 1_000));
        List<WatchedThread> threads = [Loop, .. _probes.Select(probe => probe.Thread)];
        threads.ForEach(static thread => thread.Check());
        if (threads.Find(static thread => thread.Stall?.IsFatal == true) is { } stuck)
        {
            exit($"{Describe(stuck)}.");
        }

        setSocketsStalled(Array.Exists(_probes, static probe => probe.Thread.Stall?.PreventsLeading == true));
        var stalled = threads.Find(IsStalled);
        _problem = stalled is null ? null : $"{nodeId} is stalled: {Describe(stalled)}. {DescribeOutlook(stalled)}";
        var previous = _reported;
        _reported = stalled is null ? null : (stalled, stalled.Stall!.Cause, stalled.Stall.PreventsLeading);
        return _reported != previous;
    }

    private string Describe(WatchedThread thread)
    {
        var name = thread == Loop ? "its replication loop" : "a socket thread";
        var seconds = thread.Stall!.Seconds;
        return thread.Stall.Cause switch
        {
            // Apart from short locks, the disk is all that the loop waits for within an iteration.
            StallCause.Blocked when thread == Loop =>
                $"{name} has been blocked for {seconds} s, most likely because its disk does not respond",
            StallCause.Blocked => $"{name} has been blocked for {seconds} s",
            StallCause.Busy => $"{name} has been busy computing for {seconds} s",
            StallCause.Starved => $"{name} has spent most of {seconds} s waiting for a CPU",
            _ => $"{name} has made no progress for {seconds} s",
        };
    }

    private string DescribeOutlook(WatchedThread thread)
    {
        var avoidsLeadership = thread != Loop && thread.Stall!.PreventsLeading;
        var leadership = avoidsLeadership ? "Its clients get no replies, so the node avoids leadership. " : "";
        return thread.Stall!.Cause == StallCause.Starved
            ? $"{leadership}Give the node more CPU time, or reduce the load on its machine."
            : $"{leadership}The node exits if this lasts for {thread.Stall.LimitSeconds} s.";
    }

    // Waits in a socket thread's queue like any other work, so that requests pay nothing for being watched.
    private sealed class SocketProbe(Poller poller) : IThreadPoolWorkItem
    {
        public WatchedThread Thread { get; } = new(SocketLimitSeconds);

        public void SendUnlessPending()
        {
            if (!Thread.HasPendingWork)
            {
                Thread.BeginWork();
                poller.Post(this);
            }
        }

        public void Execute()
        {
            Thread.Attach();
            Thread.EndWork();
        }
    }
}
