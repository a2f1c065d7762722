namespace KvStore.Raft;

/// <summary>
/// The log's metadata: its bounds, terms, configuration entries and size. The entries themselves are in the driver's
/// store. Sizes are tracked per batch, which is a run of entries that was appended together.
/// </summary>
/// <remarks>
/// Every change keeps <c>FirstIndex - 1 &lt;= AppliedIndex &lt;= CommitIndex &lt;= LastIndex</c>.
/// Only the last of them can decrease.
/// </remarks>
internal sealed class RaftLog
{
    /// <summary>The approximate size of a configuration entry in the log.</summary>
    public const int ConfigBytes = 32;

    // EndOffset is the total number of bytes appended up to and including the batch.
    private readonly List<(long LastIndex, long EndOffset)> _batches = [];
    private readonly List<ConfigEntry> _configs = [];
    private long _startOffset; // The total number of bytes appended before the first batch.

    public RaftLog(HardState hardState, LogBounds bounds)
    {
        Terms = LogTerms.From(hardState.Terms);
        FirstIndex = bounds.FirstIndex;
        LastIndex = bounds.LastIndex;
        PersistedIndex = bounds.LastIndex;
        AppliedIndex = bounds.AppliedIndex;
        CommitIndex = Math.Max(bounds.AppliedIndex, hardState.CommitIndex);
        foreach (var (lastIndex, bytes) in bounds.Batches)
        {
            AddBatch(lastIndex, bytes);
        }

        _configs.AddRange(hardState.Configs);
    }

    public long FirstIndex { get; private set; }

    public long LastIndex { get; private set; }

    public long PersistedIndex { get; private set; }

    public long CommitIndex { get; private set; }

    public long AppliedIndex { get; private set; }

    public LogTerms Terms { get; private set; }

    /// <summary>
    /// The last configuration before <see cref="FirstIndex"/> and every change since. Entries that only repeat the
    /// previous configuration, such as a new leader's first entry, are omitted.
    /// </summary>
    public IReadOnlyList<ConfigEntry> Configs => _configs;

    /// <summary>The term and index of the last entry.</summary>
    public LogPosition LastPosition => new(Terms.LastTerm, LastIndex);

    /// <summary>The total size of the entries that were ever appended and not truncated.</summary>
    public long EndOffset => StartOffsetOf(_batches.Count);

    /// <summary>Appends a batch of entries.</summary>
    /// <param name="terms">The terms that start in the batch; null for none. Known terms are ignored.</param>
    /// <param name="configs">The configuration entries in the batch; null for none. Known entries are ignored.</param>
    /// <returns>Whether a term or a configuration was added, so that the hard state must be persisted.</returns>
    public bool Append(
        long firstIndex, int count, int bytes, IReadOnlyList<TermStart>? terms, IReadOnlyList<ConfigEntry>? configs)
    {
        Invariant.Check(
            firstIndex == LastIndex + 1, $"Log Matching: cannot append entry {firstIndex} after entry {LastIndex}.");
        LastIndex += count;
        AddBatch(LastIndex, bytes);
        var previousTerms = Terms;
        var previousConfigCount = _configs.Count;
        foreach (var start in terms ?? [])
        {
            Terms = Terms.Append(start);
        }

        AddConfigs(configs ?? []);
        return Terms != previousTerms || _configs.Count > previousConfigCount;
    }

    public void OnPersisted() => PersistedIndex = LastIndex;

    public void CommitTo(long index)
    {
        Invariant.Check(
            CommitIndex <= index && index <= LastIndex,
            $"Leader Completeness: cannot commit {index}; {CommitIndex} is committed and the log ends at {LastIndex}.");
        CommitIndex = index;
    }

    public void AppliedTo(long index)
    {
        Invariant.Check(
            AppliedIndex <= index && index <= CommitIndex,
            $"Convergence: applied up to {index}, but {AppliedIndex} was applied and {CommitIndex} is committed.");
        AppliedIndex = index;
    }

    /// <summary>Replaces all configurations with one that is in effect from an index on, or with none.</summary>
    public void ResetConfig(long index, ClusterConfig? config)
    {
        _configs.Clear();
        if (config is not null)
        {
            _configs.Add(new ConfigEntry(index, config));
        }
    }

    /// <summary>Returns the configuration in effect at an index, or null if there is none yet.</summary>
    public ClusterConfig? ConfigAt(long index) => ConfigEntryAt(index)?.Config;

    /// <summary>Returns the entry of the configuration in effect at an index, or null if there is none yet.</summary>
    public ConfigEntry? ConfigEntryAt(long index) => CountConfigsUpTo(index) is > 0 and var count
        ? _configs[count - 1]
        : null;

    /// <summary>Returns whether a configuration equals the latest one, so that it needs no record of its own.</summary>
    public bool RepeatsLatestConfig(ClusterConfig config) => _configs is [.., { Config: var latest }]
        && config with { Members = latest.Members } == latest // Record equality compares the lists by reference.
        && config.Members.SequenceEqual(latest.Members);

    /// <summary>Returns the configuration changes in an inclusive index range, or null if there are none.</summary>
    public IReadOnlyList<ConfigEntry>? ConfigsBetween(long firstIndex, long lastIndex)
    {
        var start = CountConfigsUpTo(firstIndex - 1);
        var end = CountConfigsUpTo(lastIndex);
        return start < end ? _configs.GetRange(start, end - start) : null;
    }

