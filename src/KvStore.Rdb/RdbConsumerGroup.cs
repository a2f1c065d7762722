using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A consumer group of an <see cref="RdbStream"/>, with its pending entries list and its consumers.</summary>
public sealed record RdbConsumerGroup(
    ReadOnlyMemory<byte> Name,
    ConsumerGroupState State,
    Dictionary<StreamId, PendingEntry> PendingEntries,
    List<(ReadOnlyMemory<byte> Name, ConsumerState State)> Consumers);
