using System.Collections.Immutable;

namespace KvStore.Raft;

/// <summary>A term and the index of its first entry in the log.</summary>
public sealed record TermStart(long Term, long FirstIndex);

/// <summary>
/// Maps log indexes to terms by recording where each term starts. It also covers the compacted part of the log,
/// because a stored value keeps the position at which it was written. Immutable, and therefore thread-safe.
/// </summary>
public sealed class LogTerms
{
    private static readonly Comparer<TermStart> ByIndex =
        Comparer<TermStart>.Create((a, b) => a.FirstIndex.CompareTo(b.FirstIndex));

    private static readonly TermStart None = new(0, 0);

    // An immutable list shares its nodes with the list it was derived from, so a new term costs O(log n).
    private readonly ImmutableList<TermStart> _starts;
    private readonly TermStart _last;

    private LogTerms(ImmutableList<TermStart> starts)
    {
        _starts = starts;
        _last = starts.LastOrDefault(None);
    }

    /// <summary>The terms of an empty log.</summary>
    public static LogTerms Empty { get; } = new([]);

    /// <summary>The start of each term, in ascending order.</summary>
    public IReadOnlyList<TermStart> Starts => _starts;

    /// <summary>The term of the last entry; 0 for an empty log.</summary>
    public long LastTerm => _last.Term;

    /// <summary>Creates an instance from term starts in ascending order.</summary>
    public static LogTerms From(IEnumerable<TermStart> starts) => new(starts.ToImmutableList());

    /// <summary>Returns the term of the entry at an index, or 0 if the index precedes the first known term.</summary>
    public long TermAt(long index) => FindStart(index).Term;

    /// <summary>Returns the position of the entry at an index.</summary>
    public LogPosition PositionAt(long index) => new(TermAt(index), index);

    /// <summary>Returns the terms with a new one appended, or this instance if that term is already known.</summary>
    public LogTerms Append(TermStart start)
    {
        if (start.FirstIndex <= _last.FirstIndex)
        {
            return this;
        }

        Invariant.Check(
            start.Term >= LastTerm,
            $"Log Matching: entry {start.FirstIndex} of term {start.Term} follows an entry of term {LastTerm}.");
        return start.Term == LastTerm ? this : new LogTerms(_starts.Add(start));
    }

    /// <summary>Returns the terms of the log prefix that ends at <paramref name="lastIndex"/>.</summary>
    public LogTerms Truncate(long lastIndex)
    {
        var count = CountStartsUpTo(lastIndex);
        return count < _starts.Count ? new LogTerms(_starts.RemoveRange(count, _starts.Count - count)) : this;
    }

    /// <summary>Returns the start of the term that contains an index, and the starts of all later terms.</summary>
    internal IReadOnlyList<TermStart> StartsSince(long index) =>
        StartsBetween(FindStart(index).FirstIndex, long.MaxValue)!;

    /// <summary>
    /// Returns the terms that start within an inclusive index range, or null in the common case that the last term
    /// starts before the range.
    /// </summary>
    internal IReadOnlyList<TermStart>? StartsBetween(long firstIndex, long lastIndex)
    {
        if (_last.FirstIndex < firstIndex)
        {
            return null;
        }

        var skipped = CountStartsUpTo(firstIndex - 1);
        return _starts.GetRange(skipped, CountStartsUpTo(lastIndex) - skipped);
    }

    /// <summary>
    /// Finds the highest index at which two logs have the same term. By Log Matching they are identical up to it.
    /// </summary>
    /// <param name="other">
    /// The other log's terms, possibly only the most recent ones. If <c>other.TermAt(result)</c> is 0, the match index
    /// precedes those terms, and the result is only an upper bound.
    /// </param>
    internal long FindMatchIndex(LogTerms other, long lastIndex, long otherLastIndex)
    {
        var index = Math.Min(lastIndex, otherLastIndex);
        while (true)
        {
            var start = FindStart(index);
            var otherStart = other.FindStart(index);
            if (otherStart.Term <= 0 || otherStart.Term == start.Term)
            {
                return index;
            }

            // The terms differ at every index back to the later of the two starts.
            index = Math.Max(start.FirstIndex, otherStart.FirstIndex) - 1;
        }
    }

    private TermStart FindStart(long index)
    {
        if (_last.FirstIndex <= index)
        {
            return _last;
        }

        var count = CountStartsUpTo(index);
        return count > 0 ? _starts[count - 1] : None;
    }

    private int CountStartsUpTo(long index)
    {
        // Most lookups are for the last term.
        if (_starts is [.., var last] && last.FirstIndex <= index)
        {
            return _starts.Count;
        }

        var position = _starts.BinarySearch(new TermStart(0, index), ByIndex);
        return position < 0 ? ~position : position + 1;
    }
}
