using System.Threading.Channels;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Records which of this node's clients cache which keys. A key is registered before it is read, and invalidated after
/// a change to it becomes visible, so a client always learns that a cached value is stale. Thread-safe.
/// </summary>
/// <remarks>
/// The table has an account of its own in the memory budget. When it is evicted, or has taken a quarter of the budget,
/// all caches are invalidated, and no client is disconnected.
/// </remarks>
internal sealed class TrackingTable
{
    private const int MaxQueuedEntries = 10_000;
    private const int RegistrationOverheadBytes = 200; // An estimate, per client and key.

    private readonly MemoryBudget _budget;
    private readonly Lock _lock = new();
    private readonly HashSet<TrackingClient> _clients = [];
    private readonly HashSet<TrackingClient> _broadcastClients = [];
    private readonly HashSet<TrackingClient> _redirectingClients = [];

    // For each key its readers, each with the number of the last write that preceded its latest read of the key.
    private readonly Dictionary<ByteString, Dictionary<TrackingClient, long>> _clientsByKey = new(KeyComparer.Instance);

    // The callers of CatchUpAsync, by the _processedCount that they wait for.
    private readonly PriorityQueue<TaskCompletionSource, long> _waiters = new();

    // The log entries that have become visible. Null means that any key may have changed.
    private readonly Channel<Entry?> _visibleEntries = Channel.CreateBounded<Entry?>(MaxQueuedEntries);
    private volatile int _clientCount;
    private volatile bool _hasDroppedEntries;
    private long _enqueuedCount;
    private long _processedCount;
    private long _bytes;
    private long _registrationCount;
    private MemoryAccount? _account; // Null while the table is empty.
    private MemoryCharge _charge;

    public TrackingTable(NodeStore store, MemoryBudget budget)
    {
        _budget = budget;
        store.State.Observe(EnqueueVisibleEntry, isNeeded: () => _clientCount > 0);
    }

    /// <summary>Starts tracking for a client, or picks up its new options.</summary>
    public void Add(TrackingClient client)
    {
        lock (_lock)
        {
            _clients.Add(client);
            _clientCount = _clients.Count;
            if (client.Prefixes is not null)
            {
                _broadcastClients.Add(client);
            }

            if (client.Redirect is not null)
            {
                _redirectingClients.Add(client);
            }
        }
    }

    /// <summary>Moves the redirects to a client whose proxy has connected it to this node once more.</summary>
    /// <param name="target">The queue of the client's new connection.</param>
    public void RestoreRedirects(InvalidationQueue target)
    {
        lock (_lock)
        {
            foreach (var client in _redirectingClients)
            {
                client.RestoreRedirect(target);
            }
        }
    }

    /// <summary>Stops tracking for a client. Its key registrations are removed lazily, when the keys change.</summary>
    public void Remove(TrackingClient client)
    {
        lock (_lock)
        {
            _clients.Remove(client);
            _broadcastClients.Remove(client);
            _redirectingClients.Remove(client);
            _clientCount = _clients.Count;
            if (_clients.Count == 0)
            {
                InvalidateAll(); // Changes are no longer observed, so nothing else would empty the table.
            }
        }

        client.Stop();
    }

    /// <summary>
    /// Registers a key that a client is about to read. If the table is full, all caches are invalidated.
    /// </summary>
    /// <param name="lastWriteNumber">The client's <see cref="InvalidationQueue.LastWriteNumber"/>.</param>
    /// <returns>False if the key was already registered for this client.</returns>
    public bool TrackKey(TrackingClient client, ReadOnlyMemory<byte> key, long lastWriteNumber)
    {
        lock (_lock)
        {
            if (_bytes > _budget.LimitBytes / 4)
            {
                InvalidateAll();
            }

            if (_account is null)
            {
                _account = _budget.Open(static () => "the table of tracked keys", InvalidateAll);
                _charge = new MemoryCharge(_account, MemoryUse.State);
            }

            var lookup = _clientsByKey.GetAlternateLookup<ReadOnlySpan<byte>>();
            if (!lookup.TryGetValue(key.Span, out var readers))
            {
                readers = [];
                lookup[key.Span] = readers;
            }

            var isAdded = !readers.ContainsKey(client);
            readers[client] = lastWriteNumber;
            if (isAdded)
            {
                _registrationCount++;
                _bytes += key.Length + RegistrationOverheadBytes;
                _charge.Set(_bytes);
            }

            return isAdded;
        }
    }

