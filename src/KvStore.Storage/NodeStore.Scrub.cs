namespace KvStore.Storage;

/// <content>What the scrub and the comparison of state hashes need from the store.</content>
public sealed partial class NodeStore
{
    private static readonly byte[] ComparisonProgressKey = "comparison"u8.ToArray();

    /// <summary>What <see cref="SaveComparisonProgress"/> had stored when the store was opened, if anything.</summary>
    public byte[]? InitialComparisonProgress { get; }

    /// <summary>
    /// The known earlier states of the state machine, oldest first. A snapshot replaces them with those of its sender.
    /// Empty after a restore, and for data that an older release has handled.
    /// </summary>
    public IReadOnlyList<Baseline> Lineage { get; private set; } = [];

    /// <summary>Replaces <see cref="Lineage"/>. It becomes durable with the next <see cref="Commit"/>.</summary>
    public void SetLineage(IReadOnlyList<Baseline> lineage)
    {
        Lineage = lineage;
        SaveHardState(HardState);
    }

    /// <inheritdoc cref="IStorageEngine.ListFiles"/>
    public IReadOnlyList<LiveFile> ListFiles(bool persistMemtables) => _engine.ListFiles(persistMemtables);

    /// <summary>Prepares to hash a range of the state machine as it is now, at the applied index.</summary>
    /// <returns>A function that reads the range on any thread. Call it exactly once: it closes a view.</returns>
    /// <inheritdoc cref="StateHash.Compute"/>
    public Func<StateHash> PrepareHash(ReadOnlyMemory<byte> startKey, long rangeBytes)
    {
        var state = _engine.OpenView(_cache.Family);
        var index = AppliedIndex;
        return () =>
        {
            using (state)
            {
                return StateHash.Compute(state, index, startKey, rangeBytes);
            }
        };
    }

    /// <summary>Stores how far the comparison has come.</summary>
    public void SaveComparisonProgress(ReadOnlySpan<byte> progress, bool sync)
    {
        using var batch = _engine.CreateBatch();
        batch.Put(ColumnFamily.Meta, ComparisonProgressKey, progress);
        _engine.Commit(batch, sync);
    }
}
