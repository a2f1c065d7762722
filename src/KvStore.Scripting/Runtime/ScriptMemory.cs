using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Estimates the memory that one run of a script keeps alive: what it could reach when that was last measured, plus all
/// that its thread has allocated since. It must be created and used on that thread.
/// </summary>
/// <remarks>
/// The runtime cannot tell what one thread keeps alive, so a measurement traces the Lua values like a garbage
/// collector. As in Lua, the pause between two grows with the live data, which keeps their cost in proportion.
/// </remarks>
public sealed class ScriptMemory(Transaction txn)
{
    private const int MinPauseBytes = 4 << 20;

    private long _liveBytes = txn.EstimateMemoryBytes();
    private long _allocatedBytesAtMeasurement = GC.GetAllocatedBytesForCurrentThread();

    /// <summary>The estimate, including the reads and writes of the script's transaction.</summary>
    public long Bytes => _liveBytes + RecentBytes;

    internal bool IsMeasurementDue => RecentBytes > Math.Max(MinPauseBytes, _liveBytes / 2);

    /// <summary>
    /// What host functions hold while Lua code runs, and which that code cannot reach: tables, functions, string
    /// builders and lists of values.
    /// </summary>
    internal Stack<object> HostRoots => field ??= new();

    private long RecentBytes => GC.GetAllocatedBytesForCurrentThread() - _allocatedBytesAtMeasurement;

    /// <summary>Forgets the garbage so far. Call it only between two instructions.</summary>
    /// <param name="otherBytes">What the script holds outside Lua and its transaction.</param>
    internal void Measure(LuaState state, LuaTable globals, long otherBytes)
    {
        _liveBytes = HeapTracer.Measure(state, HostRoots.Append(globals)) + txn.EstimateMemoryBytes() + otherBytes;
        _allocatedBytesAtMeasurement = GC.GetAllocatedBytesForCurrentThread();
    }
}
