using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What is wrong with a <see cref="MemoryDisk"/>, and the errors that RocksDB would report for it.</summary>
internal sealed class DiskDefects
{
    /// <summary>Whether every write fails for lack of space.</summary>
    public bool IsFull { get; set; }

    /// <summary>Whether a write that fails for lack of space has reached the disk, though without an fsync.</summary>
    public bool KeepsFailedWrites { get; set; }

    /// <summary>The row with a flipped bit, which fails its checksum whenever it is read; null for none.</summary>
    public (ColumnFamily Family, byte[] Key)? CorruptRow { get; set; }

    /// <summary>Whether a compaction has met <see cref="CorruptRow"/>, after which RocksDB refuses writes.</summary>
    public bool FailsCompaction { get; set; }

    /// <summary>Whether a bit has flipped in a file that is read only when the database is opened.</summary>
    public bool IsUnopenable { get; set; }

    /// <summary>Called at each read to decide whether the disk reports an I/O error; null if it never does.</summary>
    public Func<bool>? FailsRead { get; set; }

    /// <summary>Whether any data cannot be read, at least at times.</summary>
    public bool HasDamage => CorruptRow is not null || IsUnopenable || FailsRead is not null;

    /// <summary>Removes all damage, as an operator does who replaces a cable or repairs the files.</summary>
    public void RepairDamage()
    {
        CorruptRow = null;
        FailsCompaction = false;
        IsUnopenable = false;
        FailsRead = null;
    }

    /// <summary>Returns the error of reading a row; null if the read succeeds.</summary>
    public CorruptionException? GetReadError(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        if (CorruptRow is { } corrupt && corrupt.Family == family && key.SequenceEqual(corrupt.Key))
        {
            return new CorruptionException("A simulated checksum mismatch.");
        }

        return FailsRead?.Invoke() == true ? new CorruptionException("A simulated read error.") : null;
    }

    /// <exception cref="DiskFullException">The disk is full.</exception>
    public void ThrowIfFull()
    {
        if (IsFull)
        {
            throw new DiskFullException("A simulated lack of space.");
        }
    }
}
