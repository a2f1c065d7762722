using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>What one run of a Redis client's handler does outside its transaction, if that run is the last.</summary>
internal sealed class CallerEffects(MonitorFeed monitors, bool isReader) : ISideEffects
{
    // A script can make millions of calls, and its client is charged for their lines only when it has returned.
    private const int MaxMonitorBytes = 1 << 20;
    private const int MonitorBytesPerStep = 64;

    private ArrayBufferWriter<byte>? _monitorLines;
    private bool _isTruncated;

    /// <summary>The entries for <c>ACL LOG</c>, or null.</summary>
    public PendingDenials? Denials { get; set; }

    /// <summary>What a command does to a cursor, or null.</summary>
    public Action? Deferred { get; set; }

    /// <summary>Returns the memory that the effects of a transaction hold until they are applied.</summary>
    public static int GetMemoryBytes(Transaction txn) =>
        (txn.SideEffects as CallerEffects)?._monitorLines?.Capacity ?? 0;

    /// <summary>Releases the <c>MONITOR</c> lines of a transaction, which no monitor then gets.</summary>
    public static void DiscardMonitorLines(Transaction txn) => (txn.SideEffects as CallerEffects)?._monitorLines = null;

    /// <summary>Returns the effects of a transaction, creating them on first use.</summary>
    public static CallerEffects GetOrCreate(Transaction txn, RedisConnection connection) =>
        (CallerEffects)(txn.SideEffects ??= new CallerEffects(connection.Server.Monitors, connection.IsReader));

    /// <summary>Adds the <c>MONITOR</c> line for a command that a script has executed.</summary>
    public void AddScriptCall(Arguments request, Transaction txn)
    {
        if (_isTruncated)
        {
            return;
        }

        _monitorLines ??= new ArrayBufferWriter<byte>();
        var timeMs = txn.UnixStartTimeMs;
        var line = MonitorLine.Create(request, timeMs, txn.Database, "lua");
        _isTruncated = _monitorLines.WrittenCount + line.Length > MaxMonitorBytes;
        _monitorLines.Write(_isTruncated ? MonitorLine.CreateEllipsis(timeMs, txn.Database, "lua") : line);
        txn.Budget.Steps += line.Length / MonitorBytesPerStep;
    }

    public void Apply()
    {
        Denials?.Apply();
        Deferred?.Invoke();
        Deferred = null;
        if (_monitorLines is not null)
        {
            monitors.Feed(_monitorLines.WrittenMemory, isReader);
            _monitorLines = null; // The command still refers to this object.
        }
    }
}
