using static KvStore.Storage.Fragment.Types;

namespace KvStore.Storage;

/// <summary>
/// Fills an empty store from a backup: the chunks of a snapshot, then any number of the committed entries that follow
/// it. The result has no log, belongs to no cluster, and can bootstrap a new one.
/// </summary>
public sealed class StoreRestorer(NodeStore store)
{
    private const int MaxUnappliedEntries = 8_000;
    private const int MaxUnappliedBytes = 4 << 20;

    private readonly FragmentAssembler _fragments = new();
    private LogTerms _terms = LogTerms.Empty;
    private int _format;
    private Fragment? _nextFragment; // Where the unfinished large write continues, if there is one.

    /// <summary>The index of the last entry so far, or of the snapshot.</summary>
    public long Index => store.State.LastIndex;

    /// <summary>The latest cluster time so far, in milliseconds.</summary>
    public long TimeMs { get; private set; }

    /// <summary>Adds the next chunk of the snapshot. Chunk 0 discards an unfinished snapshot.</summary>
    /// <param name="chunk">A chunk from <see cref="BackupValidator.ReadChunk"/>.</param>
    /// <exception cref="StorageException">A newer release wrote the snapshot.</exception>
    public void AddChunk(SnapshotChunk chunk)
    {
        if (chunk.Number == 0)
        {
            StoredFormat.ThrowIfTooNew(chunk.Format, "The snapshot");
            _terms = chunk.GetTerms();
            _format = chunk.Format;
            TimeMs = chunk.TimeMs;
            store.SetRestoring(true);
            store.Commit(hardState: null);
        }

        store.Snapshots.AddChunk(chunk);
        store.Commit(hardState: null);
    }

    /// <summary>Adds the entry after <see cref="Index"/>. The entry may be modified.</summary>
    /// <param name="entry">An entry from <see cref="BackupValidator.ReadEntries"/>.</param>
    /// <param name="format">The cluster's format at the entry, or a later one.</param>
    /// <exception cref="StorageException">The entry cannot follow the previous one.</exception>
    public void AddEntry(Entry entry, int format)
    {
        Invariant.Check(entry.Index == Index + 1, $"Log Matching: cannot restore entry {entry.Index} after {Index}.");
        _format = Math.Max(_format, format);
        if (entry.Term < _terms.LastTerm)
        {
            throw Malformed(entry, "its term is lower than that of the entry before it");
        }

        if (entry.Term != _terms.LastTerm)
        {
            _nextFragment = null; // A new term abandons a large write.
            _terms = _terms.Append(new TermStart(entry.Term, entry.Index));
        }

        TimeMs = Math.Max(TimeMs, entry.TimeMs);
        store.State.Add(Defragment(entry));
        store.State.MakeVisible(entry.Index);
        if (Index - store.State.AppliedIndex >= MaxUnappliedEntries || store.State.UnappliedBytes >= MaxUnappliedBytes)
        {
            ApplyAll();
        }
    }

    /// <summary>Makes the store durable. Until then, it cannot be opened again.</summary>
    public void Finish()
    {
        ApplyAll();
        Invariant.Check(
            store.State.AppliedIndex == Index,
            $"Recoverability: the restore to {Index} has applied only up to {store.State.AppliedIndex}.");
        store.SetRestoring(false);
        store.Commit(new HardState(_terms.LastTerm, ClusterTimeMs: TimeMs, Format: _format) { Terms = _terms.Starts });
    }

    private static StorageException Malformed(Entry entry, string problem) => new(
        $"Entry {entry.Index} of the archived log is malformed: {problem}. Restore to index {entry.Index - 1}.");

    private void ApplyAll() => store.State.Apply(Index, MaxUnappliedEntries);

    // The store applies a run of fragments only as a whole, but a restore can end inside one, after other writes that
    // lie between the fragments. So the store sees a large write as one entry, and placeholders for its fragments.
    private Entry Defragment(Entry entry)
    {
        TrackFragment(entry);
        _fragments.Add(entry);
        if (entry.Fragment is null)
        {
            return entry;
        }

        _fragments.OnApplied(entry.Index);
        _fragments.GetCompactionLimit(retainedBytes: 0); // Forgets the runs that have ended.
        if (!entry.IsWrite)
        {
            return new Entry { Index = entry.Index, Term = entry.Term, TimeMs = entry.TimeMs, IsConfig = true };
        }

        try
        {
            BackupValidator.Validate(entry); // It has its rows only now.
        }
        catch (InvalidDataException e)
        {
            throw Malformed(entry, e.Message);
        }

        entry.Fragment = null;
        return entry;
    }

    // The assembler trusts the leader to send the pieces of one write at a time, in order and without holes.
    private void TrackFragment(Entry entry)
    {
        if (entry.Fragment is not { } fragment)
        {
            return;
        }

        var next = _nextFragment ?? new Fragment { FirstIndex = entry.Index, TotalBytes = fragment.TotalBytes };
        var remainingBytes = next.TotalBytes - next.Offset;
        var fits = fragment.Type switch
        {
            Kind.Data => fragment.Offset == next.Offset && fragment.Data.Length <= remainingBytes,
            Kind.Last => remainingBytes == 0
                && fragment.EventsBytes >= 0
                && (fragment.EventsBytes < next.TotalBytes
                    || (fragment.EventsBytes == next.TotalBytes && entry.DeletesAll)),
            _ => fragment.Type == Kind.Cancel,
        };
        if (!fits || fragment.FirstIndex != next.FirstIndex)
        {
            throw Malformed(entry, "it does not continue the large write before it");
        }

        next.Offset += fragment.Data.Length;
        _nextFragment = fragment.Type == Kind.Data ? next : null;
    }
}
