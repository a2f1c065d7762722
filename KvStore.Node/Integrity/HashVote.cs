using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>One member's hash of a range, as <see cref="HashTally"/> counts it.</summary>
/// <param name="IsVoter">Whether the committed configuration lists the responding store as a voter.</param>
/// <param name="Lineage">The <see cref="LogStore.Lineage"/> of the hashed data.</param>
internal sealed record HashVote(string NodeId, bool IsVoter, StateHash Hash, IReadOnlyList<Baseline> Lineage);
