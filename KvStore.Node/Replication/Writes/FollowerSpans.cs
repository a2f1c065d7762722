using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Records a follower's spans for sampled writes: <c>append</c> (from receipt to fsync) and <c>simulated lag</c>.
/// </summary>
internal sealed class FollowerSpans(TimeProvider time)
{
    private const int TraceIdBytes = 16;
    private const int SpanIdBytes = 8;

    // Each action records one span.
    private readonly List<Action> _pendingAppendSpans = [];
    private readonly Dictionary<long, Action> _pendingLagSpansByIndex = [];

    /// <summary>Encodes the leader's span for an entry, which the follower uses as the parent of its spans.</summary>
    public static TracedEntry Encode(long index, ActivityContext span)
    {
        var context = new byte[TraceIdBytes + SpanIdBytes];
        span.TraceId.CopyTo(context.AsSpan(0, TraceIdBytes)); // CopyTo requires a destination of the exact size.
        span.SpanId.CopyTo(context.AsSpan(TraceIdBytes));
        return new TracedEntry { Index = index, Context = UnsafeByteOperations.UnsafeWrap(context) };
    }

    /// <summary>Starts timing the sampled entries of a message.</summary>
    /// <param name="message">The leader's message; null for entries that were fetched from another node.</param>
    /// <param name="firstNewIndex">The first entry that the log did not already contain.</param>
    public void OnEntriesReceived(IReadOnlyList<TracedEntry> traced, AppendEntries? message, long firstNewIndex)
    {
        for (var i = 0; i < traced.Count; i++)
        {
            if (traced[i].Index >= firstNewIndex)
            {
                StartSpans(traced[i], message);
            }
        }
    }

    /// <summary>Records the <c>append</c> spans of this iteration's entries, which are now on disk.</summary>
    public void OnPersisted()
    {
        _pendingAppendSpans.ForEach(static record => record());
        _pendingAppendSpans.Clear();
    }

    /// <summary>Records the <c>simulated lag</c> span of an entry that has become visible.</summary>
    public void OnVisible(long index)
    {
        if (_pendingLagSpansByIndex.Count > 0 && _pendingLagSpansByIndex.Remove(index, out var record))
        {
            record();
        }
    }

    /// <summary>Discards the pending spans of the entries after <paramref name="lastIndex"/>.</summary>
    public void Truncate(long lastIndex)
    {
        foreach (var index in _pendingLagSpansByIndex.Keys.Where(index => index > lastIndex).ToList())
        {
            _pendingLagSpansByIndex.Remove(index);
        }
    }

    private static ActivityContext Decode(TracedEntry entry)
    {
        var context = entry.Context.Span;
        return new ActivityContext(
            ActivityTraceId.CreateFromBytes(context[..TraceIdBytes]),
            ActivitySpanId.CreateFromBytes(context[TraceIdBytes..]),
            ActivityTraceFlags.Recorded,
            isRemote: true);
    }

    private void StartSpans(TracedEntry entry, AppendEntries? message)
    {
        var index = entry.Index;
        var parent = Decode(entry);
        var receivedAt = time.GetTimestamp();
        _pendingAppendSpans.Add(() => NodeTracing.Record("append", parent, time.GetElapsedTime(receivedAt), index));

        var lagMs = message?.LagMs?[(int)(index - message.FirstIndex)] ?? 0;
        if (lagMs > 0)
        {
            var lag = TimeSpan.FromMilliseconds(lagMs);
            _pendingLagSpansByIndex[index] = () => NodeTracing.Record("simulated lag", parent, lag, index);
        }
    }
}
