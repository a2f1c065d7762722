using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>The outcome of verifying one cluster's backups.</summary>
/// <param name="Intact">The history without the damaged objects. Its ranges are what can be restored.</param>
/// <param name="ObjectCount">The number of objects that were checked.</param>
/// <param name="SizeBytes">The stored size of those objects.</param>
public sealed record VerifyResult(
    BackupHistory Intact, IReadOnlyList<DamagedObjectException> Damaged, int ObjectCount, long SizeBytes);

/// <summary>Downloads every object of a history, and checks its hash and its content.</summary>
public static class BackupVerifier
{
    /// <summary>Verifies the backups of one cluster. It changes nothing, and the cluster can be running.</summary>
    /// <param name="history">One of <see cref="BackupCatalog.GetHistories"/>.</param>
    /// <exception cref="BackupException">A newer release wrote the backups.</exception>
    /// <exception cref="StorageException">The backups have a format that this release does not support.</exception>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    public static async Task<VerifyResult> VerifyAsync(
        IBackupTarget target,
        BackupHistory history,
        IProgress<BackupProgress>? progress,
        CancellationToken cancellationToken)
    {
        var snapshots = history.AllSnapshots.Where(snapshot => snapshot.Manifest is not null).ToList();
        var totalBytes = snapshots.Sum(snapshot => snapshot.SizeBytes)
            + history.Segments.Sum(segment => segment.Source.SizeBytes);
        var damaged = new List<(string Owner, DamagedObjectException Error)>(); // The owner is a manifest or a segment.
        var doneBytes = 0L;
        var objectCount = 0;
        foreach (var snapshot in snapshots)
        {
            var snapshotBytes = snapshot.SizeBytes;
            IReadOnlyList<string> parts = [];
            await CheckAsync(
                snapshot.Manifest!, async () => parts = await snapshot.ReadPartNamesAsync(target, cancellationToken));
            var validator = new BackupValidator(snapshot.Index, parts.Count);
            var earlierDamageCount = damaged.Count;
            foreach (var (position, part) in parts.Index())
            {
                // Whether a part is well-formed depends on those before it, so after damage only hashes are checked.
                var isAfterDamage = damaged.Count > earlierDamageCount;
                await CheckAsync(snapshot.Manifest!, () => ReadPartAsync(part, isAfterDamage ? null : validator));
                var partBytes = snapshotBytes * (position + 1) / parts.Count;
                progress?.Report(new BackupProgress(doneBytes + partBytes, totalBytes));
            }

            doneBytes += snapshotBytes;
        }

        foreach (var segment in history.Segments)
        {
            await CheckSegmentAsync(segment);
            doneBytes += segment.Source.SizeBytes;
            progress?.Report(new BackupProgress(doneBytes, totalBytes));
        }

        // A running cluster has meanwhile merged segments and deleted expired objects, which is no damage.
        var current = await BackupHistory.LoadAsync(target, history.ClusterId, cancellationToken);
        var listed = current.AllSnapshots.SelectMany(snapshot => snapshot.Objects)
            .Select(item => item.Name)
            .Concat(current.Segments.Select(segment => segment.Name))
            .ToHashSet();
        var lastIndex = history.Segments.Select(segment => segment.LastIndex).DefaultIfEmpty().Max();
        var merged = current.Segments.Except(history.Segments)
            .Where(segment => segment.FirstIndex <= lastIndex)
            .ToList();
        foreach (var segment in merged)
        {
            await CheckSegmentAsync(segment);
        }

        var failed = damaged.Select(damage => damage.Owner).ToHashSet();
        var intact = snapshots
            .Where(snapshot => listed.Contains(snapshot.Manifest!) && !failed.Contains(snapshot.Manifest!))
            .SelectMany(snapshot => snapshot.Objects)
            .Concat(history.Segments.Concat(merged).Select(segment => segment.Source))
            .Where(item => !failed.Contains(item.Name))
            .Concat(history.ClockMarkers.Select(marker => marker.Source));
        return new VerifyResult(
            new BackupHistory(history.ClusterId, [.. intact]),
            [.. damaged.Where(damage => listed.Contains(damage.Owner)).Select(damage => damage.Error)],
            objectCount,
            totalBytes);

        async Task ReadPartAsync(string name, BackupValidator? validator)
        {
            var content = await target.ReadVerifiedAsync(name, cancellationToken);
            if (validator is not null)
            {
                VerifiedObjects.Decode(name, () => validator.ReadChunk(content));
            }
        }

        Task CheckSegmentAsync(LogSegment segment) => CheckAsync(
            segment.Name, async () => segment.Decode(await target.ReadVerifiedAsync(segment.Name, cancellationToken)));

        async Task CheckAsync(string owner, Func<Task> read)
        {
            cancellationToken.ThrowIfCancellationRequested();
            objectCount++;
            try
            {
                await read();
            }
            catch (DamagedObjectException e)
            {
                damaged.Add((owner, e));
            }
        }
    }
}
