using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>A message of <see cref="StateComparison"/>, which the Raft core never sees.</summary>
/// <remarks>The JSON names of all properties are part of the wire format and must not change.</remarks>
internal abstract record ScrubMessage : Message;

/// <summary>The leader's request for the hash of a range of the state machine.</summary>
/// <param name="Round">Identifies the request within its term.</param>
/// <param name="Index">The applied index at which to read, or the end of the large write that spans it.</param>
/// <param name="StartKey">The first key of the range.</param>
/// <param name="RangeBytes">The size of the range.</param>
internal sealed record HashRequest(long Round, long Index, byte[] StartKey, long RangeBytes) : ScrubMessage;

/// <summary>The response to <see cref="HashRequest"/>.</summary>
/// <param name="Lineage">The <see cref="LogStore.Lineage"/> of the hashed data; null if the sender has none.</param>
internal sealed record HashResponse(long Round, StateHash Hash, IReadOnlyList<Baseline>? Lineage) : ScrubMessage;

/// <summary>Tells a node that its <see cref="HashResponse"/> has been outvoted.</summary>
/// <param name="Majority">The hash that a majority of all voters has returned.</param>
/// <param name="WitnessCount">The number of independent stores behind that hash; 0 proves nothing.</param>
internal sealed record HashVerdict(long Round, StateHash Majority, int WitnessCount) : ScrubMessage;

/// <summary>The sender's progress. The leader sends it after each round, and a follower to each new leader.</summary>
internal sealed record ProgressReport(ComparisonProgress Progress) : ScrubMessage;

/// <summary>Passes an operator's request for a scrub on to the other nodes.</summary>
internal sealed record ScrubRequest : ScrubMessage;
