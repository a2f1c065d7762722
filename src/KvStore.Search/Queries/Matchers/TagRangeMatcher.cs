namespace KvStore.Search;

/// <summary>The documents with a tag, and with a number of the <see cref="IndexSchema.TagOrder"/> in a range.</summary>
internal sealed class TagRangeMatcher(QueryContext context, PostingMatcher tag, RangeMatcher range) : Matcher
{
    private readonly NumberOrder _order = range.GetOrder(PostingName.ByNumber(tag.Prefix));
    private long? _count;

    /// <summary>Replaces a tag and a range among the parts of a conjunction with one part, if it has such.</summary>
    public static List<Matcher> Combine(QueryContext context, List<Matcher> parts)
    {
        var order = context.Schema.TagOrder?.Number;
        if (parts.Find(part => part is PostingMatcher { IsTag: true }) is not PostingMatcher tag
            || parts.Find(part => part is RangeMatcher each && each.Field.Number == order) is not RangeMatcher range
            || context.HasSeveralNumbers(range.Field))
        {
            return parts;
        }

        return [new TagRangeMatcher(context, tag, range), .. parts.FindAll(part => part != tag && part != range)];
    }

    public override long Estimate(long limit) => Math.Min(limit, _count ?? context.Count(_order.Names, limit));

    public override long? Count() => _count ??= context.Count(_order.Names);

    public override IEnumerable<Candidate> Enumerate() => _order.Scan(context.Postings, isReverse: false);

    public override bool Matches(in Candidate candidate) => range.Matches(candidate) && tag.Matches(candidate);

    public override NumberOrder? FindOrder(Field field) => field.Number == range.Field.Number ? _order : null;
}
