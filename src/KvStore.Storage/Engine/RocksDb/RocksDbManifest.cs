namespace KvStore.Storage;

/// <summary>
/// Checks RocksDB's manifest, the list of a database's files. It consists of blocks of records. A record has a
/// checksum, a length, a type and a payload, and never crosses the end of a block. The checksum omits the length.
/// </summary>
internal static class RocksDbManifest
{
    /// <summary>The size of a block. Its last bytes are padding if no header fits into them.</summary>
    public const int BlockBytes = 32 << 10;

    private const int TypeOffset = sizeof(uint) + sizeof(ushort);
    private const int HeaderBytes = TypeOffset + 1;
    private const uint ChecksumDelta = 0xA282EAD8;

    /// <summary>Returns the rest of a block from its first invalid record on; empty if all are valid.</summary>
    public static ReadOnlySpan<byte> SkipValidRecords(ReadOnlySpan<byte> block)
    {
        while (block.Length >= HeaderBytes)
        {
            var end = HeaderBytes + BinaryPrimitives.ReadUInt16LittleEndian(block[sizeof(uint)..]);
            if (end > block.Length || !HasChecksum(block, Crc32C.Append(0, block[TypeOffset..end])))
            {
                return block;
            }

            block = block[end..];
        }

        return [];
    }

    /// <summary>
    /// Checks for the damage that RocksDB overlooks when it opens a database. It takes a record whose length reaches
    /// past the end of the manifest for a write that a crash has interrupted. It then ignores all later records, and
    /// deletes the SST files that they list. But a record that matches its checksum at another length is complete.
    /// </summary>
    /// <exception cref="CorruptionException">The length of a record is wrong.</exception>
    public static void ThrowIfLengthIsCorrupt(string directory)
    {
        var currentPath = Path.Combine(directory, "CURRENT");
        var path = File.Exists(currentPath) ? Path.Combine(directory, File.ReadAllText(currentPath).Trim()) : null;
        if (!File.Exists(path))
        {
            return; // RocksDB creates the database, or reports the error.
        }

        using var file = File.OpenHandle(path, share: FileShare.ReadWrite | FileShare.Delete);
        var lastBlock = new byte[BlockBytes];
        var length = RandomAccess.Read(file, lastBlock, RandomAccess.GetLength(file) / BlockBytes * BlockBytes);
        var rest = SkipValidRecords(lastBlock.AsSpan(0, length));
        var checksum = 0u;
        for (var i = TypeOffset; i < rest.Length; i++)
        {
            checksum = Crc32C.Append(checksum, rest.Slice(i, 1));
            if (HasChecksum(rest, checksum))
            {
                throw new CorruptionException($"'{path}' has a record with a corrupt length.");
            }
        }
    }

    // The checksum is stored rotated and offset.
    private static bool HasChecksum(ReadOnlySpan<byte> record, uint checksum) =>
        uint.RotateRight(checksum, 15) + ChecksumDelta == BinaryPrimitives.ReadUInt32LittleEndian(record);
}
