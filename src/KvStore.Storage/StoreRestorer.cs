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

    /// <summary>The index of the last entry so far, or of the snapshot.</summary>
    public long Index => store.State.LastIndex;

    /// <summary>The latest cluster time so far, in Unix milliseconds.</summary>
    public long TimeMs { get; private set; }

    /// <summary>Refuses a backup that this release cannot restore.</summary>
    /// <param name="format">The backup's latest format: its log can lead from an older snapshot to a newer one.</param>
    /// <exception cref="StorageException">The format is too old. The message says what to do.</exception>
    public static void ThrowIfTooOld(int format)
    {
        if (format < FormatVersions.Oldest)
        {
            throw new StorageException(
                $"The backup has format {format}, and this release needs format {FormatVersions.Oldest}. Restore it "
                + $"with {FormatVersions.UpgradeBuild}, and start the new cluster once with that build.");
        }
    }

    /// <summary>Adds the next chunk of the snapshot. Chunk 0 discards an unfinished snapshot.</summary>
    /// <exception cref="StorageException">A newer release wrote the snapshot.</exception>
    public void AddChunk(SnapshotChunk chunk)
    {
        if (chunk.Number == 0)
        {
            StoredFormat.ThrowIfTooNew(chunk.Format, "The snapshot");
            _terms = LogTerms.From(chunk.Terms.Chunk(2).Select(pair => new TermStart(pair[0], pair[1])));
            _format = chunk.Format;
            TimeMs = chunk.TimeMs;
            store.SetRestoring(true);
            store.Commit(hardState: null);
        }

        store.Snapshots.AddChunk(chunk);
        store.Commit(hardState: null);
    }

    /// <summary>Adds the entry after <see cref="Index"/>. The entry may be modified.</summary>
    /// <param name="format">The cluster's format at the entry, or a later one.</param>
    /// <exception cref="StorageException">A newer release wrote the entry.</exception>
    public void AddEntry(Entry entry, int format)
    {
        Invariant.Check(entry.Index == Index + 1, $"Log Matching: cannot restore entry {entry.Index} after {Index}.");
        if (format > _format)
        {
            StoredFormat.ThrowIfTooNew(format, "The archived log");
            _format = format;
        }

        if (entry.Term != _terms.LastTerm)
        {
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
    /// <exception cref="StorageException">The backup ends before its cluster reached a supported format.</exception>
    public void Finish()
    {
        ThrowIfTooOld(_format);
        ApplyAll();
        store.SetRestoring(false);
        store.Commit(new HardState(_terms.LastTerm, ClusterTimeMs: TimeMs, Format: _format) { Terms = _terms.Starts });
    }

    private void ApplyAll() => store.State.Apply(Index, MaxUnappliedEntries);

    // The store applies a run of fragments only as a whole, but a restore can end inside one, after other writes that
    // lie between the fragments. So the store sees a large write as one entry, and placeholders for its fragments.
    private Entry Defragment(Entry entry)
    {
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

        entry.Fragment = null;
        return entry;
    }
}
