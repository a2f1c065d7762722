using System.Numerics;

namespace KvStore.Node.Execution;

/// <summary>
/// Counts, by first key, the writes that have been submitted but not sequenced. Executing another command on such a key
/// right away would be wasted work, because the earlier write is about to invalidate what it reads. Thread-safe.
/// </summary>
/// <remarks>
/// The counts are only a hint. Keys share a fixed number of stripes, and a command's other keys are not counted, so a
/// conflict can be predicted wrongly or missed. Validation guarantees isolation either way.
/// </remarks>
/// <param name="maxWrites">The number of writes that can be queued.</param>
internal sealed class ContendedKeys(int maxWrites)
{
    private const long StripesPerWrite = 16;
    private const int MaxStripes = 1 << 14;

    private readonly int[] _writeCounts = new int[Math.Min(StripesPerWrite * maxWrites, MaxStripes)];

    /// <summary>Counts a submitted command, unless it is read-only or has no key.</summary>
    /// <returns>Whether an earlier write to the command's first key is probably still waiting.</returns>
    public bool Add(PendingCommand command)
    {
        if (command.Key.Length == 0)
        {
            return false;
        }

        var stripe = GetStripe(command.Key);
        if (command.IsReadOnly)
        {
            return Volatile.Read(ref _writeCounts[stripe]) > 0;
        }

        command.Stripe = stripe;
        return Interlocked.Increment(ref _writeCounts[stripe]) > 1;
    }

    /// <summary>Stops counting a command. Does nothing if the command is not counted.</summary>
    public void Remove(PendingCommand command)
    {
        if (command.Stripe is { } stripe)
        {
            command.Stripe = null;
            Interlocked.Decrement(ref _writeCounts[stripe]);
        }
    }

    // Unlike HashCode, a CRC is the same in every process, so a simulation can be replayed.
    private int GetStripe(ReadOnlySpan<byte> key)
    {
        var crc = uint.MaxValue;
        foreach (var value in key)
        {
            crc = BitOperations.Crc32C(crc, value);
        }

        return (int)(crc % (uint)_writeCounts.Length);
    }
}
