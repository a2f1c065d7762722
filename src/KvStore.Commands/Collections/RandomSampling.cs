using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Uniform sampling for <c>HRANDFIELD</c>, <c>SRANDMEMBER</c>, <c>ZRANDMEMBER</c> and <c>SPOP</c>.</summary>
internal static class RandomSampling
{
    // A sample is drawn into a list, and then becomes up to two items of a growing reply.
    private const long SampleBytes = 8 * ExecutionBudget.ElementOverheadBytes;

    // A sample of more than one element in this many is cheaper to take from a full scan.
    private const int MinElementsPerLookup = 4;

    // After this many lookups that add nothing to a sample, a scan takes over. It ends whatever the counts claim.
    private const int MaxMisses = 1_000_000;

    /// <summary>Parses the arguments <c>key [count [WITHVALUES | WITHSCORES]]</c>.</summary>
    /// <param name="withValuesKeyword">The option that adds each element's value to the reply.</param>
    /// <returns>The count, or null if there is none.</returns>
    /// <exception cref="CommandException">The count or the option is invalid.</exception>
    public static long? ParseCount(Arguments request, ReadOnlySpan<byte> withValuesKeyword, out bool withValues)
    {
        withValues = request.Count == 4 && request.Is(3, withValuesKeyword);
        CommandException.ThrowIf(request.Count > (withValues ? 4 : 3));
        var count = request.GetOptionalInteger(2);
        CommandException.ThrowIf(
            count is < -long.MaxValue / 2 or > long.MaxValue / 2, "ERR value is out of range");
        return count;
    }

    /// <summary>
    /// Draws elements with O(1) lookups each, in expectation, unless most of the slots hold expired elements.
    /// </summary>
    /// <param name="count">The number of distinct elements or, if negative, of elements that may repeat.</param>
    public static List<T> Draw<T>(Transaction txn, Population<T> population, long count)
        where T : struct
    {
        var size = int.CreateSaturating(Math.Abs(count));

        // With repetitions, the size of the collection does not bound that of the sample.
        txn.Budget.RemainingReadBytes -= count < 0 ? size * SampleBytes : 0;
        if (txn.Budget.IsTooLarge)
        {
            return [];
        }

        txn.Budget.Steps += count < 0 ? size : Math.Min(size, population.Count);
        if (size > population.Count / MinElementsPerLookup)
        {
            return DrawFromAll([.. population.GetAll()], size, allowsRepetition: count < 0);
        }

        var samples = new List<T>(size);
        var drawnSlots = count > 1 ? new HashSet<long>() : null;
        for (var lookups = 0L; samples.Count < size && !txn.Budget.IsTooLarge; lookups++)
        {
            if (lookups - samples.Count > MaxMisses)
            {
                return DrawFromAll([.. population.GetAll()], size, allowsRepetition: count < 0);
            }

            var slot = Random.Shared.NextInt64(population.SlotCount);
            if (drawnSlots?.Add(slot) != false && population.GetAt(slot) is { } element)
            {
                samples.Add(element);
            }
        }

        return samples;
    }

    private static List<T> DrawFromAll<T>(T[] elements, int size, bool allowsRepetition)
    {
        if (allowsRepetition && elements.Length > 0)
        {
            return [.. Random.Shared.GetItems(elements, size)];
        }

        if (size < elements.Length)
        {
            Random.Shared.Shuffle(elements);
        }

        return [.. elements.Take(size)];
    }
}

/// <summary>The elements that <see cref="RandomSampling"/> draws from. Each one occupies one numbered slot.</summary>
/// <param name="GetAll">Returns all elements, in the order of a sample that includes them all.</param>
/// <param name="Count">The number of elements.</param>
/// <param name="SlotCount">The number of slots, which includes those of expired elements.</param>
/// <param name="GetAt">Returns the element in a slot, or null if it has expired.</param>
internal readonly record struct Population<T>(
    Func<IEnumerable<T>> GetAll, long Count, long SlotCount, Func<long, T?> GetAt)
    where T : struct;
