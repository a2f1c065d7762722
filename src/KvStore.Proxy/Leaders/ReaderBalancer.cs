namespace KvStore.Proxy;

/// <summary>
/// Spreads the clients of the reader endpoint evenly over the nearest followers that the leader lists, or puts them on
/// the leader if none is as near. This class is thread-safe.
/// </summary>
/// <remarks>
/// A node that is no longer listed is retired, and its sessions leave at once. One that merely has more than its share
/// keeps serving them until each comes to a point at which a move costs its client nothing.
/// </remarks>
internal sealed class ReaderBalancer(TimeProvider time)
{
    private readonly Lock _gate = new();
    private readonly List<Backend> _backends = [];
    private readonly Dictionary<long, Placement> _placements = []; // By client ID.
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private List<Backend> _preferred = [];
    private NodeClaim? _leader;

    /// <summary>The nodes that have failed a session. Each gets no others until it is resumed.</summary>
    public List<Upstream> Suspended
    {
        get
        {
            lock (_gate)
            {
                return [.. _backends.Where(backend => backend.IsSuspended).Select(backend => backend.Node)];
            }
        }
    }

    /// <summary>Returns the nodes that can have readers, also those of other proxies.</summary>
    public List<Upstream> GetNodes()
    {
        lock (_gate)
        {
            return _backends.ConvertAll(backend => backend.Node);
        }
    }

    /// <summary>Returns the number of clients that are assigned to each node.</summary>
    public List<(string NodeId, int Count)> CountClients()
    {
        lock (_gate)
        {
            return _backends.ConvertAll(backend => (backend.Node.NodeId, backend.Clients.Count));
        }
    }

    /// <summary>Sets the nodes that can serve readers.</summary>
    /// <param name="leader">The one among them that leads, if any.</param>
    public void Update(IReadOnlyCollection<NodeClaim> nodes, NodeClaim? leader)
    {
        lock (_gate)
        {
            var retired = _backends.FindAll(backend => !nodes.Contains(backend.Node.Claim));
            var added = nodes.Except(_backends.Select(backend => backend.Node.Claim)).ToList();
            if (retired is [] && added is [] && leader == _leader)
            {
                return;
            }

            _leader = leader;
            _backends.RemoveAll(retired.Contains);
            _backends.AddRange(added.Select(claim => new Backend(claim, new CancellationTokenSource())));
            Rebalance();
            retired.ForEach(backend => backend.Retire());
        }
    }

    /// <summary>Takes a node's clients away because the proxy cannot use it, or gives it its share again.</summary>
    public void SetSuspended(Upstream node, bool isSuspended)
    {
        lock (_gate)
        {
            if (Find(node) is { } backend && backend.IsSuspended != isSuspended)
            {
                backend.IsSuspended = isSuspended;
                Rebalance();
            }
        }
    }

    /// <summary>Assigns a new client to a node. Dispose the result when the client has left.</summary>
    public Placement Add(long clientId)
    {
        lock (_gate)
        {
            var placement = new Placement(this, clientId);
            _placements.Add(clientId, placement);
            var emptiest = FindEmptiest();
            placement.Assign(emptiest);

            // Short connections, which always find the nodes equally full, take turns.
            if (emptiest is not null && _preferred.Remove(emptiest))
            {
                _preferred.Add(emptiest);
            }

            return placement;
        }
    }

    private Backend? Find(Upstream? node) => _backends.Find(backend => backend.Node == node);

    private Backend? FindEmptiest() => _preferred.MinBy(backend => backend.Clients.Count);

    private void Rebalance()
    {
        var ranks = _backends.GroupBy(backend => (
            backend.IsSuspended,
            backend.Node.Claim.Proximity,
            IsSpared: !backend.IsSuspended && backend.Node.Claim == _leader));
        _preferred = ranks.MinBy(rank => rank.Key)?.ToList() ?? [];

        // Clients that are opened together are often equally busy, so those that move are a random sample.
        var placements = _placements.Values.Shuffle().ToList();
        foreach (var placement in placements)
        {
            // A pinned client stays for as long as its connection to the node lasts.
            var allowed = placement is { IsPinned: true, Attached: not null } ? _backends : _preferred;
            if (placement.Backend is null || !allowed.Contains(placement.Backend))
            {
                placement.Assign(FindEmptiest());
            }
        }

        foreach (var placement in placements.Where(placement => !placement.IsPinned))
        {
            var emptiest = FindEmptiest();
            if (placement.Backend?.Clients.Count > emptiest?.Clients.Count + 1)
            {
                placement.Assign(emptiest);
            }
        }

        Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
    }

