namespace KvStore.Storage;

/// <summary>
/// Replaces the log and the state machine with a snapshot. The chunks are written to the inactive state column family,
/// which then becomes the active one in a single synced batch. Used only on the replication loop.
/// </summary>
public sealed class SnapshotInstaller
{
    private const int MaxIngestBytes = 32 << 20;

    private readonly IStorageEngine _engine;
    private readonly LogStore _log;
    private readonly StateMachine _state;
    private readonly List<IdempotencyRow> _idempotencyRows = [];
    private IReadOnlyList<Baseline> _lineage = [];
    private IStorageBatch? _rows;
    private long _rowBytes;
    private ArrayBufferWriter<byte>? _block; // The fragments of a large block so far.
    private KeyIndexer _keys = new();
    private long? _partialIndex; // The index of the snapshot that is partly received, if there is one.

    internal SnapshotInstaller(IStorageEngine engine, LogStore log, StateMachine state)
    {
        _engine = engine;
        _log = log;
        _state = state;
    }

    /// <summary>
    /// Stores the next chunk of a snapshot. Chunk 0 discards any partial snapshot. After the last chunk, the next
    /// commit atomically replaces the log and the state machine.
    /// </summary>
    /// <exception cref="DataTooOldException">The chunk has its rows in an old layout.</exception>
    public void AddChunk(SnapshotChunk chunk)
    {
        Invariant.Check(
            !_state.HasPendingSnapshot,
            $"Convergence: the snapshot at {chunk.Index} arrived before the previous one was durable.");
        if (chunk.OldRows.Count > 0)
        {
            throw new DataTooOldException("The snapshot");
        }

        if (chunk.Number == 0)
        {
            DiscardPartialSnapshot();
            _lineage = chunk.Lineage;
        }

        _partialIndex = chunk.IsLast ? null : chunk.Index;
        _idempotencyRows.AddRange(chunk.Idempotency);
        InstallRows(chunk);
        if (chunk.IsLast || _rowBytes >= MaxIngestBytes)
        {
            CommitRows();
        }

        if (chunk.IsLast)
        {
            Switch(chunk.Index);
        }
    }

    /// <summary>Frees the space of a partial snapshot once the state machine has passed its index.</summary>
    /// <remarks>
    /// No further chunk of it can arrive. Raft accepts chunks only while the log ends before the snapshot's index, and
    /// applied entries are never truncated.
    /// </remarks>
    internal void DiscardIfObsolete()
    {
        if (_partialIndex < _state.AppliedIndex)
        {
            DiscardPartialSnapshot();
        }
    }

    /// <summary>Discards the rows that have not been committed to the engine yet.</summary>
    internal void DiscardRows()
    {
        _rows?.Dispose();
        _rows = null;
        _rowBytes = 0;
    }

    private void DiscardPartialSnapshot()
    {
        _partialIndex = null;
        _idempotencyRows.Clear();
        _block = null;
        _keys = new KeyIndexer();
        DiscardRows();
        _state.ClearInactiveFamily();
    }

    private void Switch(long index)
    {
        Invariant.Check(
            index >= _state.AppliedIndex,
            $"Durability: the snapshot at {index} would undo the applied entries up to {_state.AppliedIndex}.");
        _log.Reset(index);
        _log.SetLineage(_lineage);
        _state.SwitchToSnapshot(index, _keys.Counts, _idempotencyRows);
        _keys = new KeyIndexer(); // Releases its buffers.
    }

    private void InstallRows(SnapshotChunk chunk)
    {
        foreach (var block in chunk.RawBlocks)
        {
            InstallBlock(block.Memory);
        }

        if (!chunk.BlockFragment.IsEmpty)
        {
            _block ??= new ArrayBufferWriter<byte>(chunk.FragmentedBlockBytes);
            _block.Write(chunk.BlockFragment.Span);
            if (_block.WrittenCount == chunk.FragmentedBlockBytes)
            {
                InstallBlock(_block.WrittenMemory);
                _block = null;
            }
        }
    }

    private void InstallBlock(ReadOnlyMemory<byte> block)
    {
        while (!block.IsEmpty)
        {
            var key = SnapshotReader.ReadLengthPrefixed(ref block).Span;
            var row = SnapshotReader.ReadLengthPrefixed(ref block).Span;

            // The rows arrive in key order, so they are written only once, as SST files that the engine ingests.
            _rows ??= CreateSortedBatch();
            _rows.Put(_state.InactiveFamily, key, row);
            _rowBytes += key.Length + row.Length;
            _keys.Add(key, row);
        }
    }

    private void CommitRows()
    {
        if (_rows is null)
        {
            return;
        }

        _engine.Commit(_rows);
        var isIngested = _keys.PendingIndexRowCount >= _state.MinIngestRows;
        using var indexBatch = isIngested ? CreateSortedBatch() : _engine.CreateBatch();
        _keys.WriteIndexRows(indexBatch, _state.InactiveFamily);
        _engine.Commit(indexBatch, sync: false);
        DiscardRows();
    }

    private IStorageBatch CreateSortedBatch() =>
        _engine.CreateSortedBatch(_state.InactiveFamily, ElementRow.Marker, isSnapshot: true);
}