    /// <summary>Removes all entries after an index.</summary>
    public void Truncate(long lastIndex)
    {
        Invariant.Check(
            lastIndex >= CommitIndex,
            $"Leader Completeness: cannot truncate the log after index {lastIndex}; {CommitIndex} is committed.");
        LastIndex = lastIndex;
        PersistedIndex = Math.Min(PersistedIndex, lastIndex);
        Terms = Terms.Truncate(lastIndex);
        _configs.RemoveAll(config => config.Index > lastIndex);
        var keptCount = FindBatch(lastIndex + 1);
        _batches.RemoveRange(keptCount, _batches.Count - keptCount);
        if (_batches.Count == 0 || _batches[^1].LastIndex < lastIndex)
        {
            AddBatch(lastIndex, 0); // The truncation split a batch, and the size of the remainder is unknown.
        }
    }

    /// <summary>Replaces the whole log with a snapshot, which is not persisted until the step ends.</summary>
    public void Restore(long lastIndex, LogTerms terms, ClusterConfig config)
    {
        Invariant.Check(
            lastIndex > LastIndex, $"Durability: a snapshot at index {lastIndex} would discard entry {LastIndex}.");
        ResetConfig(lastIndex, config);
        FirstIndex = lastIndex + 1;
        LastIndex = lastIndex;
        PersistedIndex = 0;
        CommitIndex = lastIndex;
        AppliedIndex = lastIndex;
        Terms = terms;
        _startOffset = EndOffset;
        _batches.Clear();
    }

    /// <summary>Returns the size of the entries in (<c>after</c>, <c>upTo</c>], rounded to whole batches.</summary>
    public long BytesBetween(long after, long upTo) => upTo <= after ? 0 : OffsetAfter(upTo) - OffsetAfter(after);

    /// <summary>
    /// Returns the last index of a message that starts at <paramref name="firstIndex"/> and holds as many whole
    /// batches as fit into <paramref name="maxBytes"/>, but at least one.
    /// </summary>
    public long LastIndexOfMessage(long firstIndex, int maxBytes)
    {
        Invariant.Check(
            FirstIndex <= firstIndex && firstIndex <= LastIndex,
            $"Log Matching: a message starts at {firstIndex}, but the log has {FirstIndex} to {LastIndex}.");
        var batch = FindBatch(firstIndex);
        var maxOffset = StartOffsetOf(batch) + maxBytes;
        while (batch + 1 < _batches.Count && _batches[batch + 1].EndOffset <= maxOffset)
        {
            batch++;
        }

        return _batches[batch].LastIndex;
    }

    /// <summary>Discards the oldest batches.</summary>
    /// <param name="retainedBytes">The minimum size of the remaining log.</param>
    /// <param name="upTo">The highest index that may be discarded.</param>
    /// <returns>Whether anything was discarded.</returns>
    public bool Compact(long retainedBytes, long upTo)
    {
        // To amortize the cost, discard either nothing or more than 1/64 of the batches.
        var threshold = _batches.Count / 64;
        var count = threshold;
        while (count < _batches.Count
            && _batches[count].LastIndex <= upTo
            && EndOffset - _batches[count].EndOffset >= retainedBytes)
        {
            count++;
        }

        if (count == threshold)
        {
            return false;
        }

        FirstIndex = _batches[count - 1].LastIndex + 1;
        Invariant.Check(
            FirstIndex - 1 <= AppliedIndex,
            $"Durability: compacted up to index {FirstIndex - 1}, but applied only up to {AppliedIndex}.");
        _startOffset = StartOffsetOf(count);
        _batches.RemoveRange(0, count);
        _configs.RemoveRange(0, Math.Max(0, CountConfigsUpTo(FirstIndex - 1) - 1));
        return true;
    }

    // Skips the entries that are already known. An entry that equals the previous configuration is kept: a node that
    // joined with an empty log starts from a later configuration, and must pass every change on if it becomes leader.
    private void AddConfigs(IEnumerable<ConfigEntry> entries)
    {
        foreach (var entry in entries)
        {
            if (_configs is not [.., var latest] || entry.Index > latest.Index)
            {
                _configs.Add(entry);
            }
        }
    }

    // Searches backwards, because the result is nearly always the whole list.
    private int CountConfigsUpTo(long index)
    {
        var count = _configs.Count;
        while (count > 0 && _configs[count - 1].Index > index)
        {
            count--;
        }

        return count;
    }

    private void AddBatch(long lastIndex, int bytes) => _batches.Add((lastIndex, EndOffset + bytes));

    // Returns the end offset of the batch that contains an index.
    private long OffsetAfter(long index)
    {
        if (index < FirstIndex)
        {
            return _startOffset;
        }

        return index >= LastIndex ? EndOffset : _batches[FindBatch(index)].EndOffset;
    }

    private long StartOffsetOf(int batch) => batch > 0 ? _batches[batch - 1].EndOffset : _startOffset;

    // Returns the first batch that ends at or after an index. No offset is -1, so the search never finds an exact hit.
    private int FindBatch(long index) => ~_batches.BinarySearch((index, -1));
}
