using System.Buffers.Binary;
using System.IO.Hashing;
using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>Presents a snapshot file of the previous release as the objects of a <see cref="BackupFile"/>.</summary>
/// <remarks>
/// Such a file is a sequence of encoded <see cref="SnapshotChunk"/> messages, each preceded by its length (32 bits) and
/// its XxHash3 checksum (64 bits), both little-endian.
/// </remarks>
internal static class LegacySnapshotFile
{
    private const int HeaderBytes = sizeof(int) + sizeof(ulong);

    /// <summary>Reads the whole file, because the name of an object depends on its content.</summary>
    /// <exception cref="InvalidDataException">A checksum is wrong.</exception>
    /// <exception cref="EndOfStreamException">The file is truncated.</exception>
    public static List<FileObject> ListObjects(FileStream file, CancellationToken cancellationToken)
    {
        var objects = new List<FileObject>();
        BackupSnapshot? snapshot = null;
        SnapshotChunk chunk;
        var nextOffset = 0L;
        do
        {
            cancellationToken.ThrowIfCancellationRequested();
            var offset = nextOffset;
            var content = ReadChunk(file, offset);
            nextOffset += HeaderBytes + content.Length;
            chunk = SnapshotChunk.Parser.ParseFrom(content);
            snapshot ??= BackupSnapshot.Create(BackupFile.ClusterId, Random.Shared, chunk.Index, chunk.TimeMs);
            objects.Add(CreateObject(snapshot.GetPartStem(chunk.Number), () => ReadChunk(file, offset)));
        }
        while (!chunk.IsLast);

        var manifest = snapshot.EncodeManifest(objects.Select(part => part.Source));
        return [.. objects, CreateObject(snapshot.GetManifestStem(objects.Count), () => manifest)];
    }

    // The object is packed again when it is read, so that the file need not fit into memory.
    private static FileObject CreateObject(string stem, Func<byte[]> readContent)
    {
        return new FileObject(Pack().Source, () => Pack().Stored.ToArray());

        (BackupObject Source, ReadOnlyMemory<byte> Stored) Pack() =>
            VerifiedObjects.Pack(stem, readContent(), Random.Shared);
    }

    private static byte[] ReadChunk(FileStream file, long offset)
    {
        var header = BackupFile.Read(file, offset, HeaderBytes);
        var content = BackupFile.Read(file, offset + HeaderBytes, BinaryPrimitives.ReadInt32LittleEndian(header));
        var checksum = BinaryPrimitives.ReadUInt64LittleEndian(header.AsSpan(sizeof(int)));
        return XxHash3.HashToUInt64(content) == checksum ? content : throw new InvalidDataException();
    }
}
