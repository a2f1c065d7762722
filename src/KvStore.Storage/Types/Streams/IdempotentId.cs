namespace KvStore.Storage;

/// <summary>An ID that a producer gave to <c>XADD IDMP</c>, with the entry that it created.</summary>
public readonly record struct IdempotentId(ReadOnlyMemory<byte> Producer, ReadOnlyMemory<byte> Id, StreamId EntryId);
