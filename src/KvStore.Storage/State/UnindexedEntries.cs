namespace KvStore.Storage;

/// <summary>
/// The unapplied entries of a node on which nobody reads, in the form in which they arrived. All are ordinary
/// (<see cref="EncodedEntry"/>), and the visible ones are a prefix. Not thread-safe.
/// </summary>
internal sealed class UnindexedEntries(long appliedIndex)
{
    private readonly List<LogSlice> _slices = [];

    public long LastIndex { get; private set; } = appliedIndex;

    public long VisibleIndex { get; set; } = appliedIndex;

    /// <summary>The size of the encoded entries.</summary>
    public long Bytes { get; private set; }

    /// <summary>The index of the last added entry that has keyspace events, or 0.</summary>
    public long LastEventIndex { get; private set; }

    /// <summary>Appends the entries that follow <see cref="LastIndex"/>, unless one of them is not ordinary.</summary>
    /// <param name="evictedKeyCount">The sum of their <see cref="Entry.EvictedKeyCount"/>.</param>
    public bool TryAdd(LogSlice slice, out int evictedKeyCount)
    {
        evictedKeyCount = 0;
        for (var rest = slice.Batch.Memory; !rest.IsEmpty;)
        {
            if (!EncodedEntry.TryRead(ref rest, out var entry))
            {
                return false;
            }

            if (entry.HasEvents)
            {
                LastEventIndex = entry.Index;
            }

            evictedKeyCount += entry.EvictedKeyCount;
        }

        _slices.Add(slice);
        LastIndex = slice.LastIndex;
        Bytes += slice.Batch.Length;
        return true;
    }

    /// <summary>Returns the first entries, up to an index and to about a size.</summary>
    public List<LogSlice> Take(long lastIndex, long maxBytes)
    {
        var taken = new List<LogSlice>();
        for (var bytes = 0L; bytes < maxBytes && (taken is [] || taken[^1].LastIndex < lastIndex);)
        {
            taken.Add(_slices[taken.Count].Slice(first: 0, lastIndex));
            bytes += taken[^1].Batch.Length;
        }

        return taken;
    }

    /// <summary>Removes the entries up to an index.</summary>
    public void RemoveApplied(long index)
    {
        Invariant.Check(
            index <= LastIndex, $"Log Matching: applied up to {index}, but the entries end at {LastIndex}.");
        _slices.RemoveAll(slice => slice.LastIndex <= index);
        if (_slices is [var first, ..])
        {
            _slices[0] = first.Slice(index + 1, long.MaxValue);
        }

        Bytes = _slices.Sum(static slice => (long)slice.Batch.Length);
    }

    public IEnumerable<Entry> Decode() => _slices.SelectMany(static slice => slice.Decode());
}
