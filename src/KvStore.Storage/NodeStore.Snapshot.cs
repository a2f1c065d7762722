namespace KvStore.Storage;

/// <content>
/// Snapshots and backups. An incoming snapshot is written to the inactive state column family, which then becomes the
/// active one in a single synced batch. A backup is a snapshot stored in a <see cref="SnapshotFile"/>.
/// </content>
public sealed partial class NodeStore
{
    private const int BackupChunkBytes = 32 << 10;
    private const int MaxIngestBytes = 32 << 20;

    private readonly List<IdempotencyRow> _incomingIdempotencyRows = [];
    private IReadOnlyList<Baseline> _incomingLineage = [];
    private IStorageBatch? _incomingRows;
    private long _incomingRowBytes;
    private ArrayBufferWriter<byte>? _incomingBlock; // The fragments of a large block so far.
    private KeyIndexer _incomingKeys = new();

    // Snapshot rows arrive in key order, so they are written only once, as SST files that the engine ingests.
    private IStorageBatch IncomingRows =>
        _incomingRows ??= _engine.CreateSortedBatch(InactiveFamily, ElementRow.Marker);

    /// <summary>Opens a snapshot of the state machine at the applied index, for transfer to another node.</summary>
    /// <param name="chunkBytes">The approximate size of each chunk.</param>
    /// <param name="maxBlockBytes">The size above which a row is spread over chunks.</param>
    public SnapshotReader OpenSnapshot(int chunkBytes, int maxBlockBytes = int.MaxValue)
    {
        var state = _engine.OpenView(_cache.Family);
        var view = new StateView(state, []) { Index = AppliedIndex };
        var firstChunk = new SnapshotChunk { Lineage = { Lineage } };
        return new SnapshotReader(view, firstChunk, [.. Idempotency.Applied], chunkBytes)
        {
            RawRows = state,
            MaxRawBlockBytes = maxBlockBytes,
        };
    }

    /// <summary>
    /// Stores the next chunk of a snapshot. Chunk 0 discards any partial snapshot. After the last chunk, the next
    /// <see cref="Commit"/> atomically replaces the log and the state machine.
    /// </summary>
    public void InstallSnapshot(SnapshotChunk chunk)
    {
        Invariant.Check(
            _incomingCache is null,
            $"Convergence: the snapshot at {chunk.Index} arrived before the snapshot at {AppliedIndex} was durable.");
        if (chunk.Number == 0)
        {
            _incomingIdempotencyRows.Clear();
            _incomingLineage = chunk.Lineage;
            _incomingBlock = null;
            _incomingKeys = new KeyIndexer();
            ResetIncomingRows();
            Clear(InactiveFamily);
        }

        _incomingIdempotencyRows.AddRange(chunk.Idempotency);
        InstallRows(chunk);
        if (chunk.IsLast || _incomingRowBytes >= MaxIngestBytes)
        {
            CommitIncomingRows();
        }

        if (chunk.IsLast)
        {
            StageSwitchToSnapshot(chunk.Index);
        }
    }

    /// <summary>
    /// Opens a backup of everything in the log. Uncommitted entries are included: a backup is restored when the
    /// cluster is gone, and no node is left that knows which of them were committed.
    /// </summary>
    /// <param name="timeMs">The current cluster time.</param>
    public SnapshotReader OpenBackup(long timeMs)
    {
        var unapplied = CopyEntries(LatestCache, _ => true);
        var firstChunk = CreateFirstBackupChunk(Terms, timeMs);
        var idempotencyRows = Idempotency.Applied.ToArray()
            .Concat(unapplied.Where(entry => entry.IdempotencyKey.Length > 0).Select(IdempotencyKeys.CreateRow));
        var view = new StateView(_engine.OpenView(LatestCache.Family), unapplied) { Index = LastIndex };
        return new SnapshotReader(view, firstChunk, idempotencyRows, BackupChunkBytes);
    }

    /// <summary>Opens a backup of the state machine at the applied index, which has only committed data.</summary>
    /// <param name="nowMs">The current cluster time.</param>
    /// <param name="chunkBytes">The approximate size of each chunk.</param>
    public SnapshotReader OpenAppliedBackup(long nowMs, int chunkBytes)
    {
        // The state lasted until the next entry, so a restore to a later time must replay the log.
        var timeMs = _cache.GetEntry(AppliedIndex + 1)?.Entry.TimeMs ?? nowMs;
        var firstChunk = CreateFirstBackupChunk(Terms.Truncate(AppliedIndex), timeMs);
        var state = _engine.OpenView(_cache.Family);
        var view = new StateView(state, []) { Index = AppliedIndex };
        return new SnapshotReader(view, firstChunk, [.. Idempotency.Applied], chunkBytes)
        {
            RawRows = state,
            MaxRawBlockBytes = 2 * chunkBytes,
        };
    }

