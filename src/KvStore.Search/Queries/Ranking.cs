namespace KvStore.Search;

/// <summary>Finds one page of a query's documents, and their number, while looking at as few as it can.</summary>
/// <remarks>
/// The order is that of <c>SORTBY</c>, with missing values last, or else by score or distance, and then by key.
/// </remarks>
internal sealed class Ranking(QueryContext context, Matcher matcher)
{
    /// <summary>A range of numbers is listed by value. Up to this many matches are put into key order.</summary>
    public const int MaxReordered = 1_000;

    // Testing a document of a sorted field takes about as long as ranking this many matches.
    private const int MatchesPerTest = 16;
    private const int NanosecondsPerHit = 30;

    /// <summary>The field or the distance to sort by, if any.</summary>
    public string? SortBy { get; init; }

    public bool IsDescending { get; init; }

    /// <summary>Whether all matches are counted. Otherwise a search may stop at the end of the page.</summary>
    public bool IsCounted { get; init; }

    private Field? SortField { get; set; }

    /// <summary>Returns the number of matches, and the first of them.</summary>
    public (long Total, List<Hit> Hits) FindFirst(int wanted)
    {
        if (SortBy is not null && !context.Distances.ContainsKey(SortBy))
        {
            SortField = context.Schema.FieldsByName.GetValueOrDefault(SortBy)
                ?? throw new CommandException($"Property `{Command.Truncate(SortBy)}` not loaded nor in schema");
            context.ThrowIfUnbuilt(SortField);
        }

        var total = matcher.Count();
        if (wanted == 0)
        {
            return (total ?? matcher.Enumerate().LongCount(), []);
        }

        var isListedInOrder = SortBy is null && !matcher.IsScored && (total is null
            ? !IsCounted && matcher.Distances is null
            : matcher.IsInKeyOrder || matcher is ListMatcher { IsRanked: true } || total > MaxReordered);
        var hits = isListedInOrder ? Keep(matcher.Enumerate().Take(wanted))
            : total is not null && SortField is not null ? FindInFieldOrder(SortField, total.Value, wanted)
            : null;
        return hits is null ? RankAll(wanted) : (total ?? hits.Count, hits);
    }

    private List<Hit> Keep(IEnumerable<Candidate> candidates) =>
        [.. candidates.Select(candidate => Retain(CreateHit(candidate)))];

    // Returns null if the field's postings do not give the page, or if too few of them match for that to be faster.
    private List<Hit>? FindInFieldOrder(Field field, long total, int wanted)
    {
        var isNumeric = field.Type == FieldType.Numeric;
        if (!(isNumeric || field is { IsSortable: true, Type: FieldType.Text or FieldType.Tag })
            || (isNumeric
                ? context.HasSeveralNumbers(field)
                : context.Count(PostingName.Of(Section.Unordered, field), limit: 1) > 0))
        {
            return null;
        }

        var found = isNumeric && matcher.FindOrder(field) is { } order
            ? order.Scan(context.Postings, IsDescending, wanted)
            : TestInFieldOrder(field, total, wanted);
        return Keep(found) is var hits && hits.Count == Math.Min(wanted, total) ? hits : null;
    }

    private IEnumerable<Candidate> TestInFieldOrder(Field field, long total, int wanted)
    {
        var maxTests = total / MatchesPerTest;
        var maxDocuments = maxTests * (total / wanted);
        if (wanted > maxTests || PostingMatcher.All(context).Estimate(maxDocuments + 1) > maxDocuments)
        {
            return [];
        }

        var isNumeric = field.Type == FieldType.Numeric;
        var head = PostingName.Of(isNumeric ? Section.Numbers : Section.Order, field);
        return context.Postings.Scan(KeyRange.WithPrefix(head), IsDescending, limit: 2 * maxTests)
            .Select(row => new Candidate(row.Key[MeasureName(row.Key.Span)..], row.Value))
            .Where(candidate => matcher.Matches(candidate))
            .Take(wanted);

        int MeasureName(ReadOnlySpan<byte> name) =>
            isNumeric ? PostingName.NumberBytes : PostingName.MeasureWithTerm(name, head.Length);
    }

