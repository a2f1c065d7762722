namespace KvStore.Search;

/// <summary>Documents that no postings list, so that each has to be tested: a negation, or a user's keys.</summary>
/// <param name="excluded">The other documents, if a matcher stands for them.</param>
internal sealed class TestMatcher(QueryContext context, Func<Candidate, bool> test, Matcher? excluded = null) : Matcher
{
    private readonly PostingMatcher _all = PostingMatcher.All(context);

    public override bool IsInKeyOrder => true;

    public static TestMatcher Not(QueryContext context, Matcher excluded) =>
        new(context, candidate => !excluded.Matches(candidate), excluded);

    public override long Estimate(long limit) => _all.Estimate(limit);

    public override long? Count() => excluded?.Count() is { } count ? context.DocumentCount - count : null;

    public override IEnumerable<Candidate> Enumerate() => _all.Enumerate().Where(test);

    public override bool Matches(in Candidate candidate) => test(candidate);
}
