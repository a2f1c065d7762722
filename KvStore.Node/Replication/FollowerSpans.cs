using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>A follower's own part in sampled writes: the spans <c>append</c> and <c>simulated lag</c>.</summary>
internal sealed class FollowerSpans(TimeProvider time)
{
    private readonly List<Action> _atSync = []; // Each records a span.
    private readonly Dictionary<long, Action> _atEndOfLag = []; // By index.

    /// <summary>The span that a follower's own are to hang under, as it is sent.</summary>
    public static TracedEntry Encode(long index, ActivityContext span)
    {
        var context = new byte[24];
        span.TraceId.CopyTo(context.AsSpan(0, 16)); // Each wants a span of exactly its size.
        span.SpanId.CopyTo(context.AsSpan(16));
        return new TracedEntry { Index = index, Context = UnsafeByteOperations.UnsafeWrap(context) };
    }

    /// <summary>Entries have come; those from <paramref name="first"/> on are new.</summary>
    public void OnEntriesReceived(IReadOnlyCollection<TracedEntry> traced, AppendEntries? entries, long first)
    {
        foreach (var entry in traced.Where(entry => entry.Index >= first))
        {
            var index = entry.Index;
            var context = entry.Context.ToByteArray();
            var arrivedAt = time.GetTimestamp();
            var parent = new ActivityContext(
                ActivityTraceId.CreateFromBytes(context.AsSpan(0, 16)),
                ActivitySpanId.CreateFromBytes(context.AsSpan(16)),
                ActivityTraceFlags.Recorded,
                isRemote: true);
            _atSync.Add(() =>
                NodeTracing.Record("append", parent, time.GetUtcNow(), time.GetElapsedTime(arrivedAt), index));
            if (entries?.LagMs?[(int)(index - entries.FirstIndex)] is > 0 and var lagMs)
            {
                _atEndOfLag[index] = () =>
                    NodeTracing.Record(
                        "simulated lag", parent, time.GetUtcNow(), TimeSpan.FromMilliseconds(lagMs), index);
            }
        }
    }

    /// <summary>What has come in this step is on disk.</summary>
    public void OnPersisted()
    {
        _atSync.ForEach(static record => record());
        _atSync.Clear();
    }

    /// <summary>Readers see the entry now.</summary>
    public void OnVisible(long index)
    {
        if (_atEndOfLag.Count > 0 && _atEndOfLag.Remove(index, out var record))
        {
            record();
        }
    }

    public void Truncate(long lastIndex) =>
        _atEndOfLag.Keys.Where(index => index > lastIndex).ToList().ForEach(index => _atEndOfLag.Remove(index));
}
