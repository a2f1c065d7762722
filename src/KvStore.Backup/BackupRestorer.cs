using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>The outcome of a restore.</summary>
/// <param name="ClusterId">The cluster whose backups were used.</param>
/// <param name="Index">The last log entry that the store reflects.</param>
/// <param name="Time">The time of that entry, or of the snapshot if no entry was replayed.</param>
/// <param name="SnapshotIndex">The index of the snapshot after which the log was replayed.</param>
/// <param name="Warnings">What the operator should know, such as a damaged snapshot, in full sentences.</param>
public sealed record RestoreResult(
    string ClusterId, long Index, DateTimeOffset Time, long SnapshotIndex, IReadOnlyList<string> Warnings);

/// <summary>Restores a point in time: installs the last intact snapshot before it, and replays the log.</summary>
/// <param name="store">An empty store, which can afterwards bootstrap a new cluster.</param>
public sealed class BackupRestorer(
    IBackupTarget target, RestorePoint point, NodeStore store, IProgress<BackupProgress>? progress = null)
{
    private readonly StoreRestorer _store = new(store);
    private readonly List<string> _warnings = [];
    private readonly HashSet<string> _unusableSegments = [];

    // Where the point is in the backups. RunAsync finds that out first.
    private BackupHistory _history = null!;
    private BackupRange _range = null!;

    private long _doneBytes;
    private long _totalBytes;

    private long LastIndex => point.Index ?? _range.LastIndex;

    /// <summary>Restores the point. Call it only once.</summary>
    /// <remarks>After an exception, the store is unusable and the caller should delete it.</remarks>
    /// <exception cref="BackupException">The backups lack the point, or what it needs is damaged.</exception>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    /// <exception cref="StorageException">The store failed, or the backups have an unsupported format.</exception>
    public async Task<RestoreResult> RunAsync(CancellationToken cancellationToken)
    {
        var catalog = await BackupCatalog.LoadAsync(target, cancellationToken);
        (_history, _range) = catalog.Locate(point);
        if (point.IsLatest && _history.Gaps is [.., var gap] && gap.FirstIndex > _range.LastIndex)
        {
            _warnings.Add($"Later writes cannot be restored, because the backups have a gap from {gap}.");
        }

        var snapshot = await InstallLatestSnapshotAsync(cancellationToken);
        await ReplayLogAsync(cancellationToken);
        _store.Finish();
        var time = store.State.Visible.Catalog.Clock.ToDateAsOfThen(_store.TimeMs);
        return new RestoreResult(_history.ClusterId, _store.Index, time, snapshot.Index, _warnings);
    }

    private async Task<BackupSnapshot> InstallLatestSnapshotAsync(CancellationToken cancellationToken)
    {
        var candidates = _history.Snapshots.Where(snapshot => snapshot.Index >= _range.FirstIndex
            && snapshot.Index <= _range.LastIndex
            && !IsAfterPoint(snapshot.Index, snapshot.TimeMs));
        foreach (var snapshot in candidates.Reverse())
        {
            try
            {
                await InstallAsync(snapshot, cancellationToken);
                return snapshot;
            }
            catch (DamagedObjectException e)
            {
                _warnings.Add($"The snapshot at index {snapshot.Index} was skipped. {e.Message}");
            }
        }

        throw new BackupException(
            $"Cannot restore to {point}: no snapshot before it is intact. {string.Join(' ', _warnings)} "
            + "Verify the backups to see which points can be restored.");
    }

    private async Task InstallAsync(BackupSnapshot snapshot, CancellationToken cancellationToken)
    {
        var snapshotBytes = snapshot.SizeBytes;
        _totalBytes = snapshotBytes + PlanReplay(snapshot.Index).Sum(segment => segment.Source.SizeBytes);
        await foreach (var chunk in snapshot.ReadChunksAsync(target, cancellationToken))
        {
            _store.AddChunk(chunk);
            ReportProgress(chunk.IsLast ? snapshotBytes : snapshotBytes * (chunk.Number + 1) / snapshot.Objects.Count);
        }
    }

    private async Task ReplayLogAsync(CancellationToken cancellationToken)
    {
        var damage = new List<string>();
        while (_store.Index < LastIndex)
        {
            var segments = PlanReplay(_store.Index);
            if (segments.Count == 0)
            {
                throw new BackupException(
                    $"Cannot restore to {point}: the log after index {_store.Index} is damaged. "
                    + string.Concat(damage.Select(message => $"{message} "))
                    + $"Restore to index {_store.Index}, or verify the backups to see which points can be restored.");
            }

            try
            {
                if (await ReplayAsync(segments, cancellationToken))
                {
                    return;
                }
            }
            catch (DamagedObjectException e)
            {
                // An overlapping segment may have the same entries. It may also be new: a running cluster replaces
                // small segments with larger ones.
                damage.Add(e.Message);
                _unusableSegments.Add(e.Name);
                _history = await BackupHistory.LoadAsync(target, _history.ClusterId, cancellationToken);
            }
        }
    }

    /// <returns>Whether an entry after the point was found.</returns>
    private async Task<bool> ReplayAsync(List<LogSegment> segments, CancellationToken cancellationToken)
    {
        _totalBytes = _doneBytes + segments.Sum(segment => segment.Source.SizeBytes);
        var names = segments.ConvertAll(segment => segment.Name);
        await foreach (var (position, content) in target.ReadAllVerifiedAsync(names, cancellationToken).Index())
        {
            var segment = segments[position];
            foreach (var entry in segment.Decode(content).Skip((int)(_store.Index + 1 - segment.FirstIndex)))
            {
                if (entry.Index > LastIndex || IsAfterPoint(entry.Index, entry.TimeMs))
                {
                    ReportProgress(_totalBytes);
                    return true;
                }

                _store.AddEntry(entry, segment.Format);
            }

            ReportProgress(_doneBytes + segment.Source.SizeBytes);
        }

        return false;
    }

    private bool IsAfterPoint(long index, long clusterTimeMs) =>
        point.IsBefore(index, _history.Clock.ToUnixAsOfThenMs(clusterTimeMs));

    private void ReportProgress(long doneBytes)
    {
        _doneBytes = doneBytes;
        progress?.Report(new BackupProgress(doneBytes, _totalBytes));
    }

    // Returns the segments after an index, up to the first that extends beyond the point.
    private List<LogSegment> PlanReplay(long afterIndex)
    {
        var segments = afterIndex < LastIndex ? _history.FindSegmentsAfter(afterIndex, _unusableSegments) : [];
        var last = segments.FindIndex(
            segment => segment.LastIndex >= LastIndex || IsAfterPoint(segment.LastIndex, segment.TimeMs));
        return last < 0 ? segments : segments[..(last + 1)];
    }
}
