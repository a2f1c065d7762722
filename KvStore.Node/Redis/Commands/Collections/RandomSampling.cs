using KvStore.Resp;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>The sampling that <c>HRANDFIELD</c> and <c>ZRANDMEMBER</c> share. It reads the whole collection.</summary>
internal static class RandomSampling
{
    /// <summary>The limit on a negative count, whose reply is not bounded by the size of the collection.</summary>
    public const int MaxSamplesWithRepetition = 100_000;

    /// <summary>
    /// Executes a request with the arguments <c>key [count [WITHVALUES | WITHSCORES]]</c>. A positive count returns
    /// distinct elements, and a negative count allows repetitions.
    /// </summary>
    /// <param name="withValuesKeyword">The option that adds each element's value to the reply.</param>
    public static Reply Sample(
        Arguments request,
        IEnumerable<(ReadOnlyMemory<byte> Name, Reply Value)> elements,
        ReadOnlySpan<byte> withValuesKeyword)
    {
        var withValues = request.Count == 4 && request.Is(3, withValuesKeyword);
        CommandException.ThrowIf(request.Count > (withValues ? 4 : 3));
        var population = elements.ToArray();
        if (request.Count == 2)
        {
            return population.Length > 0 ? population[Random.Shared.Next(population.Length)].Name : Reply.Null;
        }

        var count = request.GetInteger(2);
        CommandException.ThrowIf(
            count is < -MaxSamplesWithRepetition or > long.MaxValue / 2, "ERR value is out of range");
        var samples = Draw(population, count);
        return withValues
            ? Reply.Array(samples.SelectMany(sample => new[] { sample.Name, sample.Value })).As(ReplyKind.Pairs)
            : Reply.Array(samples.Select(sample => (Reply)sample.Name));
    }

    private static IEnumerable<T> Draw<T>(T[] population, long count)
    {
        if (count == 0 || population.Length == 0)
        {
            return [];
        }

        if (count < 0)
        {
            return Random.Shared.GetItems(population, (int)-count);
        }

        Random.Shared.Shuffle(population);
        return population.Take(int.CreateSaturating(count));
    }
}
