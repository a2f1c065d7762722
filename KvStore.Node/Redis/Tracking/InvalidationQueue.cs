using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>The invalidated keys that one connection has yet to send to its client. Thread-safe.</summary>
/// <remarks>
/// The keys that the client has written itself are kept apart until their write is answered, because they are sent
/// together with that reply.
/// </remarks>
/// <param name="clientId">The ID of the client that receives the invalidations.</param>
/// <param name="wakeConnection">Makes the connection drain the queue. Called on the thread pool.</param>
internal sealed class InvalidationQueue(long clientId, MemoryAccount account, Action wakeConnection)
{
    // Bounds the queue. On overflow, one invalidation of the whole cache replaces the queued keys.
    private const int MaxBytes = 1 << 20;
    private const int KeyOverheadBytes = 64;

    private readonly Lock _lock = new();
    private Queue<(long WriteNumber, ByteString Key)>? _ownKeys; // Null if there are none.
    private List<ByteString> _keys = [];
    private long _bytes;
    private long _ownBytes;
    private long _answeredWriteNumber;
    private MemoryCharge _charge = new(account, MemoryUse.Messages);
    private bool _invalidatesAll;
    private volatile bool _hasReleasedOwn; // Then the next reply must not overtake the other keys either.
    private volatile bool _isClosed;

    public long ClientId { get; set; } = clientId;

    /// <summary>The <see cref="RelayAttempt.Number"/>, which orders the connections of a proxy's client.</summary>
    public long AttemptNumber { get; set; }

    /// <summary>Whether the connection has closed, so that nothing drains the queue any more.</summary>
    public bool IsClosed => _isClosed;

    public bool HasPending => Volatile.Read(ref _invalidatesAll) || Volatile.Read(ref _keys).Count > 0;

    /// <summary>Whether <see cref="DrainOwn"/> may return something.</summary>
    public bool HasOwn => Volatile.Read(ref _ownKeys) is not null || _hasReleasedOwn;

    /// <summary>The latest result of <see cref="BeginWrite"/>, or 0.</summary>
    public long LastWriteNumber { get; private set; }

    /// <summary>Numbers the client's next write. Only its connection may call this.</summary>
    public long BeginWrite() => ++LastWriteNumber;

    /// <summary>Notes that the reply to a write is the next one that the client gets.</summary>
    public void OnAnswered(long writeNumber)
    {
        lock (_lock)
        {
            _answeredWriteNumber = writeNumber;
        }
    }

    /// <summary>Queues the invalidation of a key that the client has written, in the order of its writes.</summary>
    public void AddOwn(ByteString key, long writeNumber)
    {
        lock (_lock)
        {
            if (writeNumber > _answeredWriteNumber && _ownBytes <= MaxBytes)
            {
                _ownKeys ??= new();
                _ownKeys.Enqueue((writeNumber, key));
                _ownBytes += key.Length + KeyOverheadBytes;
                _charge.Set(_bytes + _ownBytes);
                return;
            }
        }

        Add(key);
    }

    /// <summary>Queues the invalidation of a key or, for null, of all keys.</summary>
    public void Add(ByteString? key)
    {
        lock (_lock)
        {
            var isAlreadyWoken = HasPending;
            _invalidatesAll |= key is null || _bytes > MaxBytes;
            if (!_invalidatesAll)
            {
                _keys.Add(key!);
                _bytes += key!.Length + KeyOverheadBytes;
                _charge.Set(_bytes + _ownBytes);
            }

            if (isAlreadyWoken)
            {
                return;
            }
        }

        ThreadPool.UnsafeQueueUserWorkItem(static wake => wake(), wakeConnection, preferLocal: false);
    }

    /// <summary>Removes what <see cref="Add"/> has queued.</summary>
    /// <returns>
    /// The payload of each invalidation message: an array with one key, as Redis sends outside broadcast mode, or a
    /// null reply for all keys.
    /// </returns>
    public List<Reply> Drain()
    {
        lock (_lock)
        {
            var payloads = _invalidatesAll ? [Reply.Null] : _keys.ConvertAll(CreatePayload);
            _keys = [];
            _bytes = 0;
            _charge.Set(_ownBytes);
            _invalidatesAll = false;
            _hasReleasedOwn = false;
            return payloads;
        }
    }

    /// <summary>Removes the keys of the client's own writes that have been answered.</summary>
    /// <returns>The payload of each invalidation message.</returns>
    public List<Reply> DrainOwn() => [.. _hasReleasedOwn ? Drain() : [], .. DequeueAnswered().Select(CreatePayload)];

    /// <summary>Queues those keys like any others, because no reply follows with which they could be sent.</summary>
    public void ReleaseOwn()
    {
        foreach (var key in DequeueAnswered())
        {
            _hasReleasedOwn = true;
            Add(key);
        }
    }

    public void Close() => _isClosed = true;

    private static Reply CreatePayload(ByteString key) => new Reply[] { key.Memory };

    private List<ByteString> DequeueAnswered()
    {
        lock (_lock)
        {
            var keys = new List<ByteString>();
            while (_ownKeys is not null && _ownKeys.Peek().WriteNumber <= _answeredWriteNumber)
            {
                var key = _ownKeys.Dequeue().Key;
                keys.Add(key);
                _ownBytes -= key.Length + KeyOverheadBytes;
                if (_ownKeys.Count == 0)
                {
                    _ownKeys = null;
                }
            }

            _charge.Set(_bytes + _ownBytes);
            return keys;
        }
    }
}
