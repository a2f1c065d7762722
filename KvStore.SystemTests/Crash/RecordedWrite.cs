namespace KvStore.SystemTests.Crash;

/// <summary>What a client was told of a write.</summary>
internal enum ObservedOutcome
{
    /// <summary>Success, and committed: it survives everything.</summary>
    Committed,

    /// <summary>
    /// Success by its quorum, not committed, or no whole answer, or one that says so: it may stay or vanish.
    /// </summary>
    Unknown,

    /// <summary>Rejected, refused, or never sent: it is nowhere.</summary>
    Rejected,
}

/// <summary>A write with a value that no other write has, and what became of it.</summary>
/// <param name="InvokedAt">Its client's place in the order of all beginnings and ends.</param>
/// <param name="CompletedAt">The place of its end.</param>
/// <param name="ExpiresSoon">Whether the value lives for a moment only. Then no other write has its key.</param>
internal sealed record RecordedWrite(
    string Key,
    string Value,
    ObservedOutcome Outcome,
    long? Version,
    long? Term,
    long InvokedAt,
    long CompletedAt,
    bool ExpiresSoon = false);