    /// <summary>
    /// Restores a backup into an empty store. The result belongs to no cluster and can bootstrap a new one.
    /// </summary>
    /// <exception cref="StorageException">The backup is corrupt or has an unsupported format.</exception>
    public void Restore(IEnumerable<SnapshotChunk> backup)
    {
        var restorer = new StoreRestorer(this);
        foreach (var chunk in backup)
        {
            restorer.AddChunk(chunk);
        }

        restorer.Finish();
    }

    /// <summary>
    /// Marks the store as an unfinished restore, which cannot be opened, or removes the mark. The change becomes
    /// durable with the next <see cref="Commit"/>.
    /// </summary>
    public void SetRestoring(bool isRestoring)
    {
        if (isRestoring)
        {
            PendingBatch.Put(ColumnFamily.Meta, RestoringKey, [1]);
        }
        else
        {
            PendingBatch.Delete(ColumnFamily.Meta, RestoringKey);
        }
    }

    private SnapshotChunk CreateFirstBackupChunk(LogTerms terms, long timeMs) => new()
    {
        Terms = { terms.Starts.SelectMany(start => new[] { start.Term, start.FirstIndex }) },
        TimeMs = timeMs,
        Format = HardState.Format,
    };

    private void StageSwitchToSnapshot(long index)
    {
        PendingBatch.DeleteRange(ColumnFamily.Log, [], MaxKey);
        PendingBatch.DeleteRange(ColumnFamily.Meta, IdempotencyKeyPrefix, [.. IdempotencyKeyPrefix, 0xFF]);
        Idempotency.Clear();
        _incomingIdempotencyRows.ForEach(row => ApplyIdempotency(PendingBatch, row));
        PendingBatch.Put(
            ColumnFamily.Meta, ActiveFamilyKey, [InactiveFamily == ColumnFamily.StateB ? (byte)1 : (byte)0]);
        PendingBatch.Put(ColumnFamily.Meta, AppliedIndexKey, ToBigEndian(index));
        PendingBatch.Delete(ColumnFamily.Meta, ApplyIntentKey);
        PutCounts(PendingBatch, index, _incomingKeys.Counts);
        SetLineage(_incomingLineage);
        AppliedIndex = index;
        _incomingCache = CreateCache(InactiveFamily, _incomingKeys.Counts);
        _incomingKeys = new KeyIndexer(); // Releases its buffers.
        _applyInProgress?.IsObsolete = true;
        UnappliedBytes = 0;
        BlockBytes = 0;
        _recentLogRows.Clear();
        _fragments.Truncate(lastIndex: 0);
    }

    private void InstallRows(SnapshotChunk chunk)
    {
        var buffer = new ArrayBufferWriter<byte>();
        foreach (var row in chunk.Rows)
        {
            buffer.ResetWrittenCount();
            new StateRow(row.Key.Memory, row.Index, row.Value.Memory, row.ExpiresAtMs, row.Type).Encode(buffer);
            InstallRow(row.Key.Span, buffer.WrittenSpan);
        }

        foreach (var block in chunk.RawBlocks)
        {
            InstallBlock(block.Span);
        }

        if (!chunk.BlockFragment.IsEmpty)
        {
            _incomingBlock ??= new ArrayBufferWriter<byte>(chunk.FragmentedBlockBytes);
            _incomingBlock.Write(chunk.BlockFragment.Span);
            if (_incomingBlock.WrittenCount == chunk.FragmentedBlockBytes)
            {
                InstallBlock(_incomingBlock.WrittenSpan);
                _incomingBlock = null;
            }
        }
    }

    private void InstallBlock(ReadOnlySpan<byte> block)
    {
        for (var rest = block; !rest.IsEmpty;)
        {
            var key = SnapshotReader.ReadLengthPrefixed(ref rest);
            InstallRow(key, SnapshotReader.ReadLengthPrefixed(ref rest));
        }
    }

    private void InstallRow(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        IncomingRows.Put(InactiveFamily, key, row);
        _incomingRowBytes += key.Length + row.Length;
        _incomingKeys.Add(key, row);
    }

    private void CommitIncomingRows()
    {
        if (_incomingRows is null)
        {
            return;
        }

        _engine.Commit(_incomingRows);
        var isIngested = _incomingKeys.PendingIndexRowCount >= MinIngestRows;
        using var indexBatch =
            isIngested ? _engine.CreateSortedBatch(InactiveFamily, ElementRow.Marker) : _engine.CreateBatch();
        _incomingKeys.WriteIndexRows(indexBatch, InactiveFamily);
        _engine.Commit(indexBatch, sync: false);
        ResetIncomingRows();
    }

    private void ResetIncomingRows()
    {
        _incomingRows?.Dispose();
        _incomingRows = null;
        _incomingRowBytes = 0;
    }
}
