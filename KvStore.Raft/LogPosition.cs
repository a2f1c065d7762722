using System.Globalization;

namespace KvStore.Raft;

/// <summary>
/// A place in the log, and with it everything before (SAME LOG). As a session's token it is the shortest beginning of
/// the log that explains all that the session has seen: each answer is what that beginning holds, and it only grows.
/// </summary>
/// <remarks>
/// A node shows entries out of order, so what a read returned may stand above others that are hidden there. Its token
/// is the place of what it returned, and not how far the node is. The next read waits until everything up to there is
/// visible, so it sees those too (consistent prefix), that value or a newer one (monotonic reads), and the session's
/// own writes, whose tokens are their places. After a failover another term may stand at that place: then what was seen
/// is lost, and the session is told so.
/// </remarks>
public readonly record struct LogPosition(long Term, long Index)
{
    /// <summary>The later of two places in one log.</summary>
    public LogPosition Max(LogPosition other) => other.Index > Index ? other : this;

    /// <summary>
    /// Whether a log that ends here is older than one that ends there (section 5.4.1 of the Raft paper).
    /// </summary>
    public bool IsOlderThan(LogPosition other) => Term != other.Term ? Term < other.Term : Index < other.Index;

    /// <summary>From <c>term-index</c>; null when it is nothing of the kind.</summary>
    public static LogPosition? Parse(string token) =>
        token.Split('-') is [var term, var index]
            && long.TryParse(term, NumberStyles.None, CultureInfo.InvariantCulture, out var t)
            && long.TryParse(index, NumberStyles.None, CultureInfo.InvariantCulture, out var i)
            ? new LogPosition(t, i)
            : null;

    /// <inheritdoc />
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Term}-{Index}");
}
