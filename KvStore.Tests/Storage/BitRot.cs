using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Damages the files of a node's data directory.</summary>
internal static class BitRot
{
    /// <summary>Flips a bit among the rows of the largest SST file of the state machine.</summary>
    public static void FlipInState(string dataDirectory) => FlipMiddleBit(
        GetLargestFirst(dataDirectory, "*.sst").First(path => !HoldsColumnFamily(path, "log")));

    /// <summary>Flips a bit among the rows of the largest SST file of the Raft log.</summary>
    public static void FlipInLog(string dataDirectory) => FlipMiddleBit(
        GetLargestFirst(dataDirectory, "*.sst").First(path => HoldsColumnFamily(path, "log")));

    /// <summary>Flips a bit in the largest file of the database whose name matches a pattern.</summary>
    public static void FlipInFile(string dataDirectory, string pattern) =>
        FlipMiddleBit(GetLargestFirst(dataDirectory, pattern).First());

    /// <summary>Returns the paths of the database's files whose names match a pattern, by descending size.</summary>
    public static IEnumerable<string> GetLargestFirst(string dataDirectory, string pattern) => Directory
        .GetFiles(Path.Combine(dataDirectory, DataDirectory.DatabaseName), pattern)
        .OrderByDescending(path => new FileInfo(path).Length);

    /// <summary>Flips one bit of a file in place, also while a node has it open. A second call undoes it.</summary>
    public static void Flip(string path, long offset, int bit = 0)
    {
        using var file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        Span<byte> value = stackalloc byte[1];
        RandomAccess.Read(file, value, offset);
        value[0] ^= (byte)(1 << bit);
        RandomAccess.Write(file, value, offset);
    }

    /// <summary>Changes a short string in a stopped node's state machine, and leaves all checksums valid.</summary>
    public static void AlterValue(string dataDirectory, string key, string value)
    {
        using var engine = new RocksDbEngine(Path.Combine(dataDirectory, DataDirectory.DatabaseName));
        var storedKey = Encoding.UTF8.GetBytes(key);
        var family = engine.Get(ColumnFamily.Meta, "active"u8) is [1] ? ColumnFamily.StateB : ColumnFamily.StateA;
        var header = engine.Get(family, storedKey)![..StateRow.HeaderBytes];
        using var batch = engine.CreateBatch();
        batch.Put(family, storedKey, [.. header, .. Encoding.UTF8.GetBytes(value)]);
        engine.Commit(batch, sync: true);
    }

    // The file's properties name the column family. Their keys are prefix-compressed, so only the suffix is searched.
    private static bool HoldsColumnFamily(string path, string name) =>
        File.ReadAllBytes(path).AsSpan().IndexOf(Encoding.ASCII.GetBytes($"name{name}")) >= 0;

    private static void FlipMiddleBit(string path) => Flip(path, new FileInfo(path).Length / 2);
}
