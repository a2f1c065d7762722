namespace KvStore.Node.Redis;

/// <summary>
/// The client-side caching state of a client that has enabled <c>CLIENT TRACKING</c>. Only the client's connection
/// modifies it; any thread may read it.
/// </summary>
/// <param name="ownQueue">The invalidation queue of the client's own connection.</param>
internal sealed class TrackingClient(InvalidationQueue ownQueue)
{
    // Null after tracking has stopped, because the tracking table can refer to this object for longer.
    private InvalidationQueue? _ownQueue = ownQueue;
    private InvalidationQueue? _redirect;

    /// <summary>
    /// The queue of the <c>REDIRECT</c> client, or null if the client receives its own invalidations.
    /// </summary>
    public InvalidationQueue? Redirect
    {
        get => _redirect;
        set => _redirect = value;
    }

    /// <summary>The key prefixes in broadcast mode, or null in the default mode, which tracks the keys read.</summary>
    public PrefixSet? Prefixes { get; set; }

    /// <summary>Whether only reads that follow <c>CLIENT CACHING YES</c> are tracked.</summary>
    public bool IsOptIn { get; set; }

    /// <summary>Whether all reads are tracked except those that follow <c>CLIENT CACHING NO</c>.</summary>
    public bool IsOptOut { get; set; }

    /// <summary>Whether the client's own writes cause no invalidations for it.</summary>
    public bool IsNoLoop { get; set; }

    /// <summary>
    /// The <c>CLIENT CACHING</c> flag for the next command or transaction, or null if there is none.
    /// </summary>
    public bool? CachesNextCommand { get; set; }

    /// <summary>Whether the keys that the current command reads are tracked.</summary>
    public bool TracksReads => Prefixes is null && (CachesNextCommand ?? !IsOptIn);

    /// <summary>Whether the <c>REDIRECT</c> client has disconnected.</summary>
    public bool IsRedirectBroken => Redirect?.IsClosed == true;

    /// <summary>Queues the invalidation of a key or, for null, of all keys. Thread-safe.</summary>
    public void Invalidate(ByteString? key)
    {
        // If the redirect is broken, the entry makes the client's own connection report that.
        var queue = IsRedirectBroken ? _ownQueue : Redirect ?? _ownQueue;
        queue?.Add(key);
    }

    /// <summary>Queues the invalidation of a key that a write of this client has changed. Thread-safe.</summary>
    public void InvalidateOwn(ByteString key, long writeNumber)
    {
        if (Redirect is null)
        {
            _ownQueue?.AddOwn(key, writeNumber);
        }
        else
        {
            Invalidate(key);
        }
    }

    /// <summary>Replaces the <see cref="Redirect"/> if it is an earlier queue of this client ID. Thread-safe.</summary>
    public void RestoreRedirect(InvalidationQueue target)
    {
        if (_redirect is { } earlier
            && earlier.ClientId == target.ClientId
            && earlier.AttemptNumber < target.AttemptNumber)
        {
            Interlocked.CompareExchange(ref _redirect, target, earlier);
            target.Add(null); // What the earlier queue held is lost.
        }
    }

    /// <summary>Stops all invalidations.</summary>
    public void Stop()
    {
        _ownQueue = null;
        Redirect = null;
    }
}
