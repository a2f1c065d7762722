namespace KvStore.SystemTests.Crash;

/// <summary>What a client was told of a write.</summary>
internal enum WriteFate
{
    /// <summary>Success, and committed: it survives everything.</summary>
    Committed,

    /// <summary>Success by its quorum, not committed, or no whole answer, or one that says so: it may stay or vanish.</summary>
    Open,

    /// <summary>Rejected, refused, or never sent: it is nowhere.</summary>
    Nowhere,
}

/// <summary>A write with a value that no other write has, and what became of it.</summary>
/// <param name="BegunAt">Its client's place in the order of all beginnings and ends.</param>
/// <param name="EndedAt">The place of its end.</param>
/// <param name="IsShort">Whether the value lives for a moment only. Then no other write has its key.</param>
internal sealed record SentWrite(
    string Key, string Value, WriteFate Fate, long? Version, long? Term, long BegunAt, long EndedAt, bool IsShort = false);
