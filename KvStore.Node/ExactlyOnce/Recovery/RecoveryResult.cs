using KvStore.Node.Execution;

namespace KvStore.Node.ExactlyOnce;

/// <summary>What a leader has learned of a session's unanswered requests. See <see cref="SessionRecovery"/>.</summary>
internal abstract record RecoveryResult
{
    /// <summary>
    /// The requests up to a position have been executed. No earlier attempt has committed a write for a later request,
    /// or ever will, so this attempt executes those.
    /// </summary>
    /// <param name="Position">That position; the answered position if no request has left a receipt.</param>
    /// <param name="Replies">The RESP of their replies, as far as those were logged, by position.</param>
    /// <param name="LastWrite">The entry of the last receipt; null if there is none.</param>
    public sealed record Recovered(long Position, Dictionary<long, byte[]> Replies, WriteResult.Success? LastWrite)
        : RecoveryResult;

    /// <summary>This node does not lead in the attempt's term, or lacks a quorum. A retry can succeed.</summary>
    public sealed record Unavailable : RecoveryResult;

    /// <summary>The entries that may have the receipts are no longer in the log.</summary>
    public sealed record LogCompacted : RecoveryResult;
}
