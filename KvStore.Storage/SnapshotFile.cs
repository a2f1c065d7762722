using System.IO.Hashing;

namespace KvStore.Storage;

/// <summary>
/// A backup as a file: each part after its length (32 bits) and its XxHash3 (64 bits), both little-endian.
/// </summary>
internal static class SnapshotFile
{
    private const int HeaderBytes = 12;

    /// <summary>Writes a backup.</summary>
    /// <param name="dutyCycle">
    /// Which share of the time it may work: writes go on meanwhile, and would wait for their turn.
    /// </param>
    public static async Task WriteAsync(
        SnapshotReader backup, Stream file, double dutyCycle, CancellationToken cancellationToken)
    {
        for (var isLast = false; !isLast;)
        {
            var startedAt = Stopwatch.GetTimestamp();
            var chunk = backup.ReadChunk();
            var bytes = new byte[HeaderBytes + chunk.CalculateSize()];
            chunk.WriteTo(bytes.AsSpan(HeaderBytes));
            BinaryPrimitives.WriteInt32LittleEndian(bytes, bytes.Length - HeaderBytes);
            BinaryPrimitives.WriteUInt64LittleEndian(bytes.AsSpan(4), XxHash3.HashToUInt64(bytes.AsSpan(HeaderBytes)));
            await file.WriteAsync(bytes, cancellationToken);
            isLast = chunk.IsLast;
            await Task.Delay(Stopwatch.GetElapsedTime(startedAt) * ((1 / dutyCycle) - 1), cancellationToken);
        }
    }

    /// <summary>Reads a backup.</summary>
    /// <exception cref="StorageException">It is no backup, or not whole.</exception>
    public static IEnumerable<SnapshotChunk> Read(Stream file)
    {
        var header = new byte[HeaderBytes];
        for (var isLast = false; !isLast;)
        {
            var isWhole = file.ReadAtLeast(header, HeaderBytes, throwOnEndOfStream: false) == HeaderBytes;
            var length = BinaryPrimitives.ReadInt32LittleEndian(header);
            var bytes = new byte[isWhole && length > 0 && length <= file.Length - file.Position ? length : 0];
            file.ReadExactly(bytes);
            if (bytes.Length == 0
                || XxHash3.HashToUInt64(bytes) != BinaryPrimitives.ReadUInt64LittleEndian(header.AsSpan(4)))
            {
                throw new StorageException(
                    $"This is no snapshot, or it is damaged near byte {file.Position}: take another one.");
            }

            var chunk = SnapshotChunk.Parser.ParseFrom(bytes);
            isLast = chunk.IsLast;
            yield return chunk;
        }
    }
}
