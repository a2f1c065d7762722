using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>What a node has used since it started, according to Linux's <c>/proc</c>.</summary>
/// <param name="CompactionCpuUs">The part of <paramref name="CpuUs"/> on RocksDB's compaction threads.</param>
/// <param name="WrittenBytes">What the process has caused to be written to disk.</param>
internal readonly record struct ProcessCounters(double CpuUs, double CompactionCpuUs, double WrittenBytes)
{
    private const string CompactionThreadName = "rocksdb:low";
    private const string WrittenBytesLabel = "write_bytes:";

    public static ProcessCounters operator -(ProcessCounters a, ProcessCounters b) =>
        new(a.CpuUs - b.CpuUs, a.CompactionCpuUs - b.CompactionCpuUs, a.WrittenBytes - b.WrittenBytes);

    /// <exception cref="AnalysisException">The server has exited.</exception>
    public static ProcessCounters Read(ServerProcess server)
    {
        var cpuUs = server.GetCpuTimeUs();
        using var process = Process.GetProcessById(server.Id);
        var compactionCpuUs = process.Threads.Cast<ProcessThread>()
            .Where(thread => IsCompactionThread(server.Id, thread.Id))
            .Sum(thread => thread.TotalProcessorTime.TotalMicroseconds);
        var written = File.ReadLines($"/proc/{server.Id}/io")
            .First(line => line.StartsWith(WrittenBytesLabel, StringComparison.Ordinal));
        var writtenBytes = double.Parse(written.AsSpan(WrittenBytesLabel.Length), CultureInfo.InvariantCulture);
        return new ProcessCounters(cpuUs, compactionCpuUs, writtenBytes);
    }

    private static bool IsCompactionThread(int processId, int threadId)
    {
        try
        {
            return File.ReadAllText($"/proc/{processId}/task/{threadId}/comm").TrimEnd() == CompactionThreadName;
        }
        catch (IOException)
        {
            return false; // The thread has ended, which RocksDB's do not.
        }
    }
}
