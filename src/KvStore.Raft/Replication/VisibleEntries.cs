namespace KvStore.Raft;

/// <summary>
/// The set of entries that are visible to readers on one node: a contiguous prefix of the log, plus the entries whose
/// simulated lag elapsed out of order. Each node tracks its own set, and the leader tracks one per follower.
/// </summary>
public sealed class VisibleEntries
{
    private readonly HashSet<long> _above = [];

    /// <summary>The index up to which all entries are visible.</summary>
    public long UpTo { get; private set; }

    /// <summary>The visible entries after the first hidden one.</summary>
    internal IReadOnlyCollection<long> Above => _above;

    /// <summary>Whether an entry is visible.</summary>
    public bool Contains(long index) => index <= UpTo || _above.Contains(index);

    /// <summary>Marks an entry as visible.</summary>
    /// <returns>False if it was already visible.</returns>
    internal bool Add(long index)
    {
        if (index == UpTo + 1)
        {
            AddUpTo(index);
            return true;
        }

        return index > UpTo && _above.Add(index);
    }

    /// <summary>Marks all entries up to an index as visible.</summary>
    internal void AddUpTo(long index)
    {
        if (index <= UpTo)
        {
            return;
        }

        UpTo = index;
        if (_above.Count > 0)
        {
            _above.RemoveWhere(above => above <= UpTo);
        }

        while (_above.Remove(UpTo + 1))
        {
            UpTo++;
        }
    }

    /// <summary>Makes exactly the entries up to an index visible.</summary>
    internal void Reset(long upTo)
    {
        UpTo = upTo;
        _above.Clear();
    }

    /// <summary>Removes all entries after an index.</summary>
    internal void Truncate(long lastIndex)
    {
        UpTo = Math.Min(UpTo, lastIndex);
        _above.RemoveWhere(index => index > lastIndex);
    }
}
