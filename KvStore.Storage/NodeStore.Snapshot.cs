namespace KvStore.Storage;

/// <content>
/// Snapshots. The state that a leader sends goes into the family that is not the state, and takes its place in one synced
/// batch. A backup is a snapshot as well, kept in a file.
/// </content>
internal sealed partial class NodeStore
{
    private const int BackupPartBytes = 32 << 10;

    private readonly List<IdempotencyRow> _incomingKeys = [];
    private IStorageBatch? _incomingRows;
    private long _incomingBytes; // In those.

    // They come in the order of their keys, so they are written once, as finished files of the engine.
    private IStorageBatch IncomingRows => _incomingRows ??= _engine.CreateSortedBatch(Inactive);

    /// <summary>Opens the state at *applied* for a follower.</summary>
    public SnapshotReader OpenSnapshot(int partBytes)
    {
        var state = _engine.OpenView(_view.Active);
        var view = new StateView(state, []) { Index = AppliedIndex };
        return new(view, new SnapshotPart(), [.. Idempotency.Applied], partBytes) { Stored = Saved.Format >= 1 ? state : null };
    }

    /// <summary>
    /// Takes in the next part of a leader's state; with the last one it takes the place of log and state, in the next
    /// <see cref="Commit"/>.
    /// </summary>
    public void TakeSnapshot(SnapshotPart part)
    {
        Invariant.Holds(_incoming is null, $"SAME END: the snapshot at {part.Index} comes before the one at {AppliedIndex} is in place.");
        if (part.Number == 0)
        {
            _incomingKeys.Clear();
            DropIncomingRows();
            Clear(Inactive);
        }

        _incomingKeys.AddRange(part.Idempotency);
        TakeRows(part.Rows);
        foreach (var block in part.Stored)
        {
            TakeStored(block.Span);
        }

        if (_incomingRows is not null && (part.IsLast || _incomingBytes >= SortedBytesMax))
        {
            _engine.Commit(_incomingRows);
            DropIncomingRows();
        }

        if (!part.IsLast)
        {
            return;
        }

        Pending.DeleteRange(StorageFamily.Log, [], AboveAll);
        Pending.DeleteRange(StorageFamily.Meta, KeysRow, [.. KeysRow, 0xFF]);
        Idempotency.Clear();
        _incomingKeys.ForEach(row => ApplyIdempotency(Pending, row));
        Pending.Put(StorageFamily.Meta, ActiveRow, [Inactive == StorageFamily.StateB ? (byte)1 : (byte)0]);
        Pending.Put(StorageFamily.Meta, AppliedRow, BigEndian(part.Index));
        Pending.Delete(StorageFamily.Meta, ApplyingRow);
        _incoming = ViewOf(part.Index, Inactive);
        AppliedIndex = part.Index;
        _rows.Clear();
    }

    /// <summary>Opens everything that is in the log, committed or not: it is for when nobody is left who could tell.</summary>
    public SnapshotReader OpenBackup(long timeMs)
    {
        var newer = Newer.Copy(isNewest: true);
        var starts = Terms.Starts.SelectMany(start => new[] { start.Term, start.FirstIndex });
        var head = new SnapshotPart { Terms = { starts }, TimeMs = timeMs, Format = Saved.Format };
        var keys = newer.Where(entry => entry.IdempotencyKey.Length > 0).Select(IdempotencyKeys.RowOf);
        var view = new StateView(_engine.OpenView(Latest.Active), newer) { Index = LastIndex };
        return new SnapshotReader(view, head, Idempotency.Applied.ToArray().Concat(keys), BackupPartBytes);
    }

    /// <summary>Puts a backup into an empty store, which belongs to no cluster: another one can be founded from it.</summary>
    public void Restore(IEnumerable<SnapshotPart> backup)
    {
        var saved = new SavedState();
        foreach (var part in backup)
        {
            RequireReadable(part.Format, "The snapshot");
            TakeSnapshot(part);
            if (part.Number == 0)
            {
                var terms = part.Terms.Chunk(2).Select(start => new TermStart(start[0], start[1])).ToList();
                saved = new SavedState(terms is [.., var last] ? last.Term : 0, ClockMs: part.TimeMs, Format: part.Format) { Terms = terms };
            }
        }

        Commit(saved);
    }

    private void TakeRows(IEnumerable<SnapshotRow> rows)
    {
        using var ends = _engine.CreateBatch();
        var buffer = new ArrayBufferWriter<byte>();
        foreach (var row in rows)
        {
            PutState(IncomingRows, ends, Inactive, new(row.Key.Memory, row.Version, row.Value.Memory, row.ExpiresAtMs, row.Kind), buffer);
            _incomingBytes += row.Key.Length + buffer.WrittenCount;
        }

        _engine.Commit(ends, isSynced: false);
    }

    private void TakeStored(ReadOnlySpan<byte> block)
    {
        _incomingBytes += block.Length;
        while (!block.IsEmpty)
        {
            var key = SnapshotReader.TakeFrom(ref block);
            var row = SnapshotReader.TakeFrom(ref block);
            IncomingRows.Put(Inactive, key, row);
            if (row.IsEmpty)
            {
                _hasEnds = true; // Such a row says when a value ends.
            }
            else
            {
                Changes.Note(StateRow.KindOf(row));
            }
        }
    }

    private void DropIncomingRows()
    {
        _incomingRows?.Dispose();
        (_incomingRows, _incomingBytes) = (null, 0);
    }
}
