using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace KvStore.Storage;

/// <summary>
/// Checks every byte of one <see cref="LiveFile"/> against its checksums, a chunk at a time. It reads past RocksDB's
/// caches and, on Linux, past the page cache. The file is open only during a call, so RocksDB can free its space.
/// </summary>
public sealed partial class FileVerifier(LiveFile file)
{
    private const int ChunkBytes = 32 * RocksDbManifest.BlockBytes;
    private const int DirectIoAlignment = 4 << 10;

    private long _offset;
    private uint _checksum;

    /// <summary>Whether the whole file has been found intact.</summary>
    public bool IsComplete => _offset == file.Bytes;

    /// <summary>Allocates a buffer for <see cref="VerifyChunk"/>, aligned as direct I/O requires.</summary>
    public static Memory<byte> CreateBuffer()
    {
        var buffer = GC.AllocateUninitializedArray<byte>(ChunkBytes + DirectIoAlignment, pinned: true);
        var address = Marshal.UnsafeAddrOfPinnedArrayElement(buffer, 0);
        return buffer.AsMemory((int)(-address & (DirectIoAlignment - 1)), ChunkBytes);
    }

    /// <summary>Reads and checks the next chunk.</summary>
    /// <returns>The number of bytes checked.</returns>
    /// <exception cref="CorruptionException">
    /// The file is missing, too short or unreadable, or fails its checksum. That is damage only if it is still live.
    /// </exception>
    /// <exception cref="IOException">The file cannot be opened, for example for lack of file descriptors.</exception>
    public int VerifyChunk(Span<byte> buffer)
    {
        var length = (int)Math.Min(buffer.Length, file.Bytes - _offset);
        Read(buffer, length);
        if (file.Checksum is null)
        {
            VerifyRecords(buffer[..length]);
        }
        else
        {
            _checksum = Crc32C.Append(_checksum, buffer[..length]);
        }

        _offset += length;
        if (IsComplete && file.Checksum is { } expected && _checksum != expected)
        {
            throw new CorruptionException($"'{file.Path}' has the checksum {_checksum:x8} instead of {expected:x8}.");
        }

        return length;
    }

    // The page cache can hold an intact copy of what has decayed on the disk, and a scrub should not displace what
    // clients read. .NET has no option for O_DIRECT. A file system that does not support it refuses the call.
    private static bool TryBypassPageCache(SafeFileHandle handle)
    {
        const int SetFlags = 4; // F_SETFL
        var direct = RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x10000 : 0x4000;
        return OperatingSystem.IsLinux() && Fcntl((int)handle.DangerousGetHandle(), SetFlags, direct) == 0;
    }

    [LibraryImport("libc", EntryPoint = "fcntl")]
    private static partial int Fcntl(int descriptor, int command, int argument);

    private void Read(Span<byte> buffer, int length)
    {
        try
        {
            using var direct = Open();
            if (TryBypassPageCache(direct) && RandomAccess.Read(direct, buffer, _offset) >= length)
            {
                return;
            }
        }
        catch (IOException e) when (!CorruptionException.IsCauseOf(e))
        {
            // Some file systems accept O_DIRECT and then refuse the read. An ordinary read decides.
        }
        catch (IOException e)
        {
            throw new CorruptionException($"'{file.Path}' cannot be read near byte {_offset}: {e.Message}", e);
        }

        ReadBuffered(buffer[..length]);
    }

    private void ReadBuffered(Span<byte> chunk)
    {
        using var stream = new FileStream(Open(), FileAccess.Read, bufferSize: 0) { Position = _offset };
        try
        {
            stream.ReadExactly(chunk);
        }
        catch (IOException e)
        {
            throw new CorruptionException($"'{file.Path}' cannot be read near byte {_offset}: {e.Message}", e);
        }
    }

    private SafeFileHandle Open()
    {
        try
        {
            return File.OpenHandle(file.Path, share: FileShare.ReadWrite | FileShare.Delete);
        }
        catch (FileNotFoundException e)
        {
            throw new CorruptionException($"'{file.Path}' is missing.", e);
        }
    }

    private void VerifyRecords(ReadOnlySpan<byte> chunk)
    {
        for (var start = 0; start < chunk.Length; start += RocksDbManifest.BlockBytes)
        {
            var block = chunk.Slice(start, Math.Min(RocksDbManifest.BlockBytes, chunk.Length - start));
            if (RocksDbManifest.SkipValidRecords(block) is { IsEmpty: false } rest)
            {
                var position = _offset + start + block.Length - rest.Length;
                throw new CorruptionException($"'{file.Path}' has a corrupt record at byte {position}.");
            }
        }
    }
}
