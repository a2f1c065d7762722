using System.IO.Hashing;

namespace KvStore.Storage;

/// <summary>
/// The hash of a range of the state machine: keys, elements, TTLs, versions, users, scripts, functions and the database
/// catalog. Nodes that have applied the same index compute the same hash, so the algorithm is part of the format.
/// </summary>
/// <remarks>
/// The expiry index and the key counts are left out, because each node derives them.
/// </remarks>
/// <param name="Index">The applied index at which the range was read.</param>
/// <param name="Hash">The XxHash128 of the rows and of <paramref name="NextKey"/>, in hexadecimal.</param>
/// <param name="NextKey">Where the next range starts; null if this one reaches the end of the state machine.</param>
public sealed record StateHash(long Index, string Hash, byte[]? NextKey)
{
    /// <summary>The least that a row counts towards the size of a range. Small rows cost more per byte.</summary>
    internal const int MinRowBytes = 256;

    // An element's key can have megabytes, and NextKey is sent to peers. A range therefore ends only between two rows
    // whose keys differ within this many bytes.
    private const int MaxNextKeyBytes = 4 << 10;

    /// <summary>Hashes the rows from a key on. It reads the disk, and can run on any thread.</summary>
    /// <param name="state">A view of the state machine at <paramref name="index"/>.</param>
    /// <param name="rangeBytes">The size after which the range ends. Equal rows give equal ranges.</param>
    /// <exception cref="StorageException">The engine failed to read.</exception>
    internal static StateHash Compute(IStorageView state, long index, ReadOnlyMemory<byte> startKey, long rangeBytes)
    {
        var hash = new XxHash128();
        var bytes = 0L;
        byte[]? lastKey = null; // Set once the range is large enough.
        byte[]? nextKey = null;
        state.Visit(StateRow.GetSeekKey(startKey).Span, AddRow);
        hash.Append(nextKey.AsSpan());
        return new StateHash(index, Convert.ToHexStringLower(hash.GetCurrentHash()), nextKey);

        bool AddRow(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
        {
            // A row with a negative expiry does not exist for readers, and a node may have got a snapshot without it.
            if (row.Length >= StateRow.HeaderBytes && StateRow.DecodeExpiry(row) < 0)
            {
                return true;
            }

            var shortKey = key[..Math.Min(key.Length, MaxNextKeyBytes)];
            if (lastKey is not null && !shortKey.SequenceEqual(lastKey))
            {
                nextKey = shortKey.ToArray();
                return false;
            }

            Span<byte> lengths = stackalloc byte[2 * sizeof(int)];
            BinaryPrimitives.WriteInt32LittleEndian(lengths, key.Length);
            BinaryPrimitives.WriteInt32LittleEndian(lengths[sizeof(int)..], row.Length);
            hash.Append(lengths);
            hash.Append(key);
            hash.Append(row);
            bytes += Math.Max(key.Length + row.Length, MinRowBytes);
            lastKey ??= bytes >= rangeBytes ? shortKey.ToArray() : null;
            return true;
        }
    }
}
