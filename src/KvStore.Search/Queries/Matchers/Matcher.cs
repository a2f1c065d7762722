namespace KvStore.Search;

/// <summary>
/// A part of a query, which stands for a set of documents. It can both list them and test one, so that a conjunction
/// lists its smallest part and tests the others.
/// </summary>
internal abstract class Matcher : IKeyFilter
{
    /// <summary>Whether <see cref="Enumerate"/> is in key order.</summary>
    public virtual bool IsInKeyOrder => false;

    /// <summary>Whether it has text, and so gives its documents different scores.</summary>
    public virtual bool IsScored => false;

    /// <summary>The distances of all its documents, if a search for vectors has found them.</summary>
    public virtual Dictionary<ReadOnlyMemory<byte>, double>? Distances => null;

    IEnumerable<ReadOnlyMemory<byte>> IKeyFilter.Keys => Enumerate().Select(candidate => candidate.Key);

    /// <inheritdoc/>
    public abstract long Estimate(long limit);

    /// <summary>Returns the exact number of documents, or null if that takes listing them.</summary>
    public virtual long? Count() => null;

    /// <summary>Lazily lists each document once.</summary>
    public abstract IEnumerable<Candidate> Enumerate();

    public abstract bool Matches(in Candidate candidate);

    /// <summary>Returns postings of just those of its documents that have one number in a field, if any.</summary>
    public virtual NumberOrder? FindOrder(Field field) => null;

    /// <summary>Returns the score of a document that matches.</summary>
    public virtual double GetScore(in Candidate candidate) => 0;

    /// <summary>Adds the positions of the words through which a document matches, in any order.</summary>
    public virtual void AddPositions(in Candidate candidate, List<int> positions)
    {
    }

    bool IKeyFilter.Contains(ReadOnlyMemory<byte> key) => Matches(new Candidate(key));
}
