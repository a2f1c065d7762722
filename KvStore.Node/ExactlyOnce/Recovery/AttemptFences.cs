using KvStore.Node.Runtime;
using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Keeps an attempt that its proxy has given up from writing. Used only on the replication loop, except where noted.
/// </summary>
/// <remarks>
/// Suppose that attempt 1 sends an <c>INCR</c>, which is delayed in the network or in this node's queue. The proxy
/// gives up and makes attempt 2, whose recovery finds no receipt, so the <c>INCR</c> is executed. If the delayed copy
/// were executed too, the counter would grow twice. The recovery therefore first sets a <i>fence</i>: the lowest
/// attempt number of the session that may still write.
/// <para>
/// An attempt can write only in the term that it names, so a new term stops all earlier attempts at once. A fence is
/// needed only for a recovery within one term, which is why fences are neither logged nor replicated.
/// </para>
/// </remarks>
internal sealed class AttemptFences(RaftStatus raft, ClusterTime clock)
{
    private const int MaxCount = 100_000;

    // Far longer than TCP retransmits a request. A connection that is still open is closed within seconds.
    private static readonly TimeSpan Retention = TimeSpan.FromHours(1);
    private static readonly TimeSpan CleanupInterval = TimeSpan.FromMinutes(1);

    // By session: the first attempt that may write, and when the fence was set.
    private readonly ConcurrentDictionary<long, (long Number, TimeSpan SetAt)> _fences = [];
    private int _count; // Cheaper than the dictionary's.
    private long _term;
    private TimeSpan _nextCleanupAt;

    /// <summary>
    /// Returns whether a command of an attempt may take its place in the order of writes. Once false, it stays false,
    /// so that no request of a session takes effect after an earlier one was refused.
    /// </summary>
    public bool Admits(ReceiptWriter receipts)
    {
        var attempt = receipts.Attempt;
        receipts.IsFenced |= attempt.Term != raft.Term || (_count > 0 && IsSuperseded(attempt));
        return !receipts.IsFenced;
    }

    /// <summary>Returns whether a later attempt of the session has arrived. Thread-safe.</summary>
    public bool IsSuperseded(RelayAttempt attempt) =>
        _fences.TryGetValue(attempt.SessionId, out var fence) && attempt.Number < fence.Number;

    /// <summary>Refuses the commands of the session's earlier attempts from now on.</summary>
    /// <returns>
    /// False if the attempt must not proceed: there are too many fences, or a later attempt has already set one.
    /// </returns>
    public bool TryFenceBefore(RelayAttempt attempt)
    {
        if (_term != raft.Term || clock.Elapsed >= _nextCleanupAt)
        {
            RemoveObsolete();
        }

        var isNew = !_fences.ContainsKey(attempt.SessionId);
        if (isNew ? _count == MaxCount : IsSuperseded(attempt))
        {
            return false;
        }

        _fences[attempt.SessionId] = (attempt.Number, clock.Elapsed);
        _count += isNew ? 1 : 0;
        return true;
    }

    private void RemoveObsolete()
    {
        // A new term makes every fence obsolete.
        var oldestKept = _term == raft.Term ? clock.Elapsed - Retention : TimeSpan.MaxValue;
        foreach (var fence in _fences.Where(fence => fence.Value.SetAt < oldestKept))
        {
            _fences.TryRemove(fence);
            _count--;
        }

        _term = raft.Term;
        _nextCleanupAt = clock.Elapsed + CleanupInterval;
    }
}
