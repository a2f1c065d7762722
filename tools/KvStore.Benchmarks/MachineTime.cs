namespace KvStore.Benchmarks;

/// <summary>How long all cores together have been busy, and their total time, according to Linux.</summary>
internal readonly record struct MachineTime(double BusyTicks, double TotalTicks)
{
    public static MachineTime Read()
    {
        var fields = File.ReadLines("/proc/stat").First().Split(' ', StringSplitOptions.RemoveEmptyEntries)[1..9];
        var ticks = Array.ConvertAll(fields, text => double.Parse(text, CultureInfo.InvariantCulture));
        return new(ticks.Sum() - ticks[3] - ticks[4], ticks.Sum()); // Those two are "idle" and "iowait" in proc(5).
    }

    public double GetBusyPercentSince(MachineTime earlier) =>
        100 * (BusyTicks - earlier.BusyTicks) / (TotalTicks - earlier.TotalTicks);
}
