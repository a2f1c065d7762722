using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>One input of a union, intersection or difference.</summary>
/// <param name="Set">A set or sorted set, or null for a missing key, which counts as empty.</param>
/// <param name="Weight">The factor from the <c>WEIGHTS</c> option.</param>
/// <param name="IgnoresScores">Whether every score counts as 1, for <c>AGGREGATE COUNT</c>.</param>
internal readonly record struct SetOperand(IScoredSet? Set, double Weight = 1, bool IgnoresScores = false)
{
    public long Count => Set?.Count ?? 0;

    /// <summary>Looks up a key that must hold a set or a sorted set, if it exists.</summary>
    public static SetOperand Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(txn.Read(key.Span).Kind is SetKind ? RedisSet.Find(txn, key) : RedisSortedSet.Find(txn, key));

    /// <summary>Replaces NaN with 0, as Redis does for zero times infinity and for infinity minus infinity.</summary>
    public static double ZeroIfNaN(double score) => double.IsNaN(score) ? 0 : score;

    /// <summary>Enumerates the members lazily, with weighted scores.</summary>
    public IEnumerable<ScoredMember> Members()
    {
        var self = this; // A lambda cannot capture 'this' in a struct.
        return Set?.Members().Select(member => member with { Score = ZeroIfNaN(self.Weigh(member.Score)) }) ?? [];
    }

    /// <summary>Returns a member's weighted score, which can be NaN, or null if it is not a member.</summary>
    public double? GetScore(ReadOnlySpan<byte> member) => Set?.GetScore(member) is { } score ? Weigh(score) : null;

    private double Weigh(double score) => (IgnoresScores ? 1 : score) * Weight;
}
