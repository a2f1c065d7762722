using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Flips bits in the files of a node's data directory.</summary>
internal static class BitRot
{
    /// <summary>Flips a bit among the rows of the largest SST file of the state machine.</summary>
    public static void FlipInState(string dataDirectory) => FlipMiddleBit(
        GetLargestFirst(dataDirectory, "*.sst").First(path => !HoldsColumnFamily(path, "log")));

    /// <summary>Flips a bit in the largest file of the database whose name matches a pattern.</summary>
    public static void FlipInFile(string dataDirectory, string pattern) =>
        FlipMiddleBit(GetLargestFirst(dataDirectory, pattern).First());

    /// <summary>Returns the paths of the database's files whose names match a pattern, by descending size.</summary>
    public static IEnumerable<string> GetLargestFirst(string dataDirectory, string pattern) => Directory
        .GetFiles(Path.Combine(dataDirectory, DataDirectory.DatabaseName), pattern)
        .OrderByDescending(path => new FileInfo(path).Length);

    // The file's properties name the column family. Their keys are prefix-compressed, so only the suffix is searched.
    private static bool HoldsColumnFamily(string path, string name) =>
        File.ReadAllBytes(path).AsSpan().IndexOf(Encoding.ASCII.GetBytes($"name{name}")) >= 0;

    private static void FlipMiddleBit(string path)
    {
        using var file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        var offset = RandomAccess.GetLength(file) / 2;
        Span<byte> value = stackalloc byte[1];
        RandomAccess.Read(file, value, offset);
        value[0] ^= 1;
        RandomAccess.Write(file, value, offset);
    }
}
