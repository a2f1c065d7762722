using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The process dies here and now. Nothing in the product catches this.</summary>
internal sealed class SimulatedCrashException : Exception;

/// <summary>The disk fails once.</summary>
internal sealed class SimulatedDiskErrorException() : StorageException("a simulated I/O error.");

/// <summary>What becomes of one fsync.</summary>
internal enum SyncOutcome
{
    Succeeds,

    /// <summary>An error; whether the batch is on disk shows at the next start.</summary>
    Fails,

    /// <summary>The process dies before the batch is safe.</summary>
    CrashesBeforeSync,

    /// <summary>The process dies when the batch is safe and before anybody knows.</summary>
    CrashesAfterSync,
}

/// <summary>A row of a family.</summary>
internal readonly record struct DiskRow(byte[] Key, byte[] Value);

internal enum DiskChangeKind
{
    Put,
    Delete,
    DeleteRange,
}

/// <summary>One change of a batch; of a range, the value is its end.</summary>
internal readonly record struct DiskChange(DiskChangeKind Kind, ColumnFamily Family, byte[] Key, byte[] Value);

/// <summary>
/// A disk that forgets what was not synced: at a crash some of the batches since the last fsync are lost, always from
/// the newest backwards.
/// </summary>
internal sealed class MemoryDisk
{
    private SortedRows[] _families = [.. Enum.GetValues<ColumnFamily>().Select(_ => new SortedRows())];
    private readonly List<(List<DiskChange> Batch, List<Action> Undo)> _unsynced = [];

    /// <summary>Decides on each fsync.</summary>
    public Func<SyncOutcome> NextSync { get; set; } = () => SyncOutcome.Succeeds;

    /// <summary>Called for each batch that has become safe.</summary>
    public Action<List<DiskChange>> OnBatchDurable { get; set; } = _ => { };

    /// <summary>Called before a key is looked for.</summary>
    public Action OnRead { get; set; } = () => { };

    /// <summary>How many fsyncs there were.</summary>
    public long SyncCount { get; private set; }

    /// <summary>How often a key was looked for on it.</summary>
    public int ReadCount { get; set; }

    /// <summary>How many views of it nobody has closed.</summary>
    public int OpenViewCount { get; set; }

    /// <summary>Another disk with what is on this one.</summary>
    public MemoryDisk Copy() => new() { _families = [.. _families.Select(rows => rows.Copy())] };

    /// <summary>The rows of a family, synced or not.</summary>
    public SortedRows this[ColumnFamily family] => _families[(int)family];

    /// <summary>Applies a batch without syncing it.</summary>
    public void Apply(List<DiskChange> batch)
    {
        var undo = new List<Action>();
        foreach (var change in batch)
        {
            this[change.Family].Apply(change, undo);
        }

        _unsynced.Add((batch, undo));
    }

    /// <summary>Applies a batch, and syncs it with all that came before.</summary>
    public void ApplyAndSync(List<DiskChange> batch)
    {
        var outcome = NextSync();
        SyncCount++;
        Apply(batch);
        switch (outcome)
        {
            case SyncOutcome.Fails:
                throw new SimulatedDiskErrorException();
            case SyncOutcome.CrashesBeforeSync:
                throw new SimulatedCrashException();
        }

        Harden();
        if (outcome == SyncOutcome.CrashesAfterSync)
        {
            throw new SimulatedCrashException();
        }
    }

    /// <summary>The power goes: of what was not synced only a beginning is left.</summary>
    public void Crash(Random random)
    {
        var kept = random.Next(_unsynced.Count + 1);
        for (var i = _unsynced.Count - 1; i >= kept; i--)
        {
            var undo = _unsynced[i].Undo;
            undo.Reverse();
            undo.ForEach(action => action());
        }

        _unsynced.RemoveRange(kept, _unsynced.Count - kept);
        Harden();
    }

    private void Harden()
    {
        _unsynced.ForEach(unsynced => OnBatchDurable(unsynced.Batch));
        _unsynced.Clear();
    }
}

/// <summary>Rows in the order of their keys.</summary>
internal sealed class SortedRows
{
    private static readonly IComparer<DiskRow> ByKey =
        Comparer<DiskRow>.Create((a, b) => a.Key.AsSpan().SequenceCompareTo(b.Key));

    private readonly List<DiskRow> _rows = [];

    public int Count => _rows.Count;

    public DiskRow this[int at] => _rows[at];

    /// <summary>Where the first row at or after a key is.</summary>
    public int LowerBound(ReadOnlySpan<byte> key)
    {
        var at = _rows.BinarySearch(new DiskRow(key.ToArray(), []), ByKey);
        return at < 0 ? ~at : at;
    }

    /// <summary>The value under a key; null when there is none.</summary>
    public byte[]? Get(ReadOnlySpan<byte> key)
    {
        var at = LowerBound(key);
        return at < Count && key.SequenceEqual(_rows[at].Key) ? _rows[at].Value : null;
    }

    /// <summary>The rows as they are now.</summary>
    public SortedRows Copy()
    {
        var copy = new SortedRows();
        copy._rows.AddRange(_rows);
        return copy;
    }

    /// <summary>Deletes rows at once and for good. The first stays now and then, as if its file were in use.</summary>
    public void DeleteBefore(ReadOnlySpan<byte> end)
    {
        var first = Count % 2;
        _rows.RemoveRange(first, Math.Max(0, LowerBound(end) - first));
    }

    /// <summary>Makes a change, and notes how to take it back.</summary>
    public void Apply(DiskChange change, List<Action> undo)
    {
        var at = LowerBound(change.Key);
        var isThere = at < Count && change.Key.AsSpan().SequenceEqual(_rows[at].Key);
        var end = change.Kind == DiskChangeKind.DeleteRange ? Math.Max(at, LowerBound(change.Value))
            : isThere ? at + 1
            : at;
        var before = _rows.GetRange(at, end - at);
        _rows.RemoveRange(at, end - at);
        if (change.Kind == DiskChangeKind.Put)
        {
            _rows.Insert(at, new DiskRow(change.Key, change.Value));
        }

        undo.Add(() =>
        {
            if (change.Kind == DiskChangeKind.Put)
            {
                _rows.RemoveAt(LowerBound(change.Key));
            }

            _rows.InsertRange(LowerBound(change.Key), before);
        });
    }
}
