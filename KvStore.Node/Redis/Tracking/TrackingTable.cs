using System.Threading.Channels;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Redis.Tracking;

/// <summary>
/// Which clients of this node keep which keys. A key is noted before it is read, and whoever has it is told when the
/// node shows a change: so nobody keeps a value that is older than what the node shows.
/// </summary>
internal sealed class TrackingTable
{
    private const int ChangesMax = 10_000;
    private const long BytesMax = 64 << 20;
    private const int OwnBytes = 200; // What the place of a client at a key takes up, more or less.

    private readonly Lock _gate = new();
    private readonly HashSet<TrackingClient> _trackers = [];
    private readonly HashSet<TrackingClient> _listeners = []; // Those among them that hear of whatever changes.
    private readonly Dictionary<ByteString, HashSet<TrackingClient>> _readers = new(KeyComparer.Instance);
    private readonly Channel<Entry?> _changes = Channel.CreateBounded<Entry?>(ChangesMax);
    private volatile int _count;
    private volatile bool _isBehind; // Changes came faster than they could be told.
    private long _bytes;

    public TrackingTable(ReplicationLoop loop) => loop.OnVisible = Take;

    public void Add(TrackingClient tracker)
    {
        lock (_gate)
        {
            _trackers.Add(tracker);
            _count = _trackers.Count;
            if (tracker.Prefixes is not null)
            {
                _listeners.Add(tracker);
            }
        }
    }

    /// <summary>A client wants to hear no more, or is gone. Who was told in its place forgets all.</summary>
    public void Remove(TrackingClient tracker)
    {
        lock (_gate)
        {
            _trackers.Remove(tracker);
            _listeners.Remove(tracker);
            _count = _trackers.Count;
        }

        tracker.End();
    }

    /// <summary>A client is about to read a key, and to keep what it finds.</summary>
    public void Note(TrackingClient tracker, ReadOnlyMemory<byte> key)
    {
        tracker.HasKept = true;
        lock (_gate)
        {
            if (_bytes > BytesMax)
            {
                ForgetAll();
            }

            var byKey = _readers.GetAlternateLookup<ReadOnlySpan<byte>>();
            if (!byKey.TryGetValue(key.Span, out var readers))
            {
                byKey[key.Span] = readers = [];
            }

            _bytes += readers.Add(tracker) ? key.Length + OwnBytes : 0;
        }
    }

    /// <summary>Tells the clients, until the node stops.</summary>
    public async Task TellAsync(CancellationToken stopping)
    {
        await foreach (var entry in _changes.Reader.ReadAllAsync(stopping))
        {
            lock (_gate)
            {
                if (entry is null || _isBehind)
                {
                    _isBehind = false;
                    ForgetAll();
                    continue;
                }

                foreach (var write in ElementRow.GetTopLevelWrites(entry))
                {
                    Forget(write.Key, entry.Writer);
                }
            }
        }
    }

    // On the loop: whoever begins to track from now on reads what is shown already.
    private void Take(Entry? entry)
    {
        Interlocked.MemoryBarrier();
        if (_count > 0 && !_changes.Writer.TryWrite(entry))
        {
            _isBehind = true;
            _changes.Writer.TryWrite(null); // Whoever tells may have done all meanwhile, and waits.
        }
    }

    private void Forget(ByteString key, object? writer)
    {
        if (_readers.Remove(key, out var readers))
        {
            _bytes -= readers.Count * (key.Length + OwnBytes);
        }

        var listeners = _listeners.Where(tracker => tracker.Prefixes!.Any(prefix => key.Span.StartsWith(prefix.Span)));
        foreach (var tracker in listeners.Concat(readers ?? [])
            .Where(tracker => !tracker.IsNoLoop || tracker != writer))
        {
            tracker.Forget(key);
        }
    }

    private void ForgetAll()
    {
        _readers.Clear();
        _bytes = 0;
        foreach (var tracker in _trackers)
        {
            tracker.Forget(null);
        }
    }
}
