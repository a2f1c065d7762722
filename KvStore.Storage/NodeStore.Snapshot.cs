namespace KvStore.Storage;

/// <content>
/// Snapshots. The state that a leader sends goes into the family that is not the state, and takes its place in one
/// synced batch. A backup is a snapshot as well, kept in a file.
/// </content>
internal sealed partial class NodeStore
{
    private const int BackupChunkBytes = 32 << 10;

    private readonly List<IdempotencyRow> _incomingKeys = [];
    private IStorageBatch? _incomingRows;
    private long _incomingBytes; // In those.

    // They come in the order of their keys, so they are written once, as finished files of the engine.
    private IStorageBatch IncomingRows => _incomingRows ??= _engine.CreateSortedBatch(Inactive);

    /// <summary>Opens the state at *applied* for a follower.</summary>
    public SnapshotReader OpenSnapshot(int chunkBytes)
    {
        var state = _engine.OpenView(_view.Active);
        var view = new StateView(state, []) { Index = AppliedIndex };
        return new(view, new SnapshotChunk(), [.. Idempotency.Applied], chunkBytes)
        {
            RawRows = Saved.Format >= 1 ? state : null
        };
    }

    /// <summary>
    /// Takes in the next part of a leader's state; with the last one it takes the place of log and state, in the next
    /// <see cref="Commit"/>.
    /// </summary>
    public void InstallSnapshot(SnapshotChunk chunk)
    {
        Invariant.Check(
            _incoming is null,
            $"SAME END: the snapshot at {chunk.Index} comes before the one at {AppliedIndex} is in place.");
        if (chunk.Number == 0)
        {
            _incomingKeys.Clear();
            DropIncomingRows();
            Clear(Inactive);
        }

        _incomingKeys.AddRange(chunk.Idempotency);
        InstallRows(chunk.Rows);
        foreach (var block in chunk.RawBlocks)
        {
            InstallRawBlock(block.Span);
        }

        if (_incomingRows is not null && (chunk.IsLast || _incomingBytes >= MaxIngestBytes))
        {
            _engine.Commit(_incomingRows);
            DropIncomingRows();
        }

        if (!chunk.IsLast)
        {
            return;
        }

        Pending.DeleteRange(ColumnFamily.Log, [], AboveAll);
        Pending.DeleteRange(ColumnFamily.Meta, KeysRow, [.. KeysRow, 0xFF]);
        Idempotency.Clear();
        _incomingKeys.ForEach(row => ApplyIdempotency(Pending, row));
        Pending.Put(ColumnFamily.Meta, ActiveRow, [Inactive == ColumnFamily.StateB ? (byte)1 : (byte)0]);
        Pending.Put(ColumnFamily.Meta, AppliedRow, BigEndian(chunk.Index));
        Pending.Delete(ColumnFamily.Meta, ApplyingRow);
        _incoming = CreateView(chunk.Index, Inactive);
        AppliedIndex = chunk.Index;
        _recentLogRows.Clear();
    }

    /// <summary>
    /// Opens everything that is in the log, committed or not: it is for when nobody is left who could tell.
    /// </summary>
    public SnapshotReader OpenBackup(long timeMs)
    {
        var newer = Unapplied.Copy(includeHidden: true);
        var starts = Terms.Starts.SelectMany(start => new[] { start.Term, start.FirstIndex });
        var head = new SnapshotChunk { Terms = { starts }, TimeMs = timeMs, Format = Saved.Format };
        var keys = newer.Where(entry => entry.IdempotencyKey.Length > 0).Select(IdempotencyKeys.CreateRow);
        var view = new StateView(_engine.OpenView(Latest.Active), newer) { Index = LastIndex };
        return new SnapshotReader(view, head, Idempotency.Applied.ToArray().Concat(keys), BackupChunkBytes);
    }

    /// <summary>
    /// Puts a backup into an empty store, which belongs to no cluster: another one can be founded from it.
    /// </summary>
    public void Restore(IEnumerable<SnapshotChunk> backup)
    {
        var saved = new HardState();
        foreach (var chunk in backup)
        {
            RequireReadable(chunk.Format, "The snapshot");
            InstallSnapshot(chunk);
            if (chunk.Number == 0)
            {
                var terms = chunk.Terms.Chunk(2).Select(start => new TermStart(start[0], start[1])).ToList();
                saved = new HardState(
                    terms is [.., var last] ? last.Term : 0,
                    ClusterTimeMs: chunk.TimeMs,
                    Format: chunk.Format)
                {
                    Terms = terms
                };
            }
        }

        Commit(saved);
    }

    private void InstallRows(IEnumerable<SnapshotRow> rows)
    {
        using var ends = _engine.CreateBatch();
        var buffer = new ArrayBufferWriter<byte>();
        foreach (var row in rows)
        {
            PutState(
                IncomingRows,
                ends,
                Inactive,
                new(row.Key.Memory, row.Index, row.Value.Memory, row.ExpiresAtMs, row.Type),
                buffer);
            _incomingBytes += row.Key.Length + buffer.WrittenCount;
        }

        _engine.Commit(ends, sync: false);
    }

    private void InstallRawBlock(ReadOnlySpan<byte> block)
    {
        _incomingBytes += block.Length;
        while (!block.IsEmpty)
        {
            var key = SnapshotReader.ReadLengthPrefixed(ref block);
            var row = SnapshotReader.ReadLengthPrefixed(ref block);
            IncomingRows.Put(Inactive, key, row);
            if (row.IsEmpty)
            {
                _hasExpiryRows = true; // Such a row says when a value ends.
            }
            else
            {
                Changes.ObserveType(StateRow.DecodeType(row));
            }
        }
    }

    private void DropIncomingRows()
    {
        _incomingRows?.Dispose();
        _incomingRows = null;
        _incomingBytes = 0;
    }
}
