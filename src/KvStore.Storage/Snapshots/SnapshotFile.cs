using System.IO.Hashing;

namespace KvStore.Storage;

/// <summary>
/// The backup file format: a sequence of encoded <see cref="SnapshotChunk"/> messages, each preceded by its length
/// (32 bits) and its XxHash3 checksum (64 bits), both little-endian.
/// </summary>
internal static class SnapshotFile
{
    private const int HeaderBytes = sizeof(int) + sizeof(ulong);

    /// <summary>Writes a backup to a stream.</summary>
    /// <param name="dutyCycle">
    /// The fraction of time, in (0, 1], spent working. Pausing between chunks keeps the backup from slowing clients.
    /// </param>
    public static async Task WriteAsync(
        SnapshotReader backup, Stream file, double dutyCycle, CancellationToken cancellationToken)
    {
        SnapshotChunk chunk;
        do
        {
            var startedAt = Stopwatch.GetTimestamp();
            chunk = backup.ReadChunk();
            await file.WriteAsync(Encode(chunk), cancellationToken);
            await Task.Delay(Stopwatch.GetElapsedTime(startedAt) * ((1 / dutyCycle) - 1), cancellationToken);
        }
        while (!chunk.IsLast);
    }

    /// <summary>Lazily reads the chunks of a backup from a seekable stream.</summary>
    /// <exception cref="StorageException">The file is not a backup, or is truncated or corrupt.</exception>
    public static IEnumerable<SnapshotChunk> Read(Stream file)
    {
        var header = new byte[HeaderBytes];
        SnapshotChunk chunk;
        do
        {
            var hasHeader = file.ReadAtLeast(header, HeaderBytes, throwOnEndOfStream: false) == HeaderBytes;
            var length = BinaryPrimitives.ReadInt32LittleEndian(header);
            if (!hasHeader || length <= 0 || length > file.Length - file.Position)
            {
                throw CreateCorruptionException(file);
            }

            var body = new byte[length];
            file.ReadExactly(body);
            if (XxHash3.HashToUInt64(body) != BinaryPrimitives.ReadUInt64LittleEndian(header.AsSpan(sizeof(int))))
            {
                throw CreateCorruptionException(file);
            }

            chunk = SnapshotChunk.Parser.ParseFrom(body);
            yield return chunk;
        }
        while (!chunk.IsLast);
    }

    private static byte[] Encode(SnapshotChunk chunk)
    {
        var bytes = new byte[HeaderBytes + chunk.CalculateSize()];
        var body = bytes.AsSpan(HeaderBytes);
        chunk.WriteTo(body);
        BinaryPrimitives.WriteInt32LittleEndian(bytes, body.Length);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes.AsSpan(sizeof(int)), XxHash3.HashToUInt64(body));
        return bytes;
    }

    private static StorageException CreateCorruptionException(Stream file) =>
        new($"The file is not a snapshot, or is corrupt near byte {file.Position}. Use a different snapshot.");
}
