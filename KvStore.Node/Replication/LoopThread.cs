using System.Runtime.InteropServices;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The node's one loop: a thread that waits, and has the replica take its turns. The process ends when its disk fails
/// in one of them, or does not answer: a node whose fsync hangs is worse than none.
/// </summary>
internal sealed partial class LoopThread : IDisposable
{
    private const int SecondsMax = 10; // For one turn.
    private const int StuckSeconds = 3; // From here on it says so.
    private const int BetweenTurns = int.MinValue;

    private static readonly TimeSpan LateBy = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly string _nodeId;
    private readonly Replica _replica;
    private readonly LoopSignal _signal;
    private readonly IReadOnlyCollection<RemoteNode> _peers;
    private readonly TimeProvider _time;
    private readonly ITimer _watchdog;
    private readonly Thread _thread;
    private volatile int _turnSeconds = BetweenTurns; // Counted, since a machine that stands still has no hanging disk.
    private volatile bool _isStopping;

    public LoopThread(
        string nodeId, Replica replica, LoopSignal signal, IReadOnlyCollection<RemoteNode> peers, TimeProvider time)
    {
        _nodeId = nodeId;
        _replica = replica;
        _signal = signal;
        _peers = peers;
        _time = time;
        _watchdog = time.CreateTimer(_ => CountSecond(), null, Second, Second);
        _thread = new Thread(Run) { Name = "replica", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Whether this thread is a node's loop, which all its clients wait for.</summary>
    [field: ThreadStatic]
    public static bool IsCurrent { get; private set; }

    /// <summary>What is wrong while a turn of the loop takes long; null when none does.</summary>
    public string? Problem => _turnSeconds is >= StuckSeconds and var seconds
        ? $"The disk of {_nodeId} has not answered for {seconds} s. After {SecondsMax} s the node ends itself; "
            + "start it again when the disk is mended."
        : null;

    /// <summary>The disk failed: ends the process at once.</summary>
    public void FailFast(StorageException e) => FailFast(
        $"its disk failed. {e.Message} Start it again when that is mended: it has everything that it has said to have.");

    public void Dispose()
    {
        _isStopping = true;
        _signal.Wake();
        _thread.Join();
        _watchdog.Dispose();
    }

    private void Run()
    {
        IsCurrent = true;
        try
        {
            var pause = TimeSpan.Zero;
            while (!_isStopping)
            {
                var startedAt = _time.GetTimestamp();
                _signal.Wait(pause);
                var isLate = _time.GetElapsedTime(startedAt) > pause + LateBy; // This machine stood still.
                _turnSeconds = -1; // The first one has begun before.
                foreach (var peer in _peers)
                {
                    peer.Connection?.CheckKeepAlive(isLate);
                }

                pause = _replica.RunIteration();
                _turnSeconds = BetweenTurns;
            }
        }
        catch (StorageException e)
        {
            FailFast(e);
        }
        catch (Exception e)
        {
            FailFast($"the replica failed: {e}");
        }
    }

    private void CountSecond()
    {
        if (Interlocked.Increment(ref _turnSeconds) == SecondsMax)
        {
            FailFast($"its disk has not answered for {SecondsMax} s.");
        }
    }

    // As a crash would, which the others and the next start know how to handle: what is on disk is known only after a
    // start, and an orderly end would wait for that disk. A process that waits for its disk is gone only when that
    // answers; its clients need not wait so long.
    private void FailFast(string reason)
    {
        const string Files = "/proc/self/fd";
        Console.Error.WriteLine($"{_nodeId} ends itself, since {reason}");
        foreach (var file in Directory.Exists(Files) ? Directory.GetFiles(Files) : [])
        {
            // What is no socket stays as it is.
            _ = Shutdown(int.Parse(Path.GetFileName(file), CultureInfo.InvariantCulture), how: 2);
        }

        using var process = Process.GetCurrentProcess();
        process.Kill();
    }

    [LibraryImport("libc", EntryPoint = "shutdown")]
    private static partial int Shutdown(int socket, int how);
}
