using System.Numerics;

namespace KvStore.Transport;

/// <summary>
/// Lends the buffers of connections, and keeps at most 32 MiB of large ones that are not in use. Thread-safe.
/// </summary>
/// <remarks>
/// No <see cref="MemoryBudget"/> sees an idle buffer. <see cref="ArrayPool{T}.Shared"/> keeps 32 of each size for each
/// processor, which after a burst of large requests can be more than the whole budget, so it gets only small ones.
/// </remarks>
public static class BufferPool
{
    private const int MaxSmallBytes = 16 << 10;
    private const int MaxIdleBytesPerSize = 4 << 20;

    // Indexed by the binary logarithm of the size.
    private static readonly Stack<byte[]>[] Idle =
        [.. Enumerable.Range(0, int.Log2(MaxIdleBytesPerSize) + 1).Select(_ => new Stack<byte[]>())];

    /// <summary>Returns a buffer of at least this size, with arbitrary contents.</summary>
    public static byte[] Rent(int bytes)
    {
        if (bytes <= MaxSmallBytes)
        {
            return ArrayPool<byte>.Shared.Rent(bytes);
        }

        if (bytes <= MaxIdleBytesPerSize)
        {
            bytes = (int)BitOperations.RoundUpToPowerOf2((uint)bytes);
            var idle = Idle[int.Log2(bytes)];
            lock (idle)
            {
                if (idle.TryPop(out var buffer))
                {
                    return buffer;
                }
            }
        }

        return GC.AllocateUninitializedArray<byte>(bytes);
    }

    /// <summary>Takes back an empty array, or a buffer from <see cref="Rent"/> that is no longer used.</summary>
    public static void Return(byte[] buffer)
    {
        if (buffer.Length <= MaxSmallBytes)
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
        else if (buffer.Length <= MaxIdleBytesPerSize)
        {
            var idle = Idle[int.Log2(buffer.Length)];
            lock (idle)
            {
                if (idle.Count < MaxIdleBytesPerSize / buffer.Length)
                {
                    idle.Push(buffer);
                }
            }
        }
    }
}
