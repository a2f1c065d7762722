namespace KvStore.Resp;

/// <summary>
/// An inclusive index range as Redis commands take it. Negative indexes count from the end, and either index may be out
/// of bounds.
/// </summary>
public readonly record struct IndexRange(long First, long Last)
{
    /// <summary>Whether both indexes are negative and out of order, which always denotes an empty range.</summary>
    public bool IsInverted => First < 0 && Last < First;

    /// <summary>Converts to absolute indexes within a sequence. The range is empty if To is less than From.</summary>
    public (long From, long To) Resolve(long count)
    {
        var from = First < 0 ? First + count : First;
        var to = Last < 0 ? Last + count : Last;
        return (Math.Max(from, 0), Math.Min(to, count - 1));
    }

    /// <summary>
    /// Converts to absolute indexes by the rules of <c>GETRANGE</c>, which unlike <see cref="Resolve"/> clamps a last
    /// index before the start of the string to the first byte.
    /// </summary>
    public (long From, long To) ResolveForString(long length) =>
        (this with { Last = Last < 0 ? Math.Max(Last, -length) : Last }).Resolve(length);
}
