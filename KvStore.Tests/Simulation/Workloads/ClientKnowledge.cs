namespace KvStore.Tests.Simulation;

/// <summary>What all clients together had observed when a request started. Its response must not be older.</summary>
/// <param name="HighestIndex">The highest committed index that any client had observed.</param>
/// <param name="HighestIndexByKey">For each key of the request, the index of the latest observed write.</param>
internal sealed record ClientKnowledge(long HighestIndex, IReadOnlyDictionary<string, long> HighestIndexByKey);
