namespace KvStore.SystemTests.Crash;

/// <summary>The outcome of a write, as its client observed it.</summary>
internal enum ObservedOutcome
{
    /// <summary>The write was acknowledged as committed, so it must survive every fault.</summary>
    Committed,

    /// <summary>The write may or may not survive: it was uncommitted, timed out, or got no response.</summary>
    Unknown,

    /// <summary>The write was rejected or never sent, so it must not appear anywhere.</summary>
    Rejected,
}

/// <summary>A write with a unique value, and the response that its client received.</summary>
/// <param name="InvokedAt">When the request was sent, on a logical clock that all clients share.</param>
/// <param name="CompletedAt">When the client stopped waiting, on the same clock.</param>
/// <param name="ExpiresSoon">Whether the key expires during the test. No other write uses such a key.</param>
internal sealed record RecordedWrite(
    string Key,
    string Value,
    ObservedOutcome Outcome,
    long? Version,
    long? Term,
    long InvokedAt,
    long CompletedAt,
    bool ExpiresSoon = false);
