using System.IO.MemoryMappedFiles;
using System.Runtime.InteropServices;

namespace KvStore.DebugNode;

/// <summary>
/// A clock that the processes of a cluster share, and that stands still while a debugger has paused any of them. So
/// no timeout runs out at a breakpoint, whereas a leader that exits is replaced as usual.
/// </summary>
/// <remarks>
/// Each process has a slot in a memory-mapped file, in which a thread keeps raising a limit. The time is the lowest
/// limit. A debugger suspends that thread with all others. Leases stay safe, since all nodes read the same clock.
/// </remarks>
internal sealed unsafe class BreakpointClock : TimeProvider, IDisposable
{
    /// <summary>The time between two calls of <see cref="Advance"/>, and so the clock's resolution.</summary>
    public static readonly TimeSpan Resolution = TimeSpan.FromMilliseconds(5);

    /// <summary>The shortest gap that counts as a pause, and the most that the clock advances during one.</summary>
    public static readonly TimeSpan PauseThreshold = TimeSpan.FromMilliseconds(250);

    private const int SlotCount = 256;
    private const int TicksPerExitCheck = 50;

    private readonly TimeProvider _realTime;
    private readonly MemoryMappedViewAccessor _view;
    private readonly Header* _header;
    private readonly int _ownSlot;
    private long _advancedAt;
    private long _resumesAt;

    /// <param name="path">The file that the processes share. It is empty or missing at first.</param>
    /// <exception cref="InvalidOperationException">All slots are taken.</exception>
    public BreakpointClock(string path, int processId, TimeProvider realTime)
    {
        const FileShare Shared = FileShare.ReadWrite | FileShare.Delete;
        using var mapping = MemoryMappedFile.CreateFromFile(
            File.Open(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, Shared),
            mapName: null,
            sizeof(Header) + (SlotCount * sizeof(Slot)),
            MemoryMappedFileAccess.ReadWrite,
            HandleInheritability.None,
            leaveOpen: false);
        _view = mapping.CreateViewAccessor();
        _header = (Header*)_view.SafeMemoryMappedViewHandle.DangerousGetHandle();
        _realTime = realTime;
        _advancedAt = realTime.GetTimestamp();
        Interlocked.CompareExchange(ref _header->Timestamp, _advancedAt, 0);
        var epoch = realTime.GetUtcNow().UtcTicks - GetElapsedTime(0).Ticks;
        Interlocked.CompareExchange(ref _header->EpochUtcTicks, epoch, 0);
        _ownSlot = TakeSlot(processId);
    }

    public override long TimestampFrequency => _realTime.TimestampFrequency;

    private Span<Slot> Slots => new(_header + 1, SlotCount);

    public override long GetTimestamp() => Volatile.Read(ref _header->Timestamp);

    public override DateTimeOffset GetUtcNow() => new(_header->EpochUtcTicks + GetElapsedTime(0).Ticks, TimeSpan.Zero);

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new BreakpointTimer(() => callback(state), this, _realTime);
        timer.Change(dueTime, period);
        return timer;
    }

    /// <summary>Keeps the clock going until the process exits.</summary>
    public void Run()
    {
        for (var tick = 0L; ; tick++)
        {
            Thread.Sleep(Resolution);
            Advance();
            if (tick % TicksPerExitCheck == 0)
            {
                ReleaseSlots(HasExited);
            }
        }
    }

    /// <summary>Raises this process's limit by the real time since the last call, unless it was paused.</summary>
    public void Advance()
    {
        var threshold = (long)(PauseThreshold.TotalSeconds * TimestampFrequency);
        var elapsed = _realTime.GetTimestamp() - _advancedAt;
        _advancedAt += elapsed;
        if (elapsed >= threshold)
        {
            _resumesAt = _advancedAt + threshold; // Each step of a debugger lets all threads run for a moment.
        }

        if (_advancedAt <= _resumesAt)
        {
            return;
        }

        var now = GetTimestamp();
        var lowest = Math.Min(Math.Max(Slots[_ownSlot].Limit, now) + elapsed, now + threshold);
        Volatile.Write(ref Slots[_ownSlot].Limit, lowest);
        foreach (ref var slot in Slots)
        {
            if (Volatile.Read(ref slot.ProcessId) != 0)
            {
                lowest = Math.Min(lowest, Volatile.Read(ref slot.Limit));
            }
        }

        Interlocked.CompareExchange(ref _header->Timestamp, Math.Max(now, lowest), now);
    }

    /// <summary>Lets the clock go on without the processes that have exited.</summary>
    public void ReleaseSlots(Predicate<int> hasExited)
    {
        foreach (ref var slot in Slots)
        {
            if (Volatile.Read(ref slot.ProcessId) is not 0 and var processId && hasExited(processId))
            {
                Interlocked.CompareExchange(ref slot.ProcessId, 0, processId);
            }
        }
    }

    public void Dispose() => _view.Dispose();

    private static bool HasExited(int processId)
    {
        try
        {
            Process.GetProcessById(processId).Dispose();
            return false;
        }
        catch (ArgumentException)
        {
            return true;
        }
    }

    private int TakeSlot(int processId)
    {
        for (var index = 0; index < SlotCount; index++)
        {
            if (Interlocked.CompareExchange(ref Slots[index].ProcessId, processId, 0) == 0)
            {
                return index;
            }
        }

        throw new InvalidOperationException($"At most {SlotCount} processes can be debugged. Run fewer nodes.");
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct Header
    {
        public long Timestamp;
        public long EpochUtcTicks; // The wall-clock time at the timestamp 0.
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct Slot
    {
        public long Limit;
        public int ProcessId; // 0 if the slot is free.
    }
}
