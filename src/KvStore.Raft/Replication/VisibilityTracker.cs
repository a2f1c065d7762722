namespace KvStore.Raft;

/// <summary>
/// Implements the simulated lag (Rule 7): a persisted entry stays hidden from this node's readers until its lag has
/// elapsed. Entries can therefore become visible out of order, although the log itself never has a gap.
/// </summary>
internal sealed class VisibilityTracker
{
    private readonly List<long> _withoutLag = []; // Become visible at the end of this step.
    private PriorityQueue<long, TimeSpan> _lagging = new(); // Indexes by the time at which they become visible.

    /// <summary>Starts with the whole log visible, because lags do not survive a restart.</summary>
    public VisibilityTracker(long lastIndex) => Entries.Reset(lastIndex);

    public VisibleEntries Entries { get; } = new();

    /// <summary>When the next lag elapses; <see cref="TimeSpan.MaxValue"/> if none is running.</summary>
    public TimeSpan NextTimer => _lagging.TryPeek(out _, out var visibleAt) ? visibleAt : TimeSpan.MaxValue;

    /// <summary>Starts the lags of newly appended entries.</summary>
    /// <param name="lagMs">The lag of each entry; null if no entry has one.</param>
    /// <param name="lagOffset">The position of the first entry's lag in <paramref name="lagMs"/>.</param>
    public void Add(long firstIndex, int count, IReadOnlyList<int>? lagMs, int lagOffset, TimeSpan now)
    {
        Invariant.Check(
            firstIndex > Entries.UpTo,
            $"Write Quorum: entry {firstIndex} is new, but the log is visible up to {Entries.UpTo}.");
        for (var i = 0; i < count; i++)
        {
            var lag = lagMs?[lagOffset + i] ?? 0;
            if (lag > 0)
            {
                _lagging.Enqueue(firstIndex + i, now + TimeSpan.FromMilliseconds(lag));
            }
            else
            {
                _withoutLag.Add(firstIndex + i);
            }
        }
    }

    /// <summary>Makes all lagging entries visible at the end of this step. A leader has no lag.</summary>
    public void CancelLags()
    {
        _withoutLag.AddRange(_lagging.UnorderedItems.Select(item => item.Element));
        _lagging.Clear();
    }

    /// <summary>Marks the entries as visible that have no lag or whose lag has elapsed.</summary>
    /// <param name="newlyVisible">Receives the indexes of those entries.</param>
    /// <returns>Whether any lag has elapsed.</returns>
    public bool MakeDueEntriesVisible(List<long> newlyVisible, TimeSpan now)
    {
        foreach (var index in _withoutLag)
        {
            Entries.Add(index);
            newlyVisible.Add(index);
        }

        _withoutLag.Clear();
        var hasLagElapsed = false;
        while (NextTimer <= now)
        {
            var index = _lagging.Dequeue();
            Entries.Add(index);
            newlyVisible.Add(index);
            hasLagElapsed = true;
        }

        return hasLagElapsed;
    }

    /// <summary>Drops truncated entries and their lags, which would otherwise expose their replacements.</summary>
    public void Truncate(long lastIndex)
    {
        var remaining = _lagging.UnorderedItems.Where(item => item.Element <= lastIndex);
        _lagging = new PriorityQueue<long, TimeSpan>(remaining);
        _withoutLag.RemoveAll(index => index > lastIndex);
        Entries.Truncate(lastIndex);
    }

    /// <summary>Makes everything up to the index of an installed snapshot visible, and drops all lags.</summary>
    public void Restore(long lastIndex)
    {
        _withoutLag.Clear();
        _lagging.Clear();
        Entries.Reset(lastIndex);
    }
}
