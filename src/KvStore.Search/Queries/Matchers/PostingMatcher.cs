namespace KvStore.Search;

/// <summary>The documents in one list of postings, such as those with a tag.</summary>
internal class PostingMatcher(QueryContext context, byte[] prefix) : Matcher
{
    private RowFinder? _finder;
    private Row? _last; // The key that was listed or found last, and its posting's value.

    public override bool IsInKeyOrder => true;

    /// <summary>Whether it stands for all documents of the index.</summary>
    public bool IsAll => prefix is [(byte)Section.Documents];

    /// <summary>All of the postings' names but the key.</summary>
    public byte[] Prefix => prefix;

    public bool IsTag => prefix is [(byte)Section.Tags, ..];

    protected QueryContext Context => context;

    public static PostingMatcher All(QueryContext context) => new(context, PostingName.Of(Section.Documents));

    public override long Estimate(long limit) => context.Count(prefix, limit);

    public override long? Count() => context.Count(prefix);

    public override IEnumerable<Candidate> Enumerate()
    {
        var hasSummary = (Section)prefix[0] is Section.Documents or Section.Tags;
        foreach (var row in context.Postings.Scan(KeyRange.WithPrefix(prefix)))
        {
            var key = row.Key[prefix.Length..];
            if (!hasSummary)
            {
                _last = new Row(key, row.Value);
            }

            yield return new Candidate(key, hasSummary ? row.Value : default);
        }
    }

    public override bool Matches(in Candidate candidate) => IsAll || Find(candidate) is not null;

    public override NumberOrder? FindOrder(Field field)
    {
        var head = IsAll ? PostingName.Of(Section.Numbers, field)
            : IsTag && field.Number == context.Schema.TagOrder?.Number ? PostingName.ByNumber(prefix)
            : null;
        return head is null ? null : new NumberOrder(KeyRange.WithPrefix(head), head.Length + Score.Bytes);
    }

    /// <summary>Returns the value of a document's posting, or null if it has none.</summary>
    protected ReadOnlyMemory<byte>? Find(in Candidate candidate)
    {
        if (_last is { } last && last.Key.Equals(candidate.Key))
        {
            return last.Value;
        }

        _finder ??= new RowFinder(context.Meter.Transaction, context.Postings);
        var value = _finder.Find(prefix, candidate.Key.Span);
        if (value is not null)
        {
            _last = new Row(candidate.Key, value.Value);
        }

        return value;
    }
}
