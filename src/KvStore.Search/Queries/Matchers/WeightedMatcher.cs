namespace KvStore.Search;

/// <summary>A part whose score has a factor, or one that only adds to the score: <c>~word</c>.</summary>
/// <param name="selector">The documents that match, which for an optional part are all.</param>
internal sealed class WeightedMatcher(Matcher selector, Matcher scorer, double weight) : Matcher
{
    public override bool IsInKeyOrder => selector.IsInKeyOrder;

    public override bool IsScored => scorer.IsScored;

    public override long Estimate(long limit) => selector.Estimate(limit);

    public override long? Count() => selector.Count();

    public override IEnumerable<Candidate> Enumerate() => selector.Enumerate();

    public override bool Matches(in Candidate candidate) => selector.Matches(candidate);

    public override double GetScore(in Candidate candidate) =>
        selector == scorer || scorer.Matches(candidate) ? weight * scorer.GetScore(candidate) : 0;

    public override void AddPositions(in Candidate candidate, List<int> positions) =>
        selector.AddPositions(candidate, positions);
}
