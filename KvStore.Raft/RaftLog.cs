namespace KvStore.Raft;

/// <summary>
/// What the core knows of its log: where it begins and ends, its terms, its CONFIGs, and how many bytes it has.
/// </summary>
internal sealed class RaftLog
{
    /// <summary>About what a CONFIG takes on disk.</summary>
    public const int ConfigBytes = 32;

    // For each row, which is what was appended at once: its last entry, and all bytes that were appended until then.
    private readonly List<(long Last, long Bytes)> _rows = [];
    private readonly List<ConfigEntry> _configs = [];
    private long _bytesBefore; // What was appended before the first row.

    public RaftLog(HardState saved, LogBounds bounds)
    {
        Terms = LogTerms.From(saved.Terms);
        (FirstIndex, LastIndex, PersistedIndex) = (bounds.FirstIndex, bounds.LastIndex, bounds.LastIndex);
        (AppliedIndex, CommitIndex) = (bounds.AppliedIndex, Math.Max(bounds.AppliedIndex, saved.CommitIndex));
        foreach (var (last, bytes) in bounds.Batches)
        {
            AddRow(last, bytes);
        }

        AddConfigs(saved.Configs);
    }

    public long FirstIndex { get; private set; }

    public long LastIndex { get; private set; }

    public long PersistedIndex { get; set; }

    public long CommitIndex { get; set; }

    /// <summary>Where the state is.</summary>
    public long AppliedIndex { get; set; }

    public LogTerms Terms { get; private set; }

    /// <summary>
    /// The newest CONFIG before the log, and those in it, without copies: each leader begins with one of the last.
    /// </summary>
    public IReadOnlyList<ConfigEntry> Configs => _configs;

    /// <summary>Where the log ends.</summary>
    public LogPosition LastPosition => new(Terms.LastTerm, LastIndex);

    private long Bytes => BytesBefore(_rows.Count);

    /// <summary>Appends entries.</summary>
    /// <param name="terms">Those that begin among them, and perhaps before; null for none.</param>
    /// <param name="configs">The CONFIGs among them, likewise.</param>
    /// <returns>Whether a new term or another CONFIG is among them, which must be saved.</returns>
    public bool Append(
        long first, int count, int bytes, IReadOnlyList<TermStart>? terms, IReadOnlyList<ConfigEntry>? configs)
    {
        Invariant.Check(first == LastIndex + 1, $"SAME LOG: entry {first} follows entry {LastIndex}.");
        LastIndex += count;
        AddRow(LastIndex, bytes);
        var termsBefore = Terms;
        var configsBefore = _configs.Count;
        foreach (var start in terms ?? [])
        {
            Terms = Terms.Append(start);
        }

        AddConfigs(configs ?? []);
        return Terms != termsBefore || _configs.Count > configsBefore;
    }

    /// <summary>One CONFIG stands before everything else, and holds at once; null for none yet.</summary>
    public void ResetConfig(long index, ClusterConfig? config)
    {
        _configs.Clear();
        _configs.AddRange(config is null ? [] : [new ConfigEntry(index, config)]);
    }

    /// <summary>The newest CONFIG up to an index; null before the cluster is founded.</summary>
    public ClusterConfig? ConfigAt(long index) =>
        CountConfigs(index) is > 0 and var count ? _configs[count - 1].Config : null;

    /// <summary>
    /// The CONFIGs among some entries that are not copies of the one before; null for none, as nearly always.
    /// </summary>
    public IReadOnlyList<ConfigEntry>? ConfigsBetween(long first, long last) =>
        (CountConfigs(first - 1), CountConfigs(last)) is var (from, upTo) && from < upTo
            ? _configs.GetRange(from, upTo - from)
            : null;

