using System.Numerics;

namespace KvStore.Tests.Model;

/// <summary>A set of node numbers, with one bit for each.</summary>
internal readonly record struct NodeSet(uint Bits)
{
    public int Count => BitOperations.PopCount(Bits);

    public static string Name(int node) => ((char)('a' + node)).ToString();

    public static NodeSet Where(int nodeCount, Func<int, bool> isIncluded)
    {
        var set = default(NodeSet);
        for (var node = 0; node < nodeCount; node++)
        {
            if (isIncluded(node))
            {
                set = set.With(node);
            }
        }

        return set;
    }

    public bool Contains(int node) => (Bits & (1u << node)) != 0;

    public NodeSet With(int node) => new(Bits | (1u << node));

    public NodeSet Union(NodeSet other) => new(Bits | other.Bits);

    /// <summary>Whether this set has more than half of the voters.</summary>
    public bool IsElectionQuorumOf(NodeSet voters) => 2 * BitOperations.PopCount(Bits & voters.Bits) > voters.Count;

    /// <summary>Whether this set has at least half of the voters, and so overlaps every election quorum.</summary>
    public bool IsCommitQuorumOf(NodeSet voters) => 2 * BitOperations.PopCount(Bits & voters.Bits) >= voters.Count;

    /// <summary>Lists the quorums in this set that include a given node and need all their other nodes.</summary>
    public List<NodeSet> MinimalQuorums(int including, Func<NodeSet, bool> isQuorum)
    {
        List<NodeSet> quorums = [];
        var others = Bits & ~(1u << including);
        var subset = 0u;
        do
        {
            // Subsets are visited in ascending order, so every set comes after those that it contains.
            var candidate = new NodeSet(subset).With(including);
            if (!candidate.ContainsAnyOf(quorums) && isQuorum(candidate))
            {
                quorums.Add(candidate);
            }

            subset = (subset - others) & others;
        }
        while (subset != 0);
        return quorums;
    }

    public override string ToString() =>
        $"{{{string.Join(", ", Enumerable.Range(0, 32).Where(Contains).Select(Name))}}}";

    private bool ContainsAnyOf(List<NodeSet> sets)
    {
        foreach (var set in sets)
        {
            if (Union(set) == this)
            {
                return true;
            }
        }

        return false;
    }
}
