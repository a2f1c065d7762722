using System.Runtime.InteropServices;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The thread of the replication loop, which alternates between waiting and <see cref="Replica.RunIteration"/>, and its
/// watchdog. The process is killed if the disk fails or hangs during an iteration, because the cluster copes better
/// with a dead node than with one whose fsync never returns.
/// </summary>
/// <param name="checkKeepAlives">Called before each iteration, with whether the process was paused.</param>
internal sealed partial class LoopThread(
    string nodeId,
    Replica replica,
    LoopSignal signal,
    NodeThreads workers,
    Action<bool> checkKeepAlives,
    TimeProvider time) : IDisposable
{
    private const int StallWarningSeconds = 3;
    private const int MaxIterationSeconds = 10;
    private const int Idle = int.MinValue; // Between iterations. Watchdog ticks cannot raise it to a threshold.

    // A wait that overruns its timeout by this much means that the process or the machine was paused.
    private static readonly TimeSpan ProcessPauseThreshold = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan WatchdogInterval = TimeSpan.FromSeconds(1);

    private ITimer? _watchdog;
    private Thread? _thread;

    // The age of the current iteration. It counts watchdog ticks instead of reading a clock, so that a paused process
    // is not mistaken for a hung disk.
    private volatile int _iterationSeconds = Idle;
    private volatile bool _isStopping;

    /// <summary>Whether the calling thread is a replication loop, where slow work delays every write.</summary>
    [field: ThreadStatic]
    public static bool IsCurrent { get; private set; }

    /// <summary>A message for the operator while the current iteration is stalled; otherwise null.</summary>
    public string? Problem
    {
        get
        {
            var seconds = _iterationSeconds;
            if (seconds < StallWarningSeconds)
            {
                return null;
            }

            return $"The disk of {nodeId} has not responded for {seconds} s. The node exits after "
                + $"{MaxIterationSeconds} s; restart it once the disk is repaired.";
        }
    }

    /// <summary>Starts the thread and the watchdog.</summary>
    public void Start()
    {
        // The loop outlives whatever started it, and must not keep that caller's activity current.
        using var detached = ExecutionContext.SuppressFlow();
        _watchdog = time.CreateTimer(_ => OnWatchdogTick(), null, WatchdogInterval, WatchdogInterval);
        _thread = new Thread(Run) { Name = "replica", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Kills the process because of a disk failure.</summary>
    public void FailFast(StorageException e) => FailFast(
        $"its disk failed. {e.Message} Restart the node once the disk is repaired; no acknowledged write is lost.");

    /// <summary>Stops the loop and the work that it has started, after which the store can be closed.</summary>
    public void Dispose()
    {
        if (Interlocked.Exchange(ref _isStopping, true))
        {
            return;
        }

        signal.Wake();
        _thread?.Join();
        _watchdog?.Dispose();
        workers.Stop();
        replica.Sender.CloseSnapshots();
    }

    private void Run()
    {
        IsCurrent = true;
        try
        {
            var timeout = TimeSpan.Zero;
            while (!_isStopping)
            {
                var waitStartedAt = time.GetTimestamp();
                signal.Wait(timeout);
                var wasProcessPaused = time.GetElapsedTime(waitStartedAt) > timeout + ProcessPauseThreshold;

                _iterationSeconds = -1; // The first tick comes after less than a full second, so it does not count.
                checkKeepAlives(wasProcessPaused);
                timeout = replica.RunIteration();
                _iterationSeconds = Idle;
            }
        }
        catch (StorageException e)
        {
            FailFast(e);
        }
        catch (Exception e)
        {
            FailFast($"the replication loop failed: {e}");
        }
    }

    private void OnWatchdogTick()
    {
        if (Interlocked.Increment(ref _iterationSeconds) == MaxIterationSeconds)
        {
            FailFast($"its disk has not responded for {MaxIterationSeconds} s.");
        }
    }

    // Exits like a crash, which the peers and the next startup already handle. A graceful shutdown would wait for the
    // failed disk, and only a restart can establish what reached it.
    private void FailFast(string reason)
    {
        Console.Error.WriteLine($"{nodeId} is exiting because {reason}");
        ShutDownAllSockets();
        using var process = Process.GetCurrentProcess();
        process.Kill();
    }

    // A killed process lingers until its blocked disk I/O returns. Clients and peers should not have to wait that long.
    private static void ShutDownAllSockets()
    {
        const string DescriptorDirectory = "/proc/self/fd";
        const int BothDirections = 2; // SHUT_RDWR
        if (!Directory.Exists(DescriptorDirectory))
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
