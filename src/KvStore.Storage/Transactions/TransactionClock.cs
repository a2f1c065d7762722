namespace KvStore.Storage;

/// <summary>The cluster time at which a <see cref="Transaction"/> executes, and how its result depends on it.</summary>
/// <remarks>
/// <para>
/// All expiries are compared with the start time, so nothing expires in the middle of a command or script. The clock
/// records the interval in which those comparisons have the same results: from <see cref="LatestExpiryMs"/> to just
/// before <see cref="NextExpiryMs"/>. A transaction that starts at 1000 and reads keys that expire at 400, 900 and 1500
/// finds only the last, as it would at any time from 900 to 1499. A write must take effect before the upper bound, or
/// run again. For a read on the leader the lower bound matters too: the expiry at 900 is certain only if no write from
/// before 900, which could have renewed that key, is still hidden.
/// </para>
/// <para>It is a mutable structure, to save an allocation per command. Use it in place, and never copy it.</para>
/// </remarks>
/// <param name="startUs">The cluster time, in microseconds.</param>
public struct TransactionClock(long startUs)
{
    private long _firstReadTimestamp;

    /// <summary>The time in microseconds. It is fixed for the transaction.</summary>
    public long StartUs { get; } = startUs;

    /// <summary>The time in milliseconds. Reading it never makes the transaction depend on it.</summary>
    public long StartMs { get; } = startUs / 1_000;

    /// <summary>The last result of <see cref="ReadUs"/>, or 0 if it has not been called.</summary>
    public long LastReadUs { readonly get; private set; }

    /// <summary>The latest expiry that the transaction has found to have passed, or 0 if there is none.</summary>
    public long LatestExpiryMs { readonly get; private set; }

    /// <summary>The earliest expiry of anything that it has found alive; the maximum value if there is none.</summary>
    public long NextExpiryMs { readonly get; set; } = long.MaxValue;

    /// <summary>Whether the result contains the time, as a relative TTL does, so that it can become stale.</summary>
    internal bool IsInResult { readonly get; set; }

    /// <summary>
    /// Returns the time in microseconds, for <c>TIME</c>. It is <see cref="StartUs"/> on first use and then
    /// advances, so that a script that busy-waits for it terminates.
    /// </summary>
    public long ReadUs()
    {
        var timestamp = Stopwatch.GetTimestamp();
        if (LastReadUs == 0)
        {
            _firstReadTimestamp = timestamp;
        }

        IsInResult = true;
        LastReadUs = StartUs + (long)Stopwatch.GetElapsedTime(_firstReadTimestamp, timestamp).TotalMicroseconds;
        return LastReadUs;
    }

    /// <summary>Returns whether a stored key or field has expired, and notes that the result depends on that.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public bool HasExpired(long expiresAtMs)
    {
        if (expiresAtMs > StartMs)
        {
            NextExpiryMs = Math.Min(NextExpiryMs, expiresAtMs);
            return false;
        }

        LatestExpiryMs = Math.Max(LatestExpiryMs, expiresAtMs);
        return expiresAtMs > 0;
    }
}
