using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>What one run of a Redis client's handler does outside its transaction, if that run is the last.</summary>
internal sealed class CallerEffects(PubSubBroker broker) : ISideEffects
{
    // A script can make millions of calls, and no client is charged for their lines until it ends.
    private const int MaxMonitorBytes = 1 << 20;
    private const int MonitorBytesPerStep = 64;

    private ArrayBufferWriter<byte>? _monitorLines;

    /// <summary>The entries for <c>ACL LOG</c>, or null.</summary>
    public PendingDenials? Denials { get; set; }

    /// <summary>Returns the effects of a transaction, creating them on first use.</summary>
    public static CallerEffects GetOrCreate(Transaction txn, PubSubBroker broker) =>
        (CallerEffects)(txn.SideEffects ??= new CallerEffects(broker));

    /// <summary>Adds the <c>MONITOR</c> line for a command that a script has executed.</summary>
    public void AddScriptCall(Arguments request, Transaction txn)
    {
        _monitorLines ??= new ArrayBufferWriter<byte>();
        if (_monitorLines.WrittenCount >= MaxMonitorBytes)
        {
            return;
        }

        var line = MonitorLine.Create(request, txn.StartTimeMs, txn.Database, "lua");
        _monitorLines.Write(line);
        if (_monitorLines.WrittenCount >= MaxMonitorBytes)
        {
            _monitorLines.Write(MonitorLine.CreateEllipsis(txn.StartTimeMs, txn.Database, "lua"));
        }

        txn.Budget.Steps += line.Length / MonitorBytesPerStep;
    }

    public void Apply()
    {
        Denials?.Apply();
        if (_monitorLines is not null)
        {
            broker.FeedMonitors(_monitorLines.WrittenMemory);
        }
    }
}
