using System.Collections.Immutable;

namespace KvStore.Raft;

/// <summary>The first entry of a term.</summary>
public sealed record TermStart(long Term, long FirstIndex);

/// <summary>
/// Where in a log each term began, from its first entry on: values keep the term that they were written in. Never
/// changes, so any thread may read it.
/// </summary>
public sealed class LogTerms
{
    private static readonly Comparer<TermStart> ByIndex =
        Comparer<TermStart>.Create((a, b) => a.FirstIndex.CompareTo(b.FirstIndex));
    private static readonly TermStart None = new(0, 0);

    // Ascending by term and index. It shares what it has in common with the one before.
    private readonly ImmutableList<TermStart> _starts;
    private readonly TermStart _last;

    private LogTerms(ImmutableList<TermStart> starts)
    {
        _starts = starts;
        _last = starts.LastOrDefault(None);
    }

    /// <summary>Of an empty log.</summary>
    public static LogTerms Empty { get; } = new([]);

    /// <summary>The beginnings, ascending.</summary>
    public IReadOnlyList<TermStart> Starts => _starts;

    /// <summary>The term of the last entry; 0 in an empty log.</summary>
    public long LastTerm => _last.Term;

    /// <summary>Of a log with these beginnings.</summary>
    public static LogTerms From(IEnumerable<TermStart> starts) => new(starts.ToImmutableList());

    /// <summary>The term of the entry at an index of this log; 0 before the first.</summary>
    public long TermAt(long index) => StartOf(index).Term;

    /// <summary>An index of this log with its term.</summary>
    public LogPosition PositionAt(long index) => new(TermAt(index), index);

    /// <summary>With the first entry of a term appended; one that is here already may come once more.</summary>
    public LogTerms Append(TermStart start)
    {
        if (start.FirstIndex <= _last.FirstIndex)
        {
            return this;
        }

        Invariant.Check(
            start.Term >= LastTerm,
            $"SAME LOG: entry {start.FirstIndex} of term {start.Term} follows one of term {LastTerm}.");
        return start.Term == LastTerm ? this : new LogTerms(_starts.Add(start));
    }

    /// <summary>Of the log that ends at <paramref name="lastIndex"/>.</summary>
    public LogTerms Truncate(long lastIndex) =>
        CountUpTo(lastIndex) is var count && count < _starts.Count
            ? new(_starts.RemoveRange(count, _starts.Count - count))
            : this;

    /// <summary>The beginnings from that of an entry's term on.</summary>
    public IReadOnlyList<TermStart> StartsSince(long index) => StartsBetween(StartOf(index).FirstIndex, long.MaxValue)!;

    /// <summary>The terms that begin among some entries; null for none, as nearly always.</summary>
    public IReadOnlyList<TermStart>? StartsBetween(long first, long last) =>
        _last.FirstIndex < first
            ? null
            : _starts.GetRange(CountUpTo(first - 1), CountUpTo(last) - CountUpTo(first - 1));

    /// <summary>
    /// Up to where two logs are the same (SAME LOG): the highest index at which both have the same term. Where each
    /// term began is enough to find it.
    /// </summary>
    /// <param name="other">
    /// Perhaps only its newest terms: if <see cref="TermAt"/> knows none for the result, nothing was compared.
    /// </param>
    public long FindMatchIndex(LogTerms other, long lastIndex, long otherLastIndex)
    {
        var index = Math.Min(lastIndex, otherLastIndex);
        while (other.TermAt(index) is > 0 and var term && TermAt(index) != term)
        {
            // From the later of the two beginnings up to here both terms stay what they are: different.
            index = Math.Max(StartOf(index).FirstIndex, other.StartOf(index).FirstIndex) - 1;
        }

        return index;
    }

    private TermStart StartOf(long index) =>
        _last.FirstIndex <= index ? _last : CountUpTo(index) is > 0 and var count ? _starts[count - 1] : None;

    // How many terms began up to an index.
    private int CountUpTo(long index) =>
        _starts.BinarySearch(new TermStart(0, index), ByIndex) is var at && at < 0 ? ~at : at + 1;
}
