namespace KvStore.Raft;

/// <summary>
/// The simulated lag (Rule 7): an entry on disk is hidden from this node's readers until its lag is over. So entries
/// may become visible out of order, but the log never has a hole.
/// </summary>
internal sealed class VisibilityTracker
{
    private readonly List<long> _withoutLag = []; // Visible as soon as they are on disk.
    private PriorityQueue<long, TimeSpan> _lags = new();

    public VisibilityTracker(long lastIndex) => Entries.Reset(lastIndex); // A restart ends every lag.

    public VisibleEntries Entries { get; } = new();

    /// <summary>When the next lag ends.</summary>
    public TimeSpan NextTimer => _lags.TryPeek(out _, out var endsAt) ? endsAt : TimeSpan.MaxValue;

    public void Add(long first, int count, IReadOnlyList<int>? lagMs, int lagsSkipped, TimeSpan now)
    {
        for (var i = 0; i < count; i++)
        {
            if (lagMs?[i + lagsSkipped] is > 0 and var lag)
            {
                _lags.Enqueue(first + i, now + TimeSpan.FromMilliseconds(lag));
            }
            else
            {
                _withoutLag.Add(first + i);
            }
        }
    }

    /// <summary>All lags end: this node leads.</summary>
    public void EndLags()
    {
        _withoutLag.AddRange(_lags.UnorderedItems.Select(lag => lag.Element));
        _lags.Clear();
    }

    /// <summary>Shows what is on disk when this step is, and whose lag is over.</summary>
    /// <returns>Whether a lag has ended.</returns>
    public bool Show(List<long> visible, TimeSpan now)
    {
        _withoutLag.ForEach(Show);
        _withoutLag.Clear();
        var hasEnded = false;
        while (_lags.TryPeek(out var index, out var endsAt) && endsAt <= now)
        {
            Show(index);
            _lags.Dequeue();
            hasEnded = true;
        }

        return hasEnded;

        void Show(long index)
        {
            Entries.Add(index);
            visible.Add(index);
        }
    }

    /// <summary>What is cut off takes its lag along, or that would show what comes in its place.</summary>
    public void Truncate(long lastIndex)
    {
        if (!BugInjection.IsActive(InjectedBug.LagOutlivesEntry))
        {
            _lags = new PriorityQueue<long, TimeSpan>(_lags.UnorderedItems.Where(lag => lag.Element <= lastIndex));
        }

        _withoutLag.RemoveAll(index => index > lastIndex);
        Entries.Truncate(lastIndex);
    }

    /// <summary>A snapshot took the place of the log: all of it is visible.</summary>
    public void Replace(long lastIndex)
    {
        _withoutLag.Clear();
        _lags.Clear();
        Entries.Reset(lastIndex);
    }
}
