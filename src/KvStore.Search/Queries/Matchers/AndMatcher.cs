using System.Runtime.InteropServices;

namespace KvStore.Search;

/// <summary>The documents that match all of some parts.</summary>
internal class AndMatcher(Meter meter, List<Matcher> parts) : Matcher
{
    private const int FirstLimit = 4_096;
    private const int NanosecondsPerTest = 10;

    public override bool IsScored { get; } = parts.Exists(part => part.IsScored);

    public override Dictionary<ReadOnlyMemory<byte>, double>? Distances { get; } =
        parts.Find(part => part.Distances is not null)?.Distances;

    public List<Matcher> Parts => parts;

    protected Meter Meter => meter;

    public override long Estimate(long limit) => parts.Aggregate(limit, (least, part) => part.Estimate(least));

    public override IEnumerable<Candidate> Enumerate()
    {
        var ordered = OrderBySize();
        foreach (var candidate in ordered[0].Enumerate())
        {
            if (MatchAll(ordered.AsSpan(1), candidate))
            {
                yield return candidate;
            }
        }
    }

    public override bool Matches(in Candidate candidate) => MatchAll(CollectionsMarshal.AsSpan(parts), candidate);

    public override double GetScore(in Candidate candidate)
    {
        var score = 0.0;
        foreach (var part in parts)
        {
            score += part.GetScore(candidate);
        }

        return score;
    }

    public override void AddPositions(in Candidate candidate, List<int> positions)
    {
        foreach (var part in parts)
        {
            part.AddPositions(candidate, positions);
        }
    }

    private bool MatchAll(ReadOnlySpan<Matcher> matchers, in Candidate candidate)
    {
        foreach (var matcher in matchers)
        {
            meter.Charge(NanosecondsPerTest);
            if (!matcher.Matches(candidate))
            {
                return false;
            }
        }

        return true;
    }

    // Counting reads the postings that are not cached, so no part is counted much further than the smallest.
    private Matcher[] OrderBySize()
    {
        for (long limit = FirstLimit; ; limit *= 8)
        {
            var sizes = parts.ConvertAll(part => part.Estimate(limit));
            if (sizes.Min() < limit)
            {
                return [.. parts.Index().OrderBy(part => sizes[part.Index]).Select(part => part.Item)];
            }
        }
    }
}
