using KvStore.Commands;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>The commands that a client has queued since <c>MULTI</c>.</summary>
internal sealed class MultiState
{
    private const int LongRunningThreshold = 1_000;
    private const int QueuedScriptBytes = 400;
    private const int ArgumentRangeBytes = 2 * sizeof(int);

    private readonly List<(Command Command, Arguments Request)> _queued = [];
    private long _receivedCount;

    public IReadOnlyList<(Command Command, Arguments Request)> Queued => _queued;

    public int Count => _queued.Count;

    /// <summary>Whether the commands are so many or so large that they must execute on a dedicated thread.</summary>
    public bool IsExpensive => Count > LongRunningThreshold || ReceivedBytes > Limits.LargeBytes;

    /// <summary>The size of the requests so far.</summary>
    public long ReceivedBytes { get; private set; }

    /// <summary>An estimate of the memory that the queued commands occupy, and need to execute.</summary>
    public long HeldBytes { get; private set; }

    /// <summary>On a shard, the hash slot of all queued commands together.</summary>
    public int Slot { get; set; } = RequestSlots.None;

    /// <summary>Why <c>EXEC</c> must abort although every command was answered with <c>QUEUED</c>, or null.</summary>
    public string? Error { get; private set; }

    /// <summary>Whether a command was rejected instead of queued, in which case <c>EXEC</c> must abort.</summary>
    public bool HasErrors => _receivedCount > Count;

    /// <summary>Records that a request was rejected, whether or not <see cref="OnReceived"/> has seen it.</summary>
    public void OnRejected() => _receivedCount++;

    /// <summary>Drops the queued commands, and makes <c>EXEC</c> fail with an error.</summary>
    public void Abort(string error)
    {
        Error = error;
        HeldBytes = 0;
        _queued.Clear();
    }

    /// <summary>Records a request. It counts as rejected unless <see cref="Add"/> follows.</summary>
    public void OnReceived(Arguments request)
    {
        _receivedCount++;
        ReceivedBytes += request.ByteCount;
    }

    /// <summary>Queues the request that was received last.</summary>
    public void Add(Command command, Arguments request)
    {
        // After a rejected request, EXEC is going to abort, so the later ones need not be kept.
        if (_receivedCount == Count + 1)
        {
            _queued.Add((command, request.Copy()));
            HeldBytes += request.ByteCount + EstimateOverheadBytes(command, request);
        }
    }

    // A script is charged for its reads and its reply when it runs. Until then, an argument takes only its range.
    private static long EstimateOverheadBytes(Command command, Arguments request) =>
        command.Categories.HasFlag(AclCategories.Scripting) && command.FindSubcommand(request) is null
            ? QueuedScriptBytes + ((long)request.Count * ArgumentRangeBytes)
            : (long)request.Count * Arguments.OverheadBytes;
}
