namespace KvStore.Search;

/// <summary>Documents that have been found already, such as the nearest vectors.</summary>
/// <param name="values">A number for each of their keys, in the order in which they are listed.</param>
/// <param name="scorer">What gives them their scores, if anything does.</param>
internal sealed class ListMatcher(
    Meter meter, Dictionary<ReadOnlyMemory<byte>, double> values, Matcher? scorer = null) : Matcher
{
    private const int NanosecondsPerLookup = 50;

    public Dictionary<ReadOnlyMemory<byte>, double> Values => values;

    /// <summary>Whether its order is the one in which a client gets the results, unless it asks for another.</summary>
    public bool IsRanked { get; init; }

    public override Dictionary<ReadOnlyMemory<byte>, double>? Distances => IsRanked ? values : null;

    public override long Estimate(long limit) => Math.Min(limit, values.Count);

    public override long? Count() => values.Count;

    public override IEnumerable<Candidate> Enumerate() => values.Keys.Select(key => new Candidate(key));

    public override bool Matches(in Candidate candidate)
    {
        meter.Charge(NanosecondsPerLookup);
        return values.ContainsKey(candidate.Key);
    }

    public override double GetScore(in Candidate candidate) => scorer?.GetScore(candidate) ?? 0;
}
