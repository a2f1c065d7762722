namespace KvStore.Storage;

/// <summary>
/// The log indexes that a restored or recovered cluster skips, as etcd does with <c>--bump-revision</c>. The former
/// cluster may have used them for writes that are now undone, and clients still hold them as versions.
/// </summary>
/// <remarks>
/// A gap is a term without entries. Its number is the time in milliseconds, and its last index that time in
/// microseconds. No cluster logs an entry per microsecond, so that exceeds the indexes of every earlier cluster, even
/// of one that was restored from the same backup. It is below 2^53, and so exact in JavaScript, until the year 2255.
/// </remarks>
public static class IndexGap
{
    private const long IndexesPerMs = 1_000;

    // An election adds 1 to the term, so only the clock leads to one as high as this.
    private const long MinTerm = 1L << 32;

    /// <summary>Returns whether an index has been skipped, so that its write, if there was one, is undone.</summary>
    public static bool Contains(LogTerms terms, long index)
    {
        var term = terms.TermAt(index);
        var lastIndex = term * IndexesPerMs;
        return term >= MinTerm && terms.TermAt(lastIndex) == term && terms.TermAt(lastIndex + 1) != term;
    }

    /// <summary>Returns the last position of a gap that follows a log.</summary>
    /// <param name="term">The node's current term.</param>
    /// <param name="lastIndex">The log's last index.</param>
    /// <param name="wallClockMs">The time in Unix milliseconds.</param>
    internal static LogPosition GetEnd(long term, long lastIndex, long wallClockMs)
    {
        var gapTerm = ((long[])[wallClockMs, MinTerm, term + 1, (lastIndex / IndexesPerMs) + 1]).Max();
        return new LogPosition(gapTerm, gapTerm * IndexesPerMs);
    }
}
