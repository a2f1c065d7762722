using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>An in-memory disk on which a crash loses a random suffix of the batches since the last fsync.</summary>
internal sealed class MemoryDisk
{
    private readonly List<List<DiskChange>> _unsynced = [];
    private readonly Stack<ReplacedRows> _replaced = []; // One for each unsynced change.
    private SortedRows[] _families = [.. Enum.GetValues<ColumnFamily>().Select(_ => new SortedRows())];

    public DiskDefects Defects { get; } = new();

    /// <inheritdoc cref="IDataDirectory.IsRebuilding"/>
    public bool IsRebuilding { get; set; }

    /// <summary>The argument of the latest <see cref="IStorageEngine.ObserveLoad"/>.</summary>
    public Func<bool>? IsNodeBusy { get; set; }

    /// <summary>Called at each fsync to choose its outcome.</summary>
    public Func<SyncOutcome> NextSync { get; set; } = () => SyncOutcome.Succeeds;

    /// <summary>Called for each batch when it becomes durable.</summary>
    public Action<List<DiskChange>> OnBatchDurable { get; set; } = _ => { };

    /// <summary>Called before each blocking point lookup.</summary>
    public Action OnRead { get; set; } = () => { };

    /// <summary>Called when a blocking point lookup has its result, before it returns.</summary>
    public Action OnReadCompleted { get; set; } = () => { };

    /// <inheritdoc cref="IStorageEngine.BulkLoad"/>
    public BulkLoad BulkLoad { get; set; }

    /// <summary>The size of the disk; null for no limit.</summary>
    public SimulatedVolume? Volume { get; set; }

    /// <summary>The number of fsyncs, including failed ones.</summary>
    public long SyncCount { get; private set; }

    /// <summary>The number of blocking point lookups.</summary>
    public int ReadCount { get; set; }

    /// <summary>The number of views that have not been disposed.</summary>
    public int OpenViewCount { get; set; }

    /// <summary>The rows of a column family, including unsynced changes.</summary>
    public SortedRows this[ColumnFamily family] => _families[(int)family];

    /// <summary>Creates an independent disk with the same rows.</summary>
    public MemoryDisk Copy() => new() { _families = [.. _families.Select(rows => rows.Copy())] };

    /// <summary>Gives the next fsync the specified outcome. Later ones succeed.</summary>
    public void FailNextSync(SyncOutcome outcome) => NextSync = () =>
    {
        NextSync = () => SyncOutcome.Succeeds;
        return outcome;
    };

    /// <summary>Applies a batch without syncing it.</summary>
    public void Apply(List<DiskChange> batch)
    {
        foreach (var change in batch)
        {
            _replaced.Push(this[change.Family].Apply(change));
        }

        _unsynced.Add(batch);
    }

    /// <summary>Applies a batch, and syncs it together with all earlier batches.</summary>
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

        MakeDurable();
        if (outcome == SyncOutcome.CrashesAfterSync)
        {
            throw new SimulatedCrashException();
        }
    }

    /// <summary>Simulates a power failure, which a random prefix of the unsynced batches survives.</summary>
    public void Crash(Random random)
    {
        var survivorCount = random.Next(_unsynced.Count + 1);
        for (var i = _unsynced.Count - 1; i >= survivorCount; i--)
        {
            foreach (var change in Enumerable.Reverse(_unsynced[i]))
            {
                this[change.Family].Undo(change, _replaced.Pop());
            }
        }

        _unsynced.RemoveRange(survivorCount, _unsynced.Count - survivorCount);
        MakeDurable();
    }

    private void MakeDurable()
    {
        foreach (var batch in _unsynced)
        {
            OnBatchDurable(batch);
        }

        _unsynced.Clear();
        _replaced.Clear();
    }
}
