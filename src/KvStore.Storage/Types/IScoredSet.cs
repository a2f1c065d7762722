namespace KvStore.Storage;

/// <summary>
/// A set or a sorted set, for commands such as <c>ZUNION</c> that accept both. Members of a set have the score 1.
/// </summary>
public interface IScoredSet
{
    /// <summary>The number of members.</summary>
    long Count { get; }

    /// <summary>Lazily enumerates all members in byte order.</summary>
    IEnumerable<ScoredMember> Members();

    /// <summary>Returns a member's score, or null if it is not a member.</summary>
    double? GetScore(ReadOnlySpan<byte> member);
}
