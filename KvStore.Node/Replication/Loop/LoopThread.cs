using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The thread of the replication loop, which alternates between waiting and <see cref="Replica.RunIteration"/>. The
/// process exits if an iteration fails.
/// </summary>
/// <param name="checkConnections">
/// Called before each iteration, with whether the process was paused, the leader's ID, and its term if it
/// was elected without a transfer.
/// </param>
/// <param name="watched">Shows the iterations to the <see cref="Watchdog"/>.</param>
internal sealed class LoopThread(
    string nodeId,
    Replica replica,
    LoopSignal signal,
    NodeThreads workers,
    Action<bool, string?, long> checkConnections,
    WatchedThread watched) : IDisposable
{
    // A wait that overruns its timeout by this much means that the process or the machine was paused.
    private static readonly TimeSpan ProcessPauseThreshold = TimeSpan.FromSeconds(1);

    private Thread? _thread;
    private volatile bool _isStopping;

    /// <summary>Whether the calling thread is a replication loop, where slow work delays every write.</summary>
    [field: ThreadStatic]
    public static bool IsCurrent { get; private set; }

    /// <summary>Starts the thread.</summary>
    public void Start()
    {
        // The loop outlives whatever started it, and must not keep that caller's activity current.
        using var detached = ExecutionContext.SuppressFlow();
        _thread = new Thread(Run) { Name = "replica", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Ends the process because of a disk failure.</summary>
    public void FailFast(StorageException e) => FailFast(
        $"its disk failed. {e.Message} Restart the node once the disk is repaired; no acknowledged write is lost.");

    /// <inheritdoc cref="ProcessExit.FailFast"/>
    public void FailFast(string reason) => ProcessExit.FailFast(nodeId, reason);

    /// <summary>Stops the loop and the work that it has started, after which the store can be closed.</summary>
    public void Dispose()
    {
        if (Interlocked.Exchange(ref _isStopping, true))
        {
            return;
        }

        signal.Wake();
        _thread?.Join();
        workers.Stop();
        replica.Sender.CloseSnapshots();
    }

    private void Run()
    {
        IsCurrent = true;
        watched.Attach();
        try
        {
            var timeout = TimeSpan.Zero;
            while (!_isStopping)
            {
                var wasProcessPaused = signal.Wait(timeout) > ProcessPauseThreshold;
                watched.BeginWork();
                var unplannedTerm = replica.Status.LeaderChange?.IsUnplanned() == true ? replica.Raft.Term : 0;
                checkConnections(wasProcessPaused, replica.Raft.LeaderId, unplannedTerm);
                timeout = replica.RunIteration();
                watched.EndWork();
            }
        }
        catch (DataTooOldException e)
        {
            FailFast($"it cannot read what another node has sent. {e.Message}");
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
}
