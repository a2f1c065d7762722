using System.Runtime.InteropServices;

namespace KvStore.Search;

/// <summary>The documents that match any of some parts. Their score is the sum of those that they match.</summary>
internal sealed class OrMatcher(QueryContext context, List<Matcher> parts) : Matcher
{
    // Asking each part about a document takes too long beyond this. All their documents are then listed once.
    private const int MaxTestedParts = 8;

    private ListMatcher? _listed;

    public override bool IsScored { get; } = parts.Exists(part => part.IsScored);

    private ListMatcher? Listed => parts.Count <= MaxTestedParts ? null : _listed ??= ListAll();

    /// <summary>Returns the union of any number of parts.</summary>
    public static Matcher Create(QueryContext context, List<Matcher> parts) =>
        parts is [var only] ? only : new OrMatcher(context, parts);

    public override long Estimate(long limit)
    {
        var sum = 0L;
        for (var i = 0; i < parts.Count && sum < limit; i++)
        {
            sum += parts[i].Estimate(limit - sum);
        }

        return sum;
    }

    public override IEnumerable<Candidate> Enumerate() => Listed?.Enumerate()
        ?? parts.SelectMany((part, i) => part.Enumerate().Where(candidate => !MatchesFirst(i, candidate)));

    public override bool Matches(in Candidate candidate) =>
        Listed?.Matches(candidate) ?? MatchesFirst(parts.Count, candidate);

    public override double GetScore(in Candidate candidate)
    {
        if (Listed is { } listed)
        {
            return listed.Values[candidate.Key];
        }

        var score = 0.0;
        foreach (var part in parts)
        {
            score += part.IsScored && part.Matches(candidate) ? part.GetScore(candidate) : 0;
        }

        return score;
    }

    public override void AddPositions(in Candidate candidate, List<int> positions)
    {
        foreach (var part in parts)
        {
            if (part.IsScored && part.Matches(candidate))
            {
                part.AddPositions(candidate, positions);
            }
        }
    }

    private bool MatchesFirst(int count, in Candidate candidate)
    {
        context.Meter.Charge(10 * count);
        for (var i = 0; i < count; i++)
        {
            if (parts[i].Matches(candidate))
            {
                return true;
            }
        }

        return false;
    }

    private ListMatcher ListAll()
    {
        var scores = new Dictionary<ReadOnlyMemory<byte>, double>(KeyComparer.Instance);
        var scoresBySpan = scores.GetAlternateLookup<ReadOnlySpan<byte>>();
        foreach (var part in parts)
        {
            foreach (var candidate in part.Enumerate())
            {
                var score = context.NeedsScores ? part.GetScore(candidate) : 0;
                CollectionsMarshal.GetValueRefOrAddDefault(scoresBySpan, candidate.Key.Span, out var exists) += score;
                context.Meter.Charge(150);
                context.Meter.Retain(exists ? 0 : Meter.ItemBytes + candidate.Key.Length);
            }
        }

        return new ListMatcher(context.Meter, scores);
    }
}
