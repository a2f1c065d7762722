using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>What the members' hashes of one range amount to (Rule 21 in docs/replication.md).</summary>
/// <remarks>
/// A snapshot copies wrong data as faithfully as correct data, so the number of nodes that agree proves nothing. A hash
/// outvotes the others only if it would take more separate faults to make it wrong than there are other members.
/// </remarks>
/// <param name="MostFrequent">The hash that most voters have returned; null if no member has responded.</param>
/// <param name="Outvoted">The nodes whose data is wrong. Empty if all agree, or if the evidence is ambiguous.</param>
/// <param name="WitnessCount">The number of independent stores against the nodes that differ; 0 if none does.</param>
/// <param name="IsDisputed">Whether hashes at the same index differ, and none outvotes the others.</param>
/// <param name="IsFinal">Whether repeating the round with the missing members could not change the outcome.</param>
internal sealed record HashTally(
    StateHash? MostFrequent, IReadOnlyList<string> Outvoted, int WitnessCount, bool IsDisputed, bool IsFinal)
{
    /// <summary>Counts the hashes of a round.</summary>
    /// <param name="votes">One vote for each member that has responded.</param>
    /// <param name="voterCount">The number of all voters.</param>
    /// <param name="memberCount">The number of all voters and learners.</param>
    public static HashTally Count(IReadOnlyList<HashVote> votes, int voterCount, int memberCount)
    {
        Invariant.Check(votes.Count <= memberCount, $"{votes.Count} hashes cannot come from {memberCount} members.");
        if (votes.Count == 0)
        {
            return new HashTally(MostFrequent: null, Outvoted: [], WitnessCount: 0, IsDisputed: false, IsFinal: false);
        }

        // A node that was past the requested index has hashed a later state, which says nothing about the others'.
        var sameIndex = votes.GroupBy(vote => vote.Hash.Index).MaxBy(CountVoters)!.ToList();
        var agreeing = sameIndex.GroupBy(vote => vote.Hash.Hash).MaxBy(CountVoters)!.ToList();
        var dissenting = sameIndex.FindAll(vote => vote.Hash.Hash != agreeing[0].Hash.Hash);
        var majority = (voterCount / 2) + 1;
        var hasMajority = CountVoters(agreeing) >= majority;
        if (dissenting.Count == 0)
        {
            return new HashTally(agreeing[0].Hash, Outvoted: [], WitnessCount: 0, IsDisputed: false, hasMajority);
        }

        // A member that is missing may have the dissenters' data, so it counts with them.
        var missingCount = memberCount - sameIndex.Count;
        var witnessCount = dissenting.Min(dissenter => CountWitnesses(agreeing, dissenter));
        if (hasMajority && witnessCount > dissenting.Count + missingCount)
        {
            var outvoted = dissenting.ConvertAll(vote => vote.NodeId);
            return new HashTally(agreeing[0].Hash, outvoted, witnessCount, IsDisputed: false, IsFinal: true);
        }

        var canStillWin = voterCount - CountVoters(dissenting) >= majority
            && witnessCount + missingCount > dissenting.Count;
        return new HashTally(agreeing[0].Hash, Outvoted: [], witnessCount, IsDisputed: true, IsFinal: !canStillWin);
    }

    private static int CountVoters(IEnumerable<HashVote> votes) => votes.Count(vote => vote.IsVoter);

    // The difference has arisen since any baseline that the dissenter shares, and the stores that were separate at that
    // baseline have been so ever since. Every store has started empty, whether or not its lineage is known.
    private static int CountWitnesses(List<HashVote> agreeing, HashVote dissenter) => dissenter.Lineage
        .Select(baseline => baseline.Digest)
        .Append("")
        .Max(digest => agreeing
            .Select(vote => vote.Lineage.FirstOrDefault(baseline => baseline.Digest == digest)?.StoreId)
            .OfType<string>()
            .Distinct()
            .Count());
}
