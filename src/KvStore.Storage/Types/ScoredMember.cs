using System.Diagnostics.CodeAnalysis;

namespace KvStore.Storage;

/// <summary>A member of a sorted set with its score. Ordered by score, then by the member's bytes.</summary>
[SuppressMessage("Design", "CA1036", Justification = "Members are only sorted, never compared with operators.")]
public readonly record struct ScoredMember(ReadOnlyMemory<byte> Member, double Score) : IComparable<ScoredMember>
{
    /// <summary>Orders by score, and members with equal scores by their bytes, as a sorted set does.</summary>
    public int CompareTo(ScoredMember other)
    {
        var order = Score.CompareTo(other.Score);
        return order != 0 ? order : Member.Span.SequenceCompareTo(other.Member.Span);
    }
}