    /// <summary>Cuts off what stands behind an index.</summary>
    public void Truncate(long lastIndex)
    {
        Invariant.Check(
            lastIndex >= CommitIndex,
            $"COMMITTED STAYS: the log is cut after {lastIndex}, and committed up to {CommitIndex}.");
        (LastIndex, PersistedIndex, Terms) =
            (lastIndex, Math.Min(PersistedIndex, lastIndex), Terms.Truncate(lastIndex));
        _configs.RemoveAll(config => config.Index > lastIndex);
        var kept = RowOf(lastIndex + 1);
        _rows.RemoveRange(kept, _rows.Count - kept);
        if (_rows.Count == 0 || _rows[^1].Last < lastIndex)
        {
            AddRow(lastIndex, 0); // The cut went through a row.
        }
    }

    /// <summary>A snapshot takes the place of the whole log.</summary>
    public void Restore(long lastIndex, LogTerms terms, ClusterConfig config)
    {
        ResetConfig(lastIndex, config);
        FirstIndex = lastIndex + 1;
        LastIndex = lastIndex;
        PersistedIndex = 0;
        CommitIndex = lastIndex;
        AppliedIndex = lastIndex;
        Terms = terms;
        _bytesBefore = Bytes;
        _rows.Clear();
    }

    /// <summary>How many bytes stand behind an index, up to another. About: rows are not split.</summary>
    public long BytesBetween(long after, long upTo) => upTo <= after ? 0 : BytesAt(upTo) - BytesAt(after);

    /// <summary>
    /// Where a message ends that begins with an entry and has about so many bytes; at least one row is taken.
    /// </summary>
    public long LastIndexOfMessage(long first, int maxBytes)
    {
        var row = RowOf(first);
        var end = BytesBefore(row) + maxBytes;
        while (row + 1 < _rows.Count && _rows[row + 1].Bytes <= end)
        {
            row++;
        }

        return _rows[row].Last;
    }

    /// <summary>
    /// Whether there is so much more than enough that cutting is worth it: many rows at once cost no more than one.
    /// </summary>
    public bool ShouldCompact(long bytesKept) =>
        _rows.Count > 0 && Bytes - _rows[0].Bytes >= bytesKept + (bytesKept / 16);

    /// <summary>Cuts off the beginning, as far as there is more than enough of it behind the state.</summary>
    /// <param name="retainedBytes">How much is enough.</param>
    /// <param name="upTo">What comes after it stays in any case.</param>
    /// <returns>Whether there was something to cut.</returns>
    public bool Compact(long retainedBytes, long upTo)
    {
        var fewest = _rows.Count / 64; // To cut many rows at once costs no more than one.
        var row = fewest;
        while (row < _rows.Count && _rows[row].Last <= upTo && Bytes - _rows[row].Bytes >= retainedBytes)
        {
            row++;
        }

        if (row == fewest)
        {
            return false;
        }

        (FirstIndex, _bytesBefore) = (_rows[row - 1].Last + 1, BytesBefore(row));
        _rows.RemoveRange(0, row);
        _configs.RemoveRange(0, Math.Max(0, CountConfigs(FirstIndex - 1) - 1));
        return true;
    }

    // Those that are here already may come once more.
    private void AddConfigs(IEnumerable<ConfigEntry> configs)
    {
        foreach (var (index, config) in configs)
        {
            if (_configs is not [.., var (newest, before)]
                || (index > newest
                    && (config with { Voters = before.Voters } != before
                        || !config.Voters.SequenceEqual(before.Voters))))
            {
                _configs.Add(new ConfigEntry(index, config));
            }
        }
    }

    // How many there are up to an index. It is nearly always all of them.
    private int CountConfigs(long upTo)
    {
        var count = _configs.Count;
        while (count > 0 && _configs[count - 1].Index > upTo)
        {
            count--;
        }

        return count;
    }

    private void AddRow(long last, int bytes) => _rows.Add((last, Bytes + bytes));

    private long BytesAt(long index) =>
        index < FirstIndex ? _bytesBefore : BytesBefore(Math.Min(RowOf(index) + 1, _rows.Count));

    private long BytesBefore(int row) => row > 0 ? _rows[row - 1].Bytes : _bytesBefore;

    // The first row that ends at or behind an index: no row is equal to what is looked for.
    private int RowOf(long index) => ~_rows.BinarySearch((index, -1));
}
