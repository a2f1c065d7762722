using System.IO.Enumeration;

namespace KvStore.Node.Telemetry;

/// <summary>The total size of the files below a directory, measured at most once a second. Thread-safe.</summary>
internal sealed class DirectorySize(string path, TimeProvider time)
{
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(1);
    private static readonly EnumerationOptions Options = new() { RecurseSubdirectories = true };

    private readonly Lock _lock = new();
    private long? _measuredAt;
    private long _bytes;

    /// <summary>Returns the size. If the directory cannot be read, that is the last known size.</summary>
    public long GetBytes()
    {
        lock (_lock)
        {
            if (_measuredAt is not { } measuredAt || time.GetElapsedTime(measuredAt) >= MaxAge)
            {
                _measuredAt = time.GetTimestamp();
                try
                {
                    _bytes = new FileSystemEnumerable<long>(path, GetLength, Options).Sum();
                }
                catch (IOException)
                {
                    // The last known size stands.
                }
            }

            return _bytes;
        }
    }

    // A file that a compaction deletes meanwhile has the length 0.
    private static long GetLength(ref FileSystemEntry entry) => entry.IsDirectory ? 0 : entry.Length;
}
