using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The size of a <see cref="MemoryDisk"/>, as the quota sees it. Writes beyond it do not fail.</summary>
internal sealed record SimulatedVolume(long CapacityBytes)
{
    /// <summary>A volume that the simulation's workloads never fill. A quarter of it is the reserve.</summary>
    public static SimulatedVolume Large { get; } = new(1 << 20);

    /// <summary>The space that other programs use.</summary>
    public long ForeignBytes { get; init; }

    public DiskUsage Measure(MemoryDisk disk, ColumnFamily state)
    {
        var usedBytes = Enum.GetValues<ColumnFamily>().Sum(family => CountBytes(disk[family]));
        var availableBytes = Math.Max(0, CapacityBytes - ForeignBytes - usedBytes);
        return new DiskUsage(CapacityBytes, availableBytes, CountBytes(disk[state]));
    }

    /// <summary>Returns a volume of which other programs leave only the default reserve and some more.</summary>
    public SimulatedVolume Fill(long spareBytes) => this with { ForeignBytes = (CapacityBytes * 3 / 4) - spareBytes };

    private static long CountBytes(SortedRows rows)
    {
        var bytes = 0L;
        for (var i = 0; i < rows.Count; i++)
        {
            var (key, value) = rows[i];
            bytes += key.Length + value.Length;
        }

        return bytes;
    }
}
