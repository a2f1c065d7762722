using static KvStore.Storage.Fragment.Types;

namespace KvStore.Storage;

/// <summary>
/// Follows the runs of <see cref="Fragment"/> entries in the log, and gives the last entry of each run its rows. Used
/// only on the replication loop.
/// </summary>
/// <remarks>
/// Runs never overlap, and the applied index is never inside one. So a node that has a run's last entry unapplied has
/// the whole run unapplied, also after a restart or a snapshot.
/// </remarks>
internal sealed class FragmentAssembler
{
    private const long Unfinished = long.MaxValue;

    private readonly List<FragmentRun> _runs = []; // In log order.
    private long _loggedBytes;

    /// <summary>The number of last entries that have been given their rows.</summary>
    public long AssembledCount { get; private set; }

    /// <summary>Rebuilds the rows of a run's last entry, as it was decoded from the log. Thread-safe.</summary>
    /// <param name="entries">The log's entries from the start of the run on.</param>
    /// <returns>False if <paramref name="entries"/> ends before the rows are complete.</returns>
    public static bool TryAssemble(Entry last, IEnumerable<Entry> entries)
    {
        var rows = GC.AllocateUninitializedArray<byte>(last.Fragment.TotalBytes);
        foreach (var entry in entries)
        {
            if (entry.Fragment is not { Type: Kind.Data } fragment)
            {
                continue;
            }

            fragment.Data.CopyTo(rows, fragment.Offset);
            if (fragment.Offset + fragment.Data.Length == rows.Length)
            {
                Fill(last, rows);
                return true;
            }
        }

        return false;
    }

    /// <summary>Processes the next entry of the log.</summary>
    /// <param name="rows">With a run's first entry on the leader, the rows, which then need no second buffer.</param>
    public void Add(Entry entry, Memory<byte> rows = default)
    {
        var open = _runs is [.., { LastIndex: Unfinished } last] ? last : null;
        if (open is not null && entry.Term != open.Term)
        {
            Finish(open, entry);
            open = null;
        }

        if (entry.Fragment is not { } fragment)
        {
            return;
        }

        if (open is null && fragment.FirstIndex == entry.Index)
        {
            if (rows.IsEmpty)
            {
                rows = GC.AllocateUninitializedArray<byte>(fragment.TotalBytes);
            }

            open = new FragmentRun(entry.Index, entry.Term) { Rows = rows };
            _runs.Add(open);
        }

        Invariant.Check(
            open?.FirstIndex == fragment.FirstIndex,
            $"Log Matching: entry {entry.Index} continues a write from index {fragment.FirstIndex}, which is missing.");
        if (fragment.Type == Kind.Data)
        {
            fragment.Data.Memory.CopyTo(open!.Rows[fragment.Offset..]);
            return;
        }

        Finish(open!, entry);
        if (fragment.Type == Kind.Last)
        {
            Fill(entry, open!.Rows);
            AssembledCount++;
        }
    }

    /// <summary>Counts the bytes of a log row, for <see cref="GetCompactionLimit"/>.</summary>
    public void OnRowLogged(int bytes) => _loggedBytes += bytes;

    /// <summary>Returns the highest index up to <paramref name="index"/> that is not inside a run.</summary>
    public long RoundDown(long index)
    {
        foreach (var run in _runs)
        {
            if (run.FirstIndex <= index && index < run.LastIndex)
            {
                return run.FirstIndex - 1;
            }
        }

        return index;
    }

    /// <summary>Returns the index that ends the run which starts at an index.</summary>
    public long GetLastIndex(long firstIndex) => _runs.Find(run => run.FirstIndex == firstIndex)!.LastIndex;

    /// <summary>
    /// Returns the highest index that may be compacted. A run counts as a whole, like a single entry, so that one large
    /// write does not push its own start out of the log before slower followers and watchers have read it.
    /// </summary>
    /// <param name="retainedBytes">How much log must follow an applied run before it can be compacted.</param>
    public long GetCompactionLimit(long retainedBytes)
    {
        while (_runs is [{ Rows.IsEmpty: true } oldest, ..] && _loggedBytes - oldest.EndOffset >= retainedBytes)
        {
            _runs.RemoveAt(0);
        }

        return _runs is [var first, ..] ? first.FirstIndex - 1 : long.MaxValue;
    }

    /// <summary>Releases the rows of the runs up to the applied index.</summary>
    public void OnApplied(long index)
    {
        foreach (var run in _runs)
        {
            if (run.LastIndex <= index)
            {
                run.Rows = default;
            }
        }
    }

    /// <summary>Forgets the entries after an index. A run that loses its end can be continued.</summary>
    public void Truncate(long lastIndex)
    {
        _runs.RemoveAll(run => run.FirstIndex > lastIndex);
        if (_runs is [.., var last] && last.LastIndex > lastIndex)
        {
            last.LastIndex = Unfinished;
        }
    }

    private static void Fill(Entry last, ReadOnlyMemory<byte> pieces)
    {
        var eventsBytes = last.Fragment.EventsBytes;
        last.PackedRows = UnsafeByteOperations.UnsafeWrap(pieces[..^eventsBytes]);
        if (eventsBytes > 0)
        {
            last.Events = UnsafeByteOperations.UnsafeWrap(pieces[^eventsBytes..]);
        }
    }

    private void Finish(FragmentRun run, Entry last)
    {
        run.LastIndex = last.Index;
        run.EndOffset = _loggedBytes;
    }

    private sealed record FragmentRun(long FirstIndex, long Term)
    {
        /// <summary>The packed rows, as far as they have arrived; empty once the run is applied.</summary>
        public Memory<byte> Rows { get; set; }

        /// <summary>The index of the last or canceling entry, or of the first entry of a later term.</summary>
        public long LastIndex { get; set; } = Unfinished;

        /// <summary>The number of bytes that had been logged when the run ended.</summary>
        public long EndOffset { get; set; }
    }
}
