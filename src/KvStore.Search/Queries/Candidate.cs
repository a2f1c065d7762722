namespace KvStore.Search;

/// <summary>An indexed document that a query is looking at.</summary>
/// <param name="Summary">Its <see cref="Search.Summary"/>; empty unless the posting that led to it has it.</param>
internal readonly record struct Candidate(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Summary = default);
