namespace KvStore.Search;

/// <summary>
/// The documents that have a word or a stem in some text fields, scored by BM25 (S. Robertson and H. Zaragoza, 2009).
/// </summary>
/// <param name="fields">Those fields; null for all.</param>
internal sealed class TermMatcher(QueryContext context, byte[] prefix, HashSet<int>? fields)
    : PostingMatcher(context, prefix)
{
    private const double K1 = 1.2;
    private const double B = 0.75;
    private const int NanosecondsPerPosition = 5;

    private double? _inverseFrequency;

    public override bool IsScored => true;

    public override long? Count() => fields is null ? base.Count() : null;

    public override IEnumerable<Candidate> Enumerate() =>
        fields is null ? base.Enumerate() : base.Enumerate().Where(candidate => Matches(candidate));

    public override bool Matches(in Candidate candidate) =>
        Find(candidate) is { } posting && (fields is null || Visit(posting.Span, positions: null).Count > 0);

    public override double GetScore(in Candidate candidate)
    {
        if (_inverseFrequency is null)
        {
            var documents = base.Count()!.Value;
            _inverseFrequency = Math.Log(1 + ((Context.DocumentCount - documents + 0.5) / (documents + 0.5)));
        }

        var posting = Find(candidate)!.Value.Span;
        var frequency = Visit(posting, positions: null).Weight;
        var relativeLength = new Occurrences(posting).DocumentLength / Context.AverageLength;
        return _inverseFrequency.Value * frequency * (K1 + 1) / (frequency + (K1 * (1 - B + (B * relativeLength))));
    }

    public override void AddPositions(in Candidate candidate, List<int> positions) =>
        Visit(Find(candidate)!.Value.Span, positions);

    // Returns the number of the occurrences in the fields, and the sum of those fields' weights.
    private (int Count, double Weight) Visit(ReadOnlySpan<byte> posting, List<int>? positions)
    {
        Context.Meter.Charge(NanosecondsPerPosition * (8L + posting.Length));
        var count = 0;
        var weight = 0.0;
        for (var occurrences = new Occurrences(posting); occurrences.MoveNext();)
        {
            if (fields?.Contains(occurrences.FieldNumber) != false)
            {
                count++;
                weight += Context.Schema.Fields[occurrences.FieldNumber].Weight;
                positions?.Add(occurrences.Position);
            }
        }

        return (count, weight);
    }
}
