using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>What the voters' hashes of one range amount to (Rule 21 in docs/replication.md).</summary>
/// <param name="MostFrequent">The hash that most voters have returned; null if none has responded.</param>
/// <param name="HasMajority">Whether more than half of all voters, responding or not, have returned that hash.</param>
/// <param name="IsDisputed">Whether hashes at the same index differ, and none has a majority.</param>
/// <param name="IsFinal">Whether repeating the round with the missing voters could not change the outcome.</param>
internal readonly record struct HashTally(StateHash? MostFrequent, bool HasMajority, bool IsDisputed, bool IsFinal)
{
    /// <summary>Counts the hashes of a round.</summary>
    /// <param name="hashes">One hash for each voter that has responded.</param>
    /// <param name="voterCount">The number of all voters.</param>
    public static HashTally Count(IReadOnlyList<StateHash> hashes, int voterCount)
    {
        if (hashes.Count == 0)
        {
            return default;
        }

        // A node that was past the requested index has hashed a later state, which says nothing about the others'.
        var sameIndex = hashes.GroupBy(hash => hash.Index).MaxBy(group => group.Count())!.ToList();
        var largest = sameIndex.GroupBy(hash => hash.Hash).MaxBy(group => group.Count())!.ToList();
        var majority = (voterCount / 2) + 1;
        if (largest.Count >= majority)
        {
            return new HashTally(largest[0], HasMajority: true, IsDisputed: false, IsFinal: true);
        }

        var missingCount = voterCount - sameIndex.Count;
        return new HashTally(
            largest[0],
            HasMajority: false,
            IsDisputed: largest.Count < sameIndex.Count,
            IsFinal: largest.Count + missingCount < majority);
    }
}
