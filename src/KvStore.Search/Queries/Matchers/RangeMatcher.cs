namespace KvStore.Search;

/// <summary>The documents with a number in a range, or with a point in a circle.</summary>
internal sealed class RangeMatcher : Matcher
{
    private readonly QueryContext _context;
    private readonly List<(double Min, double Max)> _ranges; // Inclusive, and apart from each other.
    private readonly GeoArea? _area; // The ranges cover more than this.

    private RangeMatcher(QueryContext context, Field field, List<(double Min, double Max)> ranges, GeoArea? area)
    {
        _context = context;
        _ranges = ranges;
        _area = area;
        Field = field;
    }

    public Field Field { get; }

    public static RangeMatcher Between(QueryContext context, Field field, double min, double max) =>
        new(context, field, min <= max ? [(min, max)] : [], area: null);

    public static RangeMatcher Within(QueryContext context, Field field, GeoArea area) =>
        new(context, field, area.GetScoreRanges().ConvertAll(range => ((double)range.From, range.End - 1.0)), area);

    /// <summary>Returns those of the postings after a head that are in the range, which must be no circle.</summary>
    public NumberOrder GetOrder(byte[] head) =>
        new(_ranges is [var range] ? GetNames(head, range) : new KeyRange(head, head), head.Length + Score.Bytes);

    public override NumberOrder? FindOrder(Field field) =>
        _area is null && field.Number == Field.Number ? GetOrder(PostingName.Of(Section.Numbers, Field)) : null;

    public override long Estimate(long limit) =>
        Math.Min(limit, Count(Section.Numbers, limit) + Count(Section.SeveralNumbers, limit));

    public override long? Count() =>
        _area is null && !_context.HasSeveralNumbers(Field) ? Count(Section.Numbers, long.MaxValue) : null;

    public override IEnumerable<Candidate> Enumerate()
    {
        HashSet<ReadOnlyMemory<byte>>? listed = null;
        foreach (var section in (Section[])[Section.Numbers, Section.SeveralNumbers])
        {
            foreach (var range in GetRanges(section))
            {
                foreach (var row in _context.Postings.Scan(range))
                {
                    var key = row.Key[PostingName.NumberBytes..];
                    if ((_area is null || Contains(Score.Read(row.Key.Span[(PostingName.NumberBytes - Score.Bytes)..])))
                        && (section == Section.Numbers || IsFirst(key)))
                    {
                        yield return new Candidate(key, row.Value);
                    }
                }
            }
        }

        bool IsFirst(ReadOnlyMemory<byte> key)
        {
            _context.Meter.Charge(200);
            _context.Meter.Retain(Meter.ItemBytes + key.Length);
            return (listed ??= new(KeyComparer.Instance)).Add(key.ToArray());
        }
    }

    public override bool Matches(in Candidate candidate)
    {
        if (Field.SummarySlot is { } slot
            && _context.GetSummary(candidate) is var summary
            && !Summary.HasSeveral(summary, slot))
        {
            return Contains(Summary.ReadFirst(summary, slot));
        }

        return _context.ReadValues(candidate.Key, document => document.ReadNumbers(Field)).Exists(Contains);
    }

    private static KeyRange GetNames(byte[] head, (double Min, double Max) range) => new(
        PostingName.WithNumber(head, Score.ToSortable(range.Min)),
        PostingName.WithNumber(head, Score.ToSortable(range.Max) + 1));

    private List<KeyRange> GetRanges(Section section) =>
        _ranges.ConvertAll(range => GetNames(PostingName.Of(section, Field), range));

    private bool Contains(double number)
    {
        if (_area is null)
        {
            return _ranges is [var (min, max)] && number >= min && number <= max;
        }

        _context.Meter.Charge(200);
        return !double.IsNaN(number) && _area.Contains(GeoPoint.FromScore(number));
    }

    private long Count(Section section, long limit) => GetRanges(section).Sum(range => _context.Count(range, limit));
}
