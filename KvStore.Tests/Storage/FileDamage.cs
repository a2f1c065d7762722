using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Damages the files of a store.</summary>
internal static class FileDamage
{
    /// <summary>Flips one bit of a file in place, also while a node has it open. A second call undoes it.</summary>
    public static void FlipBit(string path, long offset)
    {
        using var file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        Span<byte> content = stackalloc byte[1];
        RandomAccess.Read(file, content, offset);
        content[0] ^= 0x10;
        RandomAccess.Write(file, content, offset);
    }

    /// <summary>Changes the value of a key in a stopped node's state machine, and leaves all checksums valid.</summary>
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
}
