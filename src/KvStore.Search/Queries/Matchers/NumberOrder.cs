namespace KvStore.Search;

/// <summary>Postings with a number just before the key, which so list their documents by that number.</summary>
/// <param name="KeyOffset">Where the key starts in each of the names.</param>
internal sealed record NumberOrder(KeyRange Names, int KeyOffset)
{
    public IEnumerable<Candidate> Scan(OrderedRows postings, bool isReverse, long limit = long.MaxValue)
    {
        foreach (var row in postings.Scan(Names, isReverse, limit: limit))
        {
            yield return new Candidate(row.Key[KeyOffset..], row.Value);
        }
    }
}
