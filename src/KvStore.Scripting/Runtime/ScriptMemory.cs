using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Estimates the memory that one run of a script keeps alive: what it could reach when that was last measured, plus all
/// that it has allocated since. It must be created and used on the script's thread.
/// </summary>
/// <remarks>
/// The runtime cannot tell what one thread keeps alive, so a measurement traces the Lua values like a garbage
/// collector. As in Lua, the pause between two grows with the live data, which keeps their cost in proportion.
/// </remarks>
public sealed class ScriptMemory(Transaction txn)
{
    private const int MinPauseBytes = 4 << 20;

    private long _liveBytes;
    private long _hostBytes;
    private long _hostBytesAtMeasurement;
    private long _allocatedBytesAtMeasurement = GC.GetAllocatedBytesForCurrentThread();
    private long? _recentBytesAtCommand;

    /// <summary>The estimate, including the writes of the script's transaction.</summary>
    public long Bytes => KnownBytes + RecentBytes + ReservedBytes;

    /// <summary>The size up to which the script has room. Pauses get shorter toward it.</summary>
    public long LimitBytes { get; set; } = long.MaxValue;

    /// <summary>What the script is about to allocate.</summary>
    internal long ReservedBytes { get; set; }

    // A growing reply counts too, because the values that it was made of are garbage.
    internal bool IsMeasurementDue =>
        RecentBytes + _hostBytes - _hostBytesAtMeasurement is > MinPauseBytes and var addedBytes
        && addedBytes > Math.Min(_liveBytes, LimitBytes - KnownBytes) / 2;

    /// <summary>
    /// What host functions hold while Lua code runs, and which that code cannot reach: tables, functions, string
    /// builders and lists of values.
    /// </summary>
    internal Stack<object> HostRoots => field ??= new();

    private long KnownBytes => _liveBytes + _hostBytes + txn.EstimateMemoryBytes();

    private long RecentBytes =>
        _recentBytesAtCommand ?? Math.Max(GC.GetAllocatedBytesForCurrentThread() - _allocatedBytesAtMeasurement, 0);

    /// <summary>Counts what another thread has allocated for the script, until the next measurement.</summary>
    internal void AddAllocated(long bytes) => _allocatedBytesAtMeasurement -= bytes;

    /// <summary>Counts an allocation that stays alive outside Lua: a message, or a part of the reply.</summary>
    internal void Hold(long bytes)
    {
        _hostBytes += bytes;
        _allocatedBytesAtMeasurement += bytes;
    }

    /// <summary>Stops counting allocations for a command, of which the transaction knows what remains.</summary>
    internal void BeginCommand() => _recentBytesAtCommand = RecentBytes;

    internal void EndCommand()
    {
        _allocatedBytesAtMeasurement = GC.GetAllocatedBytesForCurrentThread() - _recentBytesAtCommand!.Value;
        _recentBytesAtCommand = null;
    }

    /// <summary>Forgets the garbage so far. Call it only between two instructions, or after the last.</summary>
    internal void Measure(LuaState state, LuaTable globals)
    {
        _liveBytes = HeapTracer.Measure(state, HostRoots.Append(globals));
        _hostBytesAtMeasurement = _hostBytes;
        _allocatedBytesAtMeasurement = GC.GetAllocatedBytesForCurrentThread();
    }
}
