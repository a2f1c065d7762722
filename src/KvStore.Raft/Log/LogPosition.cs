namespace KvStore.Raft;

/// <summary>
/// The term and index of a log entry. By Log Matching, a position also identifies the whole log prefix up to it.
/// </summary>
/// <remarks>
/// A position also serves as a session token: it is the shortest log prefix that contains everything the session has
/// observed. Entries become visible out of order, so a read may return an entry while earlier ones are still hidden on
/// that node. The token is therefore the position of the returned entry, not the node's visible index. The next read
/// waits until the whole prefix is visible, which gives consistent prefix reads, monotonic reads and, because a write
/// returns its own position, read-your-writes. If a failover has replaced the entry with one of another term, the
/// session is told that what it observed is lost.
/// </remarks>
public readonly record struct LogPosition(long Term, long Index)
{
    /// <summary>Returns the later of two positions in the same log.</summary>
    public LogPosition Max(LogPosition other) => other.Index > Index ? other : this;

    /// <summary>
    /// Whether a log that ends at this position is less up-to-date than one that ends at <paramref name="other"/>
    /// (section 5.4.1 of the Raft paper).
    /// </summary>
    public bool IsOlderThan(LogPosition other) => Term != other.Term ? Term < other.Term : Index < other.Index;

    /// <summary>Parses a token of the form <c>term-index</c>. Returns null if the token is malformed.</summary>
    public static LogPosition? Parse(string token)
    {
        if (token.Split('-') is [var termText, var indexText]
            && long.TryParse(termText, NumberStyles.None, CultureInfo.InvariantCulture, out var term)
            && long.TryParse(indexText, NumberStyles.None, CultureInfo.InvariantCulture, out var index))
        {
            return new LogPosition(term, index);
        }

        return null;
    }

    /// <summary>Formats the position as a token of the form <c>term-index</c>.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Term}-{Index}");
}
