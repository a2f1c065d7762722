using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>
/// Does to a store everything that the replication loop and readers do, in a random order on one thread, and checks
/// every read against a <see cref="StoreModel"/>.
/// </summary>
internal sealed class RandomHistory : IDisposable
{
    private const int MaxOpenReads = 5;

    private readonly MemoryDisk _disk = new();
    private readonly Random _random;
    private readonly long _cacheBytes;
    private readonly List<LoggedEntry> _log = [new(new Entry { IsConfig = true }, StoreModel.Empty)]; // By index.
    private readonly HashSet<long> _hiddenIndexes = [];
    private readonly List<OpenRead> _openReads = [];
    private readonly List<(Transaction Txn, StoreModel State)> _pinnedReads = [];
    private readonly Queue<Action> _remainingApplySteps = [];
    private readonly NodeStore _reference = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "node", new Random(0));
    private NodeStore _store;
    private long _applyTarget;
    private long _nowMs = 1;

    public RandomHistory(int seed, long cacheBytes)
    {
        _random = new Random(seed);
        _cacheBytes = cacheBytes;
        _store = Open(_disk);
        _store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
    }

    /// <summary>How many applies have ended without the entries ever being indexed.</summary>
    public int UnindexedApplyCount { get; private set; }

    private long VisibleIndex => _hiddenIndexes.Count == 0 ? _store.State.LastIndex : _hiddenIndexes.Min() - 1;

    private bool IsApplying => _remainingApplySteps.Count > 0;

    /// <summary>Takes one random action.</summary>
    public void Step()
    {
        _nowMs += _random.Next(2);
        Action action = _random.Next(200) switch
        {
            0 when !IsApplying => Reopen,
            1 => InstallSnapshot,
            2 => Truncate,
            < 6 => DeleteExpired,
            < 9 => FollowWithoutReaders,
            < 45 => Write,
            < 95 => MakeVisible,
            < 125 => ContinueApply,
            < 145 => ContinueOpenRead,
            < 160 => ReadPinned,
            _ => Read,
        };
        action();
    }

    public void Dispose()
    {
        _store.Dispose();
        _reference.Dispose();
    }

    private NodeStore Open(MemoryDisk disk)
    {
        var store = NodeStore.Open(new MemoryEngine(disk), "node", _random, cacheBytes: _cacheBytes);
        store.State.MinIngestRows = 50;
        return store;
    }

    private Transaction Begin(KeySource source)
    {
        var txn = new Transaction(source);
        txn.Begin(_nowMs);
        return txn;
    }

    // A transaction must also see its own writes.
    private void Write() => Write(_store);

    private void Write(NodeStore leader)
    {
        var txn = Begin(leader.State.LogTail);
        var state = _log[^1].State;
        for (var i = _random.Next(3) == 0 ? _random.Next(6) : 0; i >= 0; i--)
        {
            state = state.ExecuteRandom(txn, _random);
            if (_random.Next(4) == 0)
            {
                state.AssertKey(txn, StoreModel.PickKey(_random), _random);
            }

            if (_random.Next(10) == 0)
            {
                state.AssertKeyspace(txn);
            }
        }

        Append(leader, txn, state);
    }

    private void DeleteExpired()
    {
        var txn = Begin(_store.State.LogTail);
        var state = _log[^1].State;
        var expired = state.Keys
            .Where(key => !key.Value.IsLive(_nowMs) || !state.Namespaces.Contains(StoreModel.GetNamespace(key.Key)))
            .Select(key => key.Key)
            .ToList();

        var found = ActiveExpiration.FindExpired(_store.State.LogTail, _nowMs, int.MaxValue, out _);
        ActiveExpiration.DeleteExpired(txn, found);

        Assert.Equal(expired, found.Select(key => KeyName.ToText(key)).Order(StringComparer.Ordinal));
        Append(_store, txn, state with { Keys = state.Keys.RemoveRange(expired) });
    }

    // Whatever is unindexed or being applied at the end meets the next random action.
    private void FollowWithoutReaders()
    {
        using var leader = Open(_disk.Copy());
        for (var i = _random.Next(60); i >= 0; i--)
        {
            _store.State.TryStopIndexing();
            Write(leader);
            foreach (var index in _hiddenIndexes.Order().SkipLast(_random.Next(3) / 2).ToList())
            {
                _hiddenIndexes.Remove(index);
                _store.State.MakeVisible(index);
            }

            if (_random.Next(5) == 0)
            {
                UnindexedApplyCount += IsApplying && !_store.State.HasEntriesInCache ? 1 : 0;
                ContinueApply();
            }
        }
    }

    private void Append(NodeStore leader, Transaction txn, StoreModel state)
    {
        txn.CreateEntry();
        Assert.True(txn.Validate(_nowMs));
        if (txn.Entry is not { } entry)
        {
            return;
        }

        entry.SetPosition(term: 1, _store.State.LastIndex + 1);
        var encoded = new EntryBatch { Entries = { entry } }.ToByteString();
        var slice = new LogSlice(entry.Index, 1, encoded);
        leader.State.Add(entry);
        if (leader != _store)
        {
            _store.State.Add(slice);
        }

        _store.Log.Append(slice);
        _store.Commit(null);
        _log.Add(new LoggedEntry(entry, state));
        _hiddenIndexes.Add(entry.Index);
    }

    private void MakeVisible()
    {
        if (_hiddenIndexes.Count > 0)
        {
            var index = _hiddenIndexes.Order().ElementAt(_random.Next(2) * _random.Next(_hiddenIndexes.Count));

            // A change of the catalog is a barrier: it neither overtakes an entry nor is overtaken.
            var barrier = _log.FindLastIndex((int)index, logged => logged.Entry.FindCatalog() is not null);
            _hiddenIndexes.RemoveWhere(hidden => hidden == index || hidden <= barrier);
            _store.State.MakeVisible(index);
        }
    }

    private void ContinueApply()
    {
        if (_remainingApplySteps.TryDequeue(out var step))
        {
            step();
        }
        else if (VisibleIndex > _store.State.AppliedIndex)
        {
            _applyTarget = VisibleIndex;
            _remainingApplySteps.Enqueue(_store.State.BeginApply(_applyTarget, maxEntries: _random.Next(1, 30), out _));
            _remainingApplySteps.Enqueue(EndApply);
        }
    }

    private void EndApply()
    {
        _store.State.EndApply();
        AssertDisk();

        // Leaves with unapplied writes cannot be evicted, so only now must the cache fit its budget.
        if (_store.State.AppliedIndex == _store.State.LastIndex)
        {
            Assert.InRange(_store.State.CacheUsage.UsedBytes, 0, _cacheBytes);
        }
    }

    private void Truncate()
    {
        var committedIndex = Math.Max(_store.State.AppliedIndex, _applyTarget);
        if (committedIndex < _store.State.LastIndex)
        {
            var lastIndex = (int)_random.NextInt64(committedIndex, _store.State.LastIndex);
            _store.Truncate(lastIndex);
            _store.Commit(null);
            _log.RemoveRange(lastIndex + 1, _log.Count - lastIndex - 1);
            _hiddenIndexes.RemoveWhere(index => index > lastIndex);
        }
    }

    // The snapshot comes from a node that has the same log, and has applied all of it.
    private void InstallSnapshot()
    {
        using var leader = Open(_disk.Copy());
        if (leader.State.AppliedIndex == leader.State.LastIndex)
        {
            return;
        }

        leader.State.Apply(leader.State.LastIndex, int.MaxValue);
        using var snapshot = leader.OpenSnapshot(chunkBytes: 5_000);
        for (var isLast = false; !isLast;)
        {
            var chunk = snapshot.ReadChunk();
            _store.Snapshots.AddChunk(chunk);
            isLast = chunk.IsLast;
        }

        _store.Commit(null);
        _hiddenIndexes.Clear();
        AssertDisk();
    }

    private void Reopen()
    {
        _store.Dispose();
        _store = Open(_disk);
        _hiddenIndexes.Clear();
        _openReads.Clear();
        _pinnedReads.Clear();
        AssertDisk();
    }

    private void Read()
    {
        var isVisible = _random.Next(2) == 0;
        var txn = Begin(isVisible ? _store.State.Visible : _store.State.LogTail);
        var state = isVisible ? GetVisibleState() : _log[^1].State;
        if (_random.Next(5) == 0)
        {
            state.AssertKeyspace(txn);
            return;
        }

        if (isVisible && _random.Next(10) == 0)
        {
            using var view = _store.State.OpenView(VisibleIndex, prefixOnly: false, _nowMs);
            state.AssertView(view);
            return;
        }

        var key = StoreModel.PickKey(_random);
        var read = new OpenRead(txn, txn.Read(KeyName.Select(txn, key)), state.Find(key, _nowMs));
        if (read.Expected?.Elements is null || _random.Next(4) > 0)
        {
            StoreModel.AssertValue(txn, read.Row, read.Expected, _random);
        }

        if (read.Expected?.Elements is not null && _openReads.Count < MaxOpenReads)
        {
            _openReads.Add(read);
        }
    }

    // Whatever has happened since a transaction read a key, it either reads the elements of that version or gives up.
    private void ContinueOpenRead()
    {
        if (_openReads.Count == 0)
        {
            return;
        }

        var read = _openReads[_random.Next(_openReads.Count)];
        try
        {
            StoreModel.AssertValue(read.Txn, read.Row, read.Expected, _random);
            if (_random.Next(4) == 0)
            {
                _openReads.Remove(read);
            }
        }
        catch (ExecutionInterruptedException)
        {
            _openReads.Remove(read);
        }
    }

    // Whatever has happened since a state was pinned, a transaction reads exactly that state, and never gives up.
    private void ReadPinned()
    {
        if (_pinnedReads.Count < MaxOpenReads)
        {
            var isVisible = _random.Next(2) == 0;
            var pinned = (isVisible ? _store.State.Visible : _store.State.LogTail).Pin();
            var opened = new Transaction(pinned.Source);
            opened.BeginAt(_nowMs * 1_000, pinned);
            _pinnedReads.Add((opened, isVisible ? GetVisibleState() : _log[^1].State));
        }

        var position = _random.Next(_pinnedReads.Count);
        var (txn, state) = _pinnedReads[position];
        if (_random.Next(4) == 0)
        {
            state.AssertKeyspace(txn);
        }
        else
        {
            state.AssertKey(txn, StoreModel.PickKey(_random), _random);
        }

        if (_random.Next(6) == 0)
        {
            txn.Pinned!.Dispose();
            _pinnedReads.RemoveAt(position);
        }
    }

    // Each key is as the last visible entry that wrote it has left it.
    private StoreModel GetVisibleState()
    {
        var state = _log[(int)VisibleIndex].State;
        foreach (var (entry, after) in _log.Skip((int)VisibleIndex + 1))
        {
            if (!_hiddenIndexes.Contains(entry.Index))
            {
                state = entry.GetKeyRows()
                    .Select(write => KeyName.ToText(write.Key.Span))
                    .Aggregate(
                        entry.DeletesAll ? state.WithoutKeys() : state,
                        (visible, key) => visible.WithStored(key, after.Keys.GetValueOrDefault(key)));
            }
        }

        return state;
    }

    // Rule 21: batch sizes, ingestion, snapshots and restarts must leave no trace in the state hash.
    private void AssertHashOfPlainReplay()
    {
        for (var index = _reference.State.LastIndex + 1; index <= _store.State.AppliedIndex; index++)
        {
            _reference.State.Add(Entry.Parser.ParseFrom(_log[(int)index].Entry.ToByteString()));
            _reference.State.MakeVisible(index);
            _reference.State.Apply(index, maxEntries: 1);
        }

        if (_reference.State.AppliedIndex == _store.State.AppliedIndex)
        {
            var expected = _reference.State.PrepareHash(default, long.MaxValue)();
            Assert.Equal(expected, _store.State.PrepareHash(default, long.MaxValue)());
        }
    }

    // The disk must hold one row per key, per element and per TTL, and nothing else but the catalog.
    private void AssertDisk()
    {
        AssertHashOfPlainReplay();
        var expected = _log[(int)_store.State.AppliedIndex].State.Keys;
        var rows = _disk[_store.State.Family];
        var indexRowCount = rows.LowerBound([ExpiryIndexRow.Marker + 1]);
        Assert.Equal(
            expected.Where(key => key.Value.ExpiresAtMs > 0)
                .OrderBy(key => StoreModel.GetNamespace(key.Key))
                .ThenBy(key => key.Value.ExpiresAtMs)
                .Select(key => ExpiryIndexRow.CreateName(key.Value.ExpiresAtMs, KeyName.ToBytes(key.Key))),
            Enumerable.Range(0, indexRowCount).Select(position => rows[position].Key[1..]));
        var catalogRowCount = rows.Get(DatabaseCatalog.RowKey) is null ? 0 : 1;
        Assert.Equal(
            expected.Values.Sum(value => 1 + (value.Elements?.Count ?? 0)),
            rows.Count - indexRowCount - catalogRowCount);

        var counts = StoredCounts.Load(new MemoryEngine(_disk), _store.State.AppliedIndex, out var hasSizes);
        Assert.True(hasSizes);
        Assert.Equal(
            expected.GroupBy(key => StoreModel.GetNamespace(key.Key), key => key.Value.ExpiresAtMs)
                .Select(ns => (ns.Key, ns.LongCount(), ns.LongCount(expiresAtMs => expiresAtMs > 0))),
            counts.Namespaces.Order().Select(ns => (ns, counts[ns].Keys, counts[ns].KeysWithExpiry)));
    }

    /// <param name="State">The keyspace after the entry.</param>
    private sealed record LoggedEntry(Entry Entry, StoreModel State);

    /// <summary>A transaction that has read a key, and may read the key's elements at any later time.</summary>
    private sealed record OpenRead(Transaction Txn, ReadResult Row, ModelValue? Expected);
}