    private (long Total, List<Hit> Hits) RankAll(int wanted)
    {
        var best = new PriorityQueue<Hit, Hit>(Comparer<Hit>.Create((left, right) => Compare(right, left)));
        var total = 0L;
        var slot = SortField is { Type: FieldType.Numeric } field ? field.SummarySlot : null;
        var isByKey = SortBy is null && !matcher.IsScored && matcher.Distances is null;
        Hit worst = default;
        foreach (var candidate in matcher.Enumerate())
        {
            context.Meter.Charge(NanosecondsPerHit);
            if (++total > wanted && (isByKey
                ? candidate.Key.Span.SequenceCompareTo(worst.Key.Span) > 0
                : slot is not null && IsBehind(candidate, slot.Value, worst.SortValue)))
            {
                continue;
            }

            var hit = CreateHit(candidate);
            if (total > wanted)
            {
                if (Compare(hit, worst) > 0)
                {
                    continue;
                }

                context.Meter.Retain(-best.Dequeue().Bytes);
            }

            context.Meter.Charge(20 * NanosecondsPerHit);
            best.Enqueue(Retain(hit), hit);
            worst = best.Peek();
        }

        var hits = best.UnorderedItems.Select(item => item.Element).ToList();
        hits.Sort((left, right) => Compare(left, right));
        return (total, hits);
    }

    // One comparison of numbers rules out most matches of a numeric sort.
    private bool IsBehind(in Candidate candidate, int slot, in PropertyValue last)
    {
        var number = Summary.ReadFirst(context.GetSummary(candidate), slot);
        return last.HasValue && (IsDescending ? number < last.Number : number > last.Number);
    }

    private Hit Retain(in Hit hit)
    {
        context.Meter.Retain(hit.Bytes);
        return hit;
    }

    private Hit CreateHit(in Candidate candidate) => new(
        candidate.Key,
        context.NeedsScores ? matcher.GetScore(candidate) : 0,
        SortBy is not null ? GetSortValue(candidate) : matcher.Distances?[candidate.Key] ?? default(PropertyValue));

    private PropertyValue GetSortValue(in Candidate candidate)
    {
        if (SortField is not { } field)
        {
            return context.GetDistance(SortBy!, candidate.Key);
        }

        if (field is { Type: FieldType.Numeric, SummarySlot: { } slot })
        {
            return Summary.ReadFirst(context.GetSummary(candidate), slot) is not double.NaN and var number
                ? number
                : default(PropertyValue);
        }

        return ReadSortValue(candidate.Key, field);
    }

    private PropertyValue ReadSortValue(ReadOnlyMemory<byte> key, Field field) =>
        context.ReadValues(key, document => document.ReadTexts(field)) switch
        {
            [] => default,
            [var first, ..] when field.Type == FieldType.Numeric => PropertyValue.ParseNumber(first),
            [var first, ..] => field.NormalizeForSorting(first),
        };

    private int Compare(in Hit left, in Hit right)
    {
        if (SortBy is null)
        {
            return left.Score != right.Score ? right.Score.CompareTo(left.Score)
                : left.SortValue.Number.CompareTo(right.SortValue.Number) is not 0 and var byDistance ? byDistance
                : CompareKeys(left, right);
        }

        if (left.SortValue.HasValue != right.SortValue.HasValue)
        {
            return left.SortValue.HasValue ? -1 : 1;
        }

        var order = PropertyValue.Compare(left.SortValue, right.SortValue);
        return (order != 0 ? order : CompareKeys(left, right)) * (IsDescending ? -1 : 1);

        static int CompareKeys(in Hit left, in Hit right) => left.Key.Span.SequenceCompareTo(right.Key.Span);
    }

    /// <summary>A document of the result.</summary>
    public readonly record struct Hit(ReadOnlyMemory<byte> Key, double Score, PropertyValue SortValue)
    {
        public long Bytes => (2 * Meter.ItemBytes) + Key.Length + SortValue.Bytes;
    }
}
