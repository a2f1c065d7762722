using System.Buffers;
using System.Buffers.Binary;
using System.IO.Compression;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>Writes and reads objects without trusting the target to keep them intact.</summary>
/// <remarks>
/// An object consists of a version byte, the length of its content (32 bits, little-endian), and the content compressed
/// with Brotli. Its name ends with a random number, so that no two uploads share a name, and with the object's SHA-256.
/// </remarks>
public static class VerifiedObjects
{
    private const byte Version = 1;
    private const int HeaderBytes = 1 + sizeof(int);
    private const int HashDigits = 2 * SHA256.HashSizeInBytes;
    private const int NonceDigits = 8;
    private const int BrotliQuality = 0;
    private const int BrotliWindowBits = 18;
    private const int ReadAheadCount = 4;

    /// <summary>Uploads an object and reads it back.</summary>
    /// <param name="stem">The beginning of the object's name.</param>
    /// <exception cref="DamagedObjectException">The target did not return what was written.</exception>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    internal static async Task<BackupObject> WriteVerifiedAsync(
        this BackupLocation location, string stem, ReadOnlyMemory<byte> content, CancellationToken cancellationToken)
    {
        var target = location.Target;
        var buffer = ArrayPool<byte>.Shared.Rent(GetMaxStoredBytes(content.Length));
        var (item, stored) = Pack(stem, content.Span, location.Random, buffer);
        await target.PutAsync(item.Name, stored, cancellationToken);
        var copy = await target.GetAsync(item.Name, cancellationToken);
        if (copy is null || !stored.Span.SequenceEqual(copy))
        {
            await target.DeleteIfDamagedAsync(item.Name, cancellationToken);
            throw new DamagedObjectException(item.Name, $"was not stored correctly by {target.Location}");
        }

        ArrayPool<byte>.Shared.Return(buffer); // After a failure, the target might still be reading it.
        return item;
    }

    /// <summary>Downloads an object, checks its hash, and returns its content.</summary>
    /// <exception cref="DamagedObjectException">The object is missing or damaged.</exception>
    /// <exception cref="BackupException">A newer release wrote the object.</exception>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    public static async Task<byte[]> ReadVerifiedAsync(
        this IBackupTarget target, string name, CancellationToken cancellationToken)
    {
        var stored = await target.GetIntactAsync(name, cancellationToken);
        if (stored is not [Version, _, _, _, _, ..])
        {
            throw new BackupException($"The backup object {name} was written by a newer release. Use that release.");
        }

        var length = BinaryPrimitives.ReadInt32LittleEndian(stored.AsSpan(1));
        if (length is < 0 or > BackupValidator.MaxBufferBytes)
        {
            throw new DamagedObjectException(name, $"claims a length of {length} bytes");
        }

        var content = GC.AllocateUninitializedArray<byte>(length);
        var isDecoded = BrotliDecoder.TryDecompress(stored.AsSpan(HeaderBytes), content, out var bytes);
        return isDecoded && bytes == content.Length
            ? content
            : throw new DamagedObjectException(name, "cannot be decompressed");
    }

    /// <summary>Returns the contents of several objects in order, and downloads a few ahead.</summary>
    /// <inheritdoc cref="ReadVerifiedAsync" path="/exception"/>
    internal static async IAsyncEnumerable<byte[]> ReadAllVerifiedAsync(
        this IBackupTarget target,
        IReadOnlyList<string> names,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using var abandoned = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var downloads = new Queue<Task<byte[]>>();
        try
        {
            for (var next = 0; next < names.Count || downloads.Count > 0;)
            {
                cancellationToken.ThrowIfCancellationRequested();
                while (next < names.Count && downloads.Count < ReadAheadCount)
                {
                    downloads.Enqueue(target.ReadVerifiedAsync(names[next++], abandoned.Token));
                }

                yield return await downloads.Dequeue();
            }
        }
        finally
        {
            abandoned.Cancel();
            foreach (Task download in downloads)
            {
                await download.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    /// <summary>Downloads an object and checks its hash, but does not decompress it.</summary>
    /// <exception cref="DamagedObjectException">The object is missing or damaged.</exception>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    public static async Task<byte[]> GetIntactAsync(
        this IBackupTarget target, string name, CancellationToken cancellationToken)
    {
        var stored = await target.GetAsync(name, cancellationToken);
        if (stored is not null && !MatchesName(stored, name))
        {
            stored = await target.GetAsync(name, cancellationToken); // The download may have been at fault.
        }

        if (stored is null || !MatchesName(stored, name))
        {
            throw new DamagedObjectException(name, stored is null ? "is missing" : "does not match its SHA-256");
        }

        return stored;
    }

    /// <summary>Tries to delete an object if two downloads return the same wrong bytes.</summary>
    /// <remarks>
    /// One bad download proves nothing, and another node may have read the object and rely on it. A failure is ignored,
    /// so that backups go on in a target that refuses deletions.
    /// </remarks>
    public static async Task DeleteIfDamagedAsync(
        this IBackupTarget target, string name, CancellationToken cancellationToken)
    {
        try
        {
            if (await target.GetAsync(name, cancellationToken) is { } first
                && !MatchesName(first, name)
                && await target.GetAsync(name, cancellationToken) is { } second
                && first.AsSpan().SequenceEqual(second))
            {
                await target.DeleteAsync(name, cancellationToken);
            }
        }
        catch (BackupTargetException)
        {
            // The caller reports the damage, a restore passes over the object, and retention deletes it later.
        }
    }

    /// <summary>Decodes an object's content with a method of <see cref="BackupValidator"/>.</summary>
    /// <exception cref="DamagedObjectException">The content is malformed.</exception>
    internal static T Decode<T>(string name, Func<T> read)
    {
        try
        {
            return read();
        }
        catch (InvalidDataException e)
        {
            throw new DamagedObjectException(name, $"is malformed: {e.Message}");
        }
    }

    /// <summary>Returns the stem with which an object was written; null if the name has another form.</summary>
    internal static string? GetStem(string name)
    {
        var length = name.Length - (NonceDigits + HashDigits + 2);
        return length > 0 && name[length] == '-' && name[^(HashDigits + 1)] == '-' ? name[..length] : null;
    }

    /// <summary>Compresses an object's content, and returns its new name and the bytes to store.</summary>
    /// <param name="buffer">Where to put those bytes; null for a new array.</param>
    internal static (BackupObject Source, ReadOnlyMemory<byte> Stored) Pack(
        string stem, ReadOnlySpan<byte> content, Random random, byte[]? buffer = null)
    {
        buffer ??= GC.AllocateUninitializedArray<byte>(GetMaxStoredBytes(content.Length));
        buffer[0] = Version;
        BinaryPrimitives.WriteInt32LittleEndian(buffer.AsSpan(1), content.Length);
        var body = buffer.AsSpan(HeaderBytes);
        var stored = BrotliEncoder.TryCompress(content, body, out var bodyBytes, BrotliQuality, BrotliWindowBits)
            ? buffer.AsMemory(0, HeaderBytes + bodyBytes)
            : throw new InvalidOperationException("The buffer for the compressed object is too small.");
        var name = $"{stem}-{random.GetHexString(NonceDigits, lowercase: true)}-{ComputeHash(stored.Span)}";
        return (new BackupObject(name, stored.Length), stored);
    }

    private static int GetMaxStoredBytes(int bytes) => HeaderBytes + BrotliEncoder.GetMaxCompressedLength(bytes);

    private static string ComputeHash(ReadOnlySpan<byte> stored) => Convert.ToHexStringLower(SHA256.HashData(stored));

    private static bool MatchesName(byte[] stored, string name) =>
        name.EndsWith(ComputeHash(stored), StringComparison.Ordinal);
}
