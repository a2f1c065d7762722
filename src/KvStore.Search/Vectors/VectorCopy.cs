namespace KvStore.Search;

/// <summary>
/// A node's copy of the vectors of one field, in memory that the cache lends. The queries load it and bring it up to
/// date, and a background thread links it into a graph. Thread-safe.
/// </summary>
/// <remarks>
/// The rows stay the truth. The copy is right for every key that no entry after <c>_version</c> has written, and the
/// <see cref="RowJournal"/> names the others, which a query reads from its rows. So a query sees exactly its state,
/// whether that is older or newer than the copy. A new journal, as after a truncation of the log, makes the copy
/// compare all rows again, which keeps the links of those that are the same.
/// </remarks>
internal sealed class VectorCopy(Field field, KeySource store) : IDisposable
{
    private const int MaxChangedKeys = 128; // With more, a query waits for its turn to update the copy.
    private const int LoanStepBytes = 256 << 10;
    private const int NanosecondsPerRow = 1_000;

    private readonly ReaderWriterLockSlim _lock = new();
    private readonly byte[] _head = [(byte)field.Number];
    private RowJournal? _journal;
    private long _version;
    private ReadOnlyMemory<byte>? _nextName; // While the rows are being loaded: where that goes on.
    private HashSet<int> _unseenSlots = []; // Those from before the load whose keys it has yet to meet.
    private long _loanBytes;
    private int _users = 1; // Its store, and the queries that are using it.

    public VectorSlots Slots { get; private set; } = new(field.Space!);

    /// <summary>Null for a <c>FLAT</c> field.</summary>
    public VectorGraph? Graph { get; private set; }

    public long Bytes => Volatile.Read(ref _loanBytes);

    /// <summary>Whether the cache could not spare enough. The copy is then empty for good.</summary>
    public bool IsRefused { get; private set; }