    private async ValueTask<Upstream?> WaitAsync(Placement placement, TimeSpan timeout, CancellationToken canceled)
    {
        var changed = Volatile.Read(ref _changed).Task;
        if (placement.Current is null)
        {
            await changed.WaitAsync(timeout, time, canceled).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return placement.Current;
    }

    /// <summary>Where one client belongs.</summary>
    internal sealed class Placement(ReaderBalancer balancer, long clientId) : IRoute, IDisposable
    {
        private volatile Backend? _backend;
        private volatile Placement? _redirect;
        private HashSet<Placement>? _redirecting; // The clients whose invalidations this one receives.
        private Action? _leave;

        public Upstream? Current => (_redirect?._backend ?? _backend)?.Node;

        /// <summary>The node that serves the client now; null between two nodes.</summary>
        public Upstream? Attached { get; private set; }

        /// <summary>Whether the client receives the invalidations of others, which must be on its node.</summary>
        public bool IsPinned => _redirecting is { Count: > 0 };

        internal Backend? Backend => _backend;

        public ValueTask<Upstream?> WaitAsync(TimeSpan timeout, CancellationToken cancellationToken) =>
            balancer.WaitAsync(this, timeout, cancellationToken);

        /// <summary>Notes that the session has attached to a node, or with null that it has left it.</summary>
        /// <param name="leave">Makes the session leave that node at once. It is called on the thread pool.</param>
        public void SetAttached(Upstream? node, Action? leave = null)
        {
            lock (balancer._gate)
            {
                Attached = node;
                _leave = leave;
                if (IsPinned && (node is not null || _backend is { IsSuspended: true }))
                {
                    Assign(balancer.Find(node) ?? balancer.FindEmptiest());
                }

                // The invalidations of a client that stayed behind would go nowhere.
                foreach (var client in _redirecting ?? [])
                {
                    if (client.Attached != Current && client._leave is { } follow)
                    {
                        ThreadPool.QueueUserWorkItem(_ => follow());
                    }
                }
            }
        }

        /// <summary>Keeps the client beside the target of its <c>CLIENT TRACKING REDIRECT</c>, if any.</summary>
        /// <returns>False if there is no such client, in which case an earlier target remains.</returns>
        public bool TryFollow(long redirectId)
        {
            lock (balancer._gate)
            {
                if (redirectId != 0 && !balancer._placements.ContainsKey(redirectId))
                {
                    return false;
                }

                _redirect?._redirecting!.Remove(this);
                _redirect = balancer._placements.GetValueOrDefault(redirectId);
                if (_redirect is { } target)
                {
                    target._redirecting ??= [];
                    target._redirecting.Add(this);
                    target.Assign(balancer.Find(target.Attached) ?? target._backend);
                }

                return _redirect is not null;
            }
        }

        public void Dispose()
        {
            lock (balancer._gate)
            {
                balancer._placements.Remove(clientId);
                _redirect?._redirecting!.Remove(this);
                Assign(null);
            }
        }

        internal void Assign(Backend? backend)
        {
            _backend?.Clients.Remove(this);
            _backend = backend;
            backend?.Clients.Add(this);
        }
    }

    internal sealed class Backend(NodeClaim claim, CancellationTokenSource retirement)
    {
        // A read can be repeated anywhere, so no session waits for the replies of a retired node.
        public Upstream Node { get; } = new(claim, retirement.Token) { HasVanished = true };

        public HashSet<Placement> Clients { get; } = [];

        public bool IsSuspended { get; set; }

        // The callbacks run on the thread pool, outside the lock.
        public void Retire() => retirement.CancelAfter(TimeSpan.Zero);
    }
}