    /// <summary>Counts the tracked keys, the pairs of a key and a client, and the prefixes of all clients.</summary>
    public (int Keys, long Registrations, int Prefixes) Count()
    {
        lock (_lock)
        {
            var prefixCount = _broadcastClients.Sum(client => client.Prefixes!.All.Count);
            return (_clientsByKey.Count, _registrationCount, prefixCount);
        }
    }

    /// <summary>Waits until the invalidations for all entries that are visible now have been queued.</summary>
    public Task CatchUpAsync()
    {
        var count = Interlocked.Read(ref _enqueuedCount);
        lock (_lock)
        {
            if (_processedCount >= count)
            {
                return Task.CompletedTask;
            }

            var caughtUp = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _waiters.Enqueue(caughtUp, count);
            return caughtUp.Task;
        }
    }

    /// <summary>Turns visible log entries into invalidations, until the node stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        try
        {
            await foreach (var entry in _visibleEntries.Reader.ReadAllAsync(stopping))
            {
                Process(entry);
                SetProcessedCount(_processedCount + 1);
            }
        }
        finally
        {
            SetProcessedCount(long.MaxValue);
        }
    }

    // Runs on the replication loop. The barrier publishes the entry before _clientCount is read, so a client that is
    // not counted yet reads the new value and needs no invalidation.
    private void EnqueueVisibleEntry(Entry? entry)
    {
        Interlocked.MemoryBarrier();
        if (_clientCount > 0 && !TryEnqueue(entry))
        {
            _hasDroppedEntries = true;
            TryEnqueue(null); // Wakes RunAsync in case it has just emptied the queue.
        }
    }

    private bool TryEnqueue(Entry? entry)
    {
        var isEnqueued = _visibleEntries.Writer.TryWrite(entry);
        Interlocked.Add(ref _enqueuedCount, isEnqueued ? 1 : 0);
        return isEnqueued;
    }

    private void SetProcessedCount(long count)
    {
        lock (_lock)
        {
            _processedCount = count;
            while (_waiters.TryPeek(out _, out var awaitedCount) && awaitedCount <= count)
            {
                _waiters.Dequeue().SetResult();
            }
        }
    }

    private void Process(Entry? entry)
    {
        if (entry is null or { AffectsUnlistedKeys: true } or { SlotChange: SlotChange.Owner } || _hasDroppedEntries)
        {
            lock (_lock)
            {
                _hasDroppedEntries = false;
                InvalidateAll();
            }

            return;
        }

        // As in Redis, tracking knows keys by name only, whatever their database. Socket threads wait for the lock, so
        // it is not held for a whole entry.
        foreach (var write in entry.SlotChange == SlotChange.None ? entry.GetKeyRows() : [])
        {
            // A copy, because a key that waits for a slow client must not keep the whole entry alive.
            var key = ByteString.CopyFrom(StoredKey.Decode(write.Key).Span);
            lock (_lock)
            {
                Invalidate(key, entry.Writer as TrackedWrite);
            }
        }
    }

    private void Invalidate(ByteString key, TrackedWrite? write)
    {
        if (_clientsByKey.Remove(key, out var readers))
        {
            var removedCount = readers.Count;

            // The writer can cache the reply to a read that followed its write, because that reply follows the
            // invalidation. With NOLOOP there is no invalidation, and the read can be part of the write.
            if (write is not null
                && readers.TryGetValue(write.Client, out var lastWriteNumber)
                && (write.IsNoLoop || lastWriteNumber >= write.Number))
            {
                _clientsByKey[key] = new() { [write.Client] = lastWriteNumber };
                removedCount--;
            }

            _registrationCount -= removedCount;
            _bytes -= removedCount * (key.Length + RegistrationOverheadBytes);
            _charge.Set(_bytes);
        }

        var broadcastClients = _broadcastClients.Where(client => client.Prefixes!.Matches(key));
        foreach (var client in readers is null ? broadcastClients : broadcastClients.Concat(readers.Keys))
        {
            if (client != write?.Client)
            {
                client.Invalidate(key);
            }
            else if (!write.IsNoLoop)
            {
                client.InvalidateOwn(key, write.Number);
            }
        }
    }

    private void InvalidateAll()
    {
        lock (_lock)
        {
            _clientsByKey.Clear();
            _clientsByKey.TrimExcess();
            _bytes = 0;
            _registrationCount = 0;
            _account?.Dispose();
            _account = null;
            foreach (var client in _clients)
            {
                client.Invalidate(null);
            }
        }
    }
}