    /// <summary>Adds a user, unless the last has gone. <see cref="Dispose"/> removes one.</summary>
    public bool TryAddUser()
    {
        for (var users = Volatile.Read(ref _users); users > 0; users = Volatile.Read(ref _users))
        {
            if (Interlocked.CompareExchange(ref _users, users + 1, users) == users)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Removes a user, and with the last gives the memory back.</summary>
    public void Dispose()
    {
        if (Interlocked.Decrement(ref _users) == 0)
        {
            _loanBytes = store.ResizeCacheLoan(_loanBytes, 0);
            _lock.Dispose();
        }
    }

    /// <summary>Runs a search on the copy, which does not change meanwhile.</summary>
    /// <param name="search">Receives the keys for which the copy may differ from the rows.</param>
    /// <returns>False if the copy is of no use for these rows, and the search has not run.</returns>
    public bool TrySearch(IndexRows rows, Meter meter, Action<HashSet<ReadOnlyMemory<byte>>> search)
    {
        if (IsRefused || rows.GetJournal(IndexTree.Vectors) is not { } journal)
        {
            return false;
        }

        UpdateIfBehind(rows, journal, meter);
        if (!_lock.TryEnterReadLock(0))
        {
            meter.Enter(_lock.TryEnterReadLock);
        }

        try
        {
            var names = FindChanged(journal, Math.Min(_version, rows.Version), int.MaxValue);
            if (names is not null)
            {
                meter.Charge((long)NanosecondsPerRow * names.Count);
                var changed = names.Select(name => (ReadOnlyMemory<byte>)name)
                    .Concat(rows.GetUnloggedNames(IndexTree.Vectors))
                    .Where(name => name.Span.StartsWith(_head));
                search(new(changed.Select(name => name[_head.Length..]), KeyComparer.Instance));
            }

            return names is not null;
        }
        finally
        {
            _lock.ExitReadLock();
        }
    }

    /// <summary>Links one vector into the graph, or returns false if none needs it. One thread calls it.</summary>
    public bool TryLinkNext()
    {
        _lock.EnterReadLock();
        try
        {
            return Graph?.TryLinkNext() == true;
        }
        finally
        {
            _lock.ExitReadLock();
        }
    }

    // Returns null unless the copy is loaded, and the journal reaches back to the version.
    private List<byte[]>? FindChanged(RowJournal journal, long version, int maxCount) =>
        _journal == journal && _nextName is null && !IsRefused ? journal.GetWrittenAfter(version, maxCount) : null;

    // The fields are read without the lock, and so are only a hint.
    private void UpdateIfBehind(IndexRows rows, RowJournal journal, Meter meter)
    {
        var changed = FindChanged(journal, _version, MaxChangedKeys);
        if (changed is [] || (changed is not null && rows.Version <= _version))
        {
            return;
        }

        if (!_lock.TryEnterWriteLock(0))
        {
            if (changed is { Count: < MaxChangedKeys })
            {
                return;
            }

            meter.Enter(_lock.TryEnterWriteLock);
        }

        try
        {
            Update(rows, journal, meter);
        }
        finally
        {
            _lock.ExitWriteLock();
        }
    }

    // Any read can end the query. What has been done until then stays, and the next one goes on from there.
    private void Update(IndexRows rows, RowJournal journal, Meter meter)
    {
        if (IsRefused || journal.GetWrittenAfter(rows.Version, maxCount: 0) is null)
        {
            return;
        }

        _version = Math.Min(_version, rows.Version);
        if (_journal != journal || journal.GetWrittenAfter(_version, int.MaxValue) is not { } changed)
        {
            _journal = journal;
            _version = rows.Version;
            _nextName = _head;
            _unseenSlots = [.. Enumerable.Range(0, Slots.Count).Where(slot => Slots.GetKey(slot) is not null)];
            changed = [];
        }

        var logged = rows.OpenLogged(IndexTree.Vectors);
        var finder = new RowFinder(meter.Transaction, logged);
        foreach (var name in changed.Where(name => name.AsSpan().StartsWith(_head) && !IsRefused))
        {
            Set(name.AsMemory(_head.Length), finder.Find(name, []), meter);
        }

        _version = rows.Version;
        if (_nextName is { } start)
        {
            Load(logged, start, meter);
        }
    }

    private void Load(OrderedRows logged, ReadOnlyMemory<byte> start, Meter meter)
    {
        logged.BypassCache();
        foreach (var row in logged.Scan(KeyRange.WithPrefix(_head) with { Start = start }))
        {
            if (IsRefused)
            {
                return;
            }

            _nextName = row.Key;
            Set(row.Key[_head.Length..], row.Value, meter);
        }

        meter.ThrowIfTooLarge();
        foreach (var slot in _unseenSlots)
        {
            Slots.Free(slot);
        }

        _unseenSlots = [];
        _nextName = null;
    }

    private void Set(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte>? vector, Meter meter)
    {
        meter.Charge(NanosecondsPerRow + Slots.Space.DistanceNanoseconds);
        var found = Slots.Find(key);
        _unseenSlots.Remove(found ?? -1);
        if (vector is not { } bytes)
        {
            if (found is not null)
            {
                Slots.Free(found.Value);
            }
        }
        else if (found is null || !Slots[found.Value].SequenceEqual(bytes.Span))
        {
            var slot = found ?? Slots.Add(key.ToArray());
            bytes.Span.CopyTo(Slots[slot]);
            Graph ??= Slots.Space.HasGraph ? new VectorGraph(Slots) : null;
            Graph?.OnFilled(slot);
            Borrow(Slots.Bytes + (Graph?.Bytes ?? 0));
        }
    }

    private void Borrow(long bytes)
    {
        if (bytes > _loanBytes)
        {
            _loanBytes = store.ResizeCacheLoan(_loanBytes, bytes + LoanStepBytes);
        }

        if (bytes > _loanBytes)
        {
            IsRefused = true;
            Slots = new VectorSlots(Slots.Space);
            Graph = null;
            _unseenSlots = [];
            _loanBytes = store.ResizeCacheLoan(_loanBytes, 0);
        }
    }
}
