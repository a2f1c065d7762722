namespace KvStore.Raft;

/// <summary>
/// Estimates how much data the connection to one peer holds when it is busy but has no queue: its bandwidth times its
/// round trip. A window of that size keeps a distant peer busy, and anything more only delays heartbeats (Rule 12).
/// </summary>
/// <remarks>
/// The estimate is that of TCP Vegas (Brakmo and Peterson, 1995). If 4 MiB were in flight with a message that took
/// 400 ms, on a link whose shortest round trip is 100 ms, the link holds 1 MiB, and the rest was waiting. The shortest
/// round trip is never forgotten while the connection lasts, because a lasting queue would otherwise pass for distance.
/// </remarks>
internal sealed class LinkEstimate
{
    private readonly Queue<(long Number, long InflightBytes, TimeSpan SentAt)> _inflight = [];

    /// <summary>The shortest round trip so far; null before the first.</summary>
    public TimeSpan? RoundTrip { get; private set; }

    /// <summary>Twice what the link holds, so that it doubles with each round trip until a queue forms.</summary>
    public long WantedBytes { get; private set; }

    /// <summary>Whether large messages are in flight.</summary>
    public bool IsBusy => _inflight.Count > 0;

    public void ObserveRoundTrip(TimeSpan time) => RoundTrip = TimeSpans.Min(RoundTrip ?? time, time);

    /// <summary>Notes that a message has been sent.</summary>
    /// <param name="number">Its last entry's index, or its chunk number.</param>
    /// <param name="inflightBytes">The size of all that is unacknowledged, this message included.</param>
    public void OnSent(long number, long inflightBytes, TimeSpan now) =>
        _inflight.Enqueue((number, inflightBytes, now));

    /// <summary>Notes that the peer has received all messages up to a number.</summary>
    public void OnAcknowledged(long number, TimeSpan now)
    {
        while (_inflight.TryPeek(out var message) && message.Number <= number)
        {
            _inflight.Dequeue();
            if (RoundTrip is { } shortest && now > message.SentAt)
            {
                WantedBytes = (long)(2 * message.InflightBytes * Math.Min(1, shortest / (now - message.SentAt)));
            }
        }
    }

    /// <summary>Forgets the messages in flight, because they are lost or the numbers start over.</summary>
    public void ForgetInflight() => _inflight.Clear();
}
