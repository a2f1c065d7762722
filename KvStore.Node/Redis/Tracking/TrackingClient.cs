using KvStore.Node.Redis.Connection;
using KvStore.Resp;

namespace KvStore.Node.Redis.Tracking;

/// <summary>
/// A client that keeps what it reads in a memory of its own, and is told when that changes: <c>CLIENT TRACKING</c>. Its
/// connection changes it, and any thread reads it.
/// </summary>
internal sealed class TrackingClient(RedisConnection connection)
{
    private RedisConnection? _connection = connection; // Null when it wants to hear no more: others may know it yet.

    /// <summary>Who is told in its place; null for itself.</summary>
    public RedisConnection? Redirect { get; set; }

    /// <summary>It hears of all keys that begin so; null when it hears of those that it has read.</summary>
    public IReadOnlyList<ByteString>? Prefixes { get; set; }

    /// <summary>Whether it keeps only what it reads behind <c>CLIENT CACHING YES</c>.</summary>
    public bool IsOptIn { get; set; }

    /// <summary>Whether it keeps all but what it reads behind <c>CLIENT CACHING NO</c>.</summary>
    public bool IsOptOut { get; set; }

    /// <summary>Whether it is not told of what it writes itself.</summary>
    public bool IsNoLoop { get; set; }

    /// <summary>What <c>CLIENT CACHING</c> says of the next command; null for nothing.</summary>
    public bool? NextIsKept { get; set; }

    /// <summary>Whether it keeps what the command at hand reads.</summary>
    public bool KeepsReads => Prefixes is null && (NextIsKept ?? !IsOptIn);

    /// <summary>Whether it has read anything to keep.</summary>
    public bool HasKept { get; set; }

    /// <summary>Whether nobody hears what it has to forget.</summary>
    public bool IsRedirectBroken => Redirect?.IsOver == true;

    /// <summary>Tells it to forget a key; any thread.</summary>
    /// <param name="key">Null for all.</param>
    public void Forget(ByteString? key) =>
        (IsRedirectBroken ? _connection : Redirect ?? _connection)?.Forgotten.Add(key);

    /// <summary>
    /// Has it forget all that it keeps before it waits: until its next reply it hears of no change. On its connection's
    /// thread.
    /// </summary>
    public void ForgetKept()
    {
        if (Redirect is null && (HasKept || Prefixes is not null))
        {
            HasKept = false;
            Forget(null);
            _connection?.Forgotten.Tell(_connection);
        }
    }

    /// <summary>It hears no more. Who was told in its place forgets all.</summary>
    public void End()
    {
        Redirect?.Forgotten.Add(null);
        _connection = null;
        Redirect = null;
    }
}

/// <summary>The keys that a client has to forget, until its connection says so.</summary>
/// <param name="wake">Has the connection do that; any thread.</param>
internal sealed class InvalidationQueue(Action wake)
{
    private const int Max = 10_000; // With more, it has to forget all (BOUNDED).

    private readonly Lock _gate = new();
    private List<ByteString> _keys = [];
    private bool _isAll;

    /// <summary>Whether there are any; any thread.</summary>
    public bool Any => Volatile.Read(ref _isAll) || Volatile.Read(ref _keys).Count > 0;

    /// <param name="key">Null for all.</param>
    public void Add(ByteString? key)
    {
        lock (_gate)
        {
            var isAwake = Any;
            _isAll |= key is null || _keys.Count == Max;
            if (!_isAll)
            {
                _keys.Add(key!);
            }

            if (isAwake)
            {
                return;
            }
        }

        ThreadPool.UnsafeQueueUserWorkItem(static wake => wake(), wake, preferLocal: false);
    }

    /// <summary>Tells the client, behind all replies that may have what the keys held before.</summary>
    public void Tell(RedisConnection connection)
    {
        if (!Any)
        {
            return;
        }

        Reply keys;
        lock (_gate)
        {
            keys = _isAll ? Reply.Null : _keys.Select(key => (Reply)key.Memory).ToArray();
            _keys = [];
            _isAll = false;
        }

        if (connection.Replies.IsResp3)
        {
            connection.Replies.Add(connection.Tracker is { IsRedirectBroken: true, Redirect.Id: var id }
                ? Reply.Push("tracking-redir-broken", id)
                : Reply.Push("invalidate", keys));
        }
        else if (connection.IsListening)
        {
            connection.Replies.Add(Reply.Push("message", "__redis__:invalidate", keys));
        }
    }
}
