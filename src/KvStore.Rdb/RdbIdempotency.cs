using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>The state of <c>XADD IDMP</c> in an <see cref="RdbStream"/>.</summary>
/// <param name="DurationSeconds">The setting <c>IDMP-DURATION</c>.</param>
/// <param name="MaxSize">The setting <c>IDMP-MAXSIZE</c>.</param>
/// <param name="Ids">The idempotent IDs. Those of each producer are listed oldest first.</param>
/// <param name="AddedCount">The number of idempotent IDs ever added.</param>
/// <param name="DuplicateCount">The number of duplicates ever detected.</param>
public sealed record RdbIdempotency(
    long DurationSeconds, long MaxSize, List<IdempotentId> Ids, long AddedCount, long DuplicateCount)
{
    /// <summary>The state of a stream that has never used the feature.</summary>
    internal static RdbIdempotency Default { get; } =
        new(IdempotentProducers.DefaultDurationSeconds, IdempotentProducers.DefaultMaxSize, [], 0, 0);

    /// <summary>Whether the numbers are in range, and no producer has an idempotent ID twice.</summary>
    internal bool IsValid =>
        DurationSeconds is >= 1 and <= IdempotentProducers.DurationLimitSeconds
        && MaxSize is >= 1 and <= IdempotentProducers.MaxSizeLimit
        && AddedCount >= 0
        && DuplicateCount >= 0
        && !GroupByProducer().Any(producer => RdbValue.HasDuplicates(producer.Select(id => id.Id)));

    /// <summary>Returns the state of a stored stream, or null if servers that lack the feature lose nothing.</summary>
    internal static RdbIdempotency? Create(CollectionMetadata metadata, List<IdempotentId> ids)
    {
        var durationSeconds = IdempotentProducers.GetDurationSeconds(metadata);
        var maxSize = IdempotentProducers.GetMaxSize(metadata);
        return ids.Count == 0 && durationSeconds == Default.DurationSeconds && maxSize == Default.MaxSize
            ? null
            : new(durationSeconds, maxSize, ids, metadata.IdmpAdded, metadata.IdmpDuplicates);
    }

    internal ILookup<ReadOnlyMemory<byte>, IdempotentId> GroupByProducer() =>
        Ids.ToLookup(id => id.Producer, KeyComparer.Instance);
}
