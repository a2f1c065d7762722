namespace KvStore.Storage;

/// <summary>Consecutive entries on their way into the state machine, indexed or not.</summary>
/// <param name="writer">The writer of the current cache.</param>
/// <param name="batch">Receives the applied index, and all that is not ingested.</param>
/// <param name="writes">Empty, and not otherwise in use until the batch is disposed.</param>
internal sealed class ApplyBatch(IStorageEngine engine, CacheWriter writer, IStorageBatch batch, NetWrites writes)
    : IDisposable
{
    private readonly NamespaceCounts _countsBefore = writer.Cache.Entries.AppliedCounts;
    private IStorageBatch? _sortedBatch;
    private long _loggedBytes;
    private long _replacedBytes;

    public CacheWriter Writer => writer;

    /// <summary>The entries, if they are indexed.</summary>
    public UnappliedEntry[] Entries { get; init; } = [];

    /// <summary>The entries, if they are not. They are then ordinary.</summary>
    public List<LogSlice> Slices { get; init; } = [];

    /// <summary>The number or the size of the rows from which they are ingested as SST files. Both positive.</summary>
    public required (int Rows, long Bytes) MinIngested { get; init; }

    public long LastIndex => Entries is [.., var last] ? last.Index : Slices[^1].LastIndex;

    /// <summary>The trees that <see cref="WriteRows"/> has prepared for the commit, if any.</summary>
    public HashSet<CachedTree>? Trees { get; private set; }

    /// <summary>The counts after the entries. <see cref="WriteRows"/> sets it, and the properties below.</summary>
    public NamespaceCounts Counts { get; private set; }

    /// <inheritdoc cref="NetWrites.ExpiredKeyCount"/>
    public int ExpiredKeyCount { get; private set; }

    public AppliedBytes Bytes { get; private set; }

    /// <summary>Whether the sizes in the counts before the entries are exact.</summary>
    public required bool HadExactSizes { get; init; }

    /// <inheritdoc cref="NetWrites.HasInexactSizes"/>
    public bool HasInexactSizes { get; private set; }

    /// <summary>Whether a snapshot was installed while the rows were being written.</summary>
    public bool IsObsolete { get; set; }

    /// <summary>Whether <see cref="WriteRows"/> has written an SST file, which <see cref="Commit"/> ingests.</summary>
    public bool IsIngested => _sortedBatch is not null;

    /// <summary>Writes the rows into the batch, without committing it. Any thread may call it.</summary>
    public void WriteRows()
    {
        var family = Writer.Cache.Family;
        var deletesAll = Array.Exists(Entries, static entry => entry.Entry.DeletesAll);
        if (deletesAll)
        {
            batch.DeleteRange(family, [], [ElementRow.Marker]);
            batch.DeleteRange(family, ElementRow.ReservedEnd, StoredKey.UpperBound);
        }

        Trees = Entries is [] ? null : Writer.BeginApply(Entries);
        writes.Begin(deletesAll ? default : _countsBefore, Entries.Sum(static entry => entry.Entry.RowCount));
        Array.ForEach(Entries, entry => Add(entry.Entry));
        Slices.ForEach(Add);
        (Counts, ExpiredKeyCount) = (writes.Counts, writes.ExpiredKeyCount);
        HasInexactSizes = writes.HasInexactSizes;

        var (rowCount, bytes, blobBytes) = writes.Measure(engine.MinBlobBytes);
        Bytes = new AppliedBytes(_loggedBytes, bytes, Math.Max(0, _replacedBytes - writes.SupersededBytes), blobBytes);
        var isIngested = rowCount >= MinIngested.Rows || bytes >= MinIngested.Bytes;
        _sortedBatch = isIngested ? engine.CreateSortedBatch(family, ElementRow.Marker) : null;
        writes.WriteTo(_sortedBatch ?? batch, family);
        writes.Clear();
        _sortedBatch?.Seal();

        foreach (var entry in Entries)
        {
            for (var i = 0; i < entry.Entry.DroppedCollectionIds.Count; i++)
            {
                var elements = ElementRow.GetRange(entry.Entry.DroppedCollectionIds[i].Span);
                batch.DeleteRange(family, elements.Start.Span, elements.End);
            }
        }

        batch.Put(ColumnFamily.Meta, MetaRow.AppliedIndexKey, BigEndian.Encode(LastIndex));
        StoredCounts.Put(batch, LastIndex, Counts, withSizes: HadExactSizes && !HasInexactSizes);
    }

    /// <summary>Commits the rows and the applied index. They become durable with the next fsync.</summary>
    /// <param name="intendedIndex">The end of an interrupted ingestion, of which this batch may be a part.</param>
    public void Commit(long intendedIndex)
    {
        if (_sortedBatch is not null)
        {
            // Ingestion is not atomic with the update of the applied index. Record the intent first, so that
            // recovery can finish the apply after a crash between the two.
            using var intent = engine.CreateBatch();
            intent.Put(ColumnFamily.Meta, MetaRow.ApplyIntentKey, BigEndian.Encode(Math.Max(LastIndex, intendedIndex)));
            engine.Commit(intent);
            engine.Commit(_sortedBatch);
        }

        engine.Commit(batch, sync: false);
    }

    public void Dispose()
    {
        batch.Dispose();
        _sortedBatch?.Dispose();
    }

    private void Add(Entry entry)
    {
        _loggedBytes += entry.DataBytes;
        _replacedBytes += entry.ReplacedBytes;
        if (entry.Block is { } block)
        {
            writes.Add(block, entry.Index, new ReplacedKeys(entry), entry.CreatedElements);
        }
        else if (entry.RowCount > 0)
        {
            writes.Add(entry.GetRow(0), new ReplacedKeys(entry));
        }
    }

    private void Add(LogSlice slice)
    {
        _loggedBytes += slice.Batch.Length;
        for (var rest = slice.Batch.Memory; !rest.IsEmpty && EncodedEntry.TryRead(ref rest, out var entry);)
        {
            _replacedBytes += entry.ReplacedBytes;
            var replaced = new ReplacedKeys(entry.Replaced.Span, entry.ReplacedSizes.Span, entry.ReplacedBytes);
            if (entry.Block is { } block)
            {
                writes.Add(block, entry.Index, replaced, entry.CreatedElements);
            }
            else
            {
                writes.Add(entry.InlineRow, replaced);
            }
        }
    }
}
