using KvStore.Backup;
using KvStore.Storage;

namespace KvStore.Node.Backups;

/// <summary>Takes snapshots and deletes expired backups during one term as leader.</summary>
/// <remarks>
/// A snapshot is due when the last one is too old or damaged, when the archived log does not continue one, and when an
/// operator asks. The properties are thread-safe.
/// </remarks>
/// <param name="requests">The operators who wait for a snapshot.</param>
internal sealed class SnapshotScheduler(
    BackupContext context, LogArchiver archiver, ConcurrentQueue<TaskCompletionSource<BackupSnapshot>> requests)
{
    private readonly SnapshotUploader _uploader = new(context);
    private readonly Queue<string> _abandonedParts = [];
    private readonly HashSet<string> _damagedFolders = [];
    private readonly long _startedAtMs = context.NowMs;
    private long? _nextListingAtMs;
    private long _listedRestartIndex;
    private BackupHistory? _unpruned; // The last listing, until the retention has been applied to it.
    private (string Folder, long UntilMs)? _verifiedBase; // Retries of a failed deletion do not download it again.
    private volatile BackupSnapshot? _latest;
    private volatile string? _failure;
    private volatile string? _damage;
    private volatile bool _hasGap;
    private volatile bool _hasListed;
    private volatile bool _isTargetEmpty;

    /// <summary>
    /// The age of the last snapshot or, if the target has none, the time since this term began. It is null while
    /// neither the target nor another node has said which applies.
    /// </summary>
    public TimeSpan? Age => context.KnownTimes.SnapshotTimeMs switch
    {
        _ when _latest is { } latest => GetAge(latest.TimeMs),
        _ when _isTargetEmpty => GetAge(_startedAtMs),
        0 => _hasListed ? GetAge(_startedAtMs) : null,
        var inheritedMs => GetAge(inheritedMs),
    };

    /// <summary>What an operator should know; null if all is well.</summary>
    public string? Problem => _failure ?? _damage ?? (_hasGap || HasUnlistedGap
        ? "The backups have a gap. New writes can be restored once the snapshot that is being taken is complete."
        : null);

    /// <summary>Whether a snapshot and the log after it reach the end of the archive.</summary>
    public bool IsComplete => _latest is not null && !_hasGap && !HasUnlistedGap;

    // The next listing can be hours away, behind a snapshot or a verification.
    private bool HasUnlistedGap =>
        archiver.RestartIndex != Volatile.Read(ref _listedRestartIndex) && archiver.RestartIndex > _latest?.Index;

    private long PruneIntervalMs => (long)context.Options.PruneInterval.TotalMilliseconds;

    private IBackupTarget Target => context.Location.Target;

    /// <summary>Fails all requests for a snapshot that are waiting.</summary>
    public static void Fail(ConcurrentQueue<TaskCompletionSource<BackupSnapshot>> waiting, string reason)
    {
        while (waiting.TryDequeue(out var request))
        {
            request.SetException(new BackupException(reason));
        }
    }

    /// <summary>Works until it is canceled, and retries whatever fails.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        for (var failureCount = 0; ;)
        {
            // Neither step depends on the other's success: a full target needs the deletions, and one that refuses
            // deletions still needs snapshots.
            var snapshotFailure = await AttemptAsync(TakeDueSnapshotAsync, cancellationToken);
            if (snapshotFailure is not null)
            {
                Fail(requests, snapshotFailure);
            }

            var deletionFailure = await AttemptAsync(DeleteUnneededAsync, cancellationToken);
            var failure = snapshotFailure ?? deletionFailure;
            failureCount = failure is null ? 0 : failureCount + 1;
            if (failureCount == 1)
            {
                context.Log.BackupMaintenanceFailed(failure!);
            }

            _failure = failure is null ? null : $"A snapshot or the deletion of old backups failed. {failure}";
            await context.DelayAsync(context.GetRetryDelay(failureCount + 1), cancellationToken);
        }
    }

    private static string DescribeDamage(BackupSnapshot snapshot, string problem) =>
        $"{problem} Run 'kvstore backup verify', and check the storage behind BACKUP_URL. "
        + $"Deleting {snapshot.Folder} clears this alarm within an hour.";

    // No other snapshot can stand in for the oldest one. Retention deletes a manifest first, so it is not the cause.
    private static string? DescribeMissingPart(BackupHistory history)
    {
        var oldest = history.AllSnapshots
            .Where(snapshot => snapshot.Manifest is not null)
            .MinBy(snapshot => (snapshot.Index, snapshot.TimeMs));
        return oldest is { IsComplete: false } ? DescribeDamage(oldest, "The oldest snapshot lacks a part.") : null;
    }

    private TimeSpan GetAge(long timeMs) => TimeSpan.FromMilliseconds(Math.Max(0, context.NowMs - timeMs));

    /// <summary>Runs a step, and returns why it failed; null if it succeeded.</summary>
    private async Task<string?> AttemptAsync(Func<CancellationToken, Task> step, CancellationToken cancellationToken)
    {
        try
        {
            await step(cancellationToken);
            return null;
        }
        catch (Exception e) when (e is IOException or StorageException)
        {
            context.OnFailure(e);
            _nextListingAtMs = null;
            return e.Message;
        }
    }

    private async Task TakeDueSnapshotAsync(CancellationToken cancellationToken)
    {
        // The archiver goes first. It checks that the target belongs to this log, and the log that follows a snapshot
        // must be archived while the snapshot is being written.
        if (archiver.ArchivedIndex is null)
        {
            if (archiver.Failure is { } failure)
            {
                Fail(requests, failure);
            }

            return;
        }

        if (!(context.NowMs < _nextListingAtMs) || archiver.RestartIndex != _listedRestartIndex)
        {
            _unpruned = await InspectTargetAsync(cancellationToken);
        }

        if (_latest is null || _hasGap || Age >= context.Options.SnapshotInterval || !requests.IsEmpty)
        {
            await TakeSnapshotAsync(cancellationToken);
            _unpruned = await InspectTargetAsync(cancellationToken);
        }
    }

    private async Task DeleteUnneededAsync(CancellationToken cancellationToken)
    {
        var history = _unpruned;
        _unpruned = null;

        // These get one attempt, so that they cannot pile up. Retention deletes those that remain.
        var mergedSegments = new List<string>();
        while (archiver.MergedSegments.TryDequeue(out var name))
        {
            mergedSegments.Add(name);
        }

        while (_abandonedParts.TryPeek(out var name))
        {
            await Target.DeleteAsync(name, cancellationToken);
            _abandonedParts.Dequeue();
        }

        foreach (var name in mergedSegments)
        {
            await Target.DeleteAsync(name, cancellationToken);
        }

        if (history is not null)
        {
            await PruneAsync(history, cancellationToken);
        }
    }

    // Lists the target, and finds out whether the end of the archive can be restored.
    private async Task<BackupHistory> InspectTargetAsync(CancellationToken cancellationToken)
    {
        var restartIndex = archiver.RestartIndex;
        var archivedIndex = archiver.ArchivedIndex;
        var history = await BackupHistory.LoadAsync(Target, context.Location.ClusterId, cancellationToken);
        var latest = history.Snapshots is [.., var last] ? last : null;

        // The snapshot's writer may have failed before it read the manifest back.
        var isIntact = latest is not null
            && await CheckAsync(latest, () => latest.ReadPartNamesAsync(Target, cancellationToken));
        _latest = isIntact ? latest : null;
        _isTargetEmpty = history.Snapshots.Count == 0;
        _hasListed = true;
        context.ShareTimes(snapshotTimeMs: _latest?.TimeMs ?? 0);
        _hasGap = (history.Ranges is [.., var range] && range.LastIndex < archivedIndex)
            || restartIndex > latest?.Index
            || history.GapMarkers.Any(marker => marker.Index > latest?.Index && marker.Index <= archivedIndex);
        _damagedFolders.IntersectWith(history.Snapshots.Select(snapshot => snapshot.Folder));
        if (_damagedFolders.Count == 0)
        {
            _damage = DescribeMissingPart(history);
        }

        Volatile.Write(ref _listedRestartIndex, restartIndex);
        _nextListingAtMs = context.NowMs + PruneIntervalMs;
        return history;
    }

    private async Task TakeSnapshotAsync(CancellationToken cancellationToken)
    {
        // A later request must see a later state, so it waits for the next snapshot.
        var requestCount = requests.Count;
        var snapshot = await _uploader.WriteAsync(_abandonedParts, cancellationToken);
        _latest = snapshot;
        context.ShareTimes(snapshotTimeMs: snapshot.TimeMs);
        _hasGap = false;
        context.Log.BackupSnapshotWritten(snapshot.Index, snapshot.SizeBytes);
        for (; requestCount > 0 && requests.TryDequeue(out var request); requestCount--)
        {
            request.SetResult(snapshot);
        }
    }

    private async Task PruneAsync(BackupHistory history, CancellationToken cancellationToken)
    {
        // Older snapshots go only when the one that replaces them has just been read in full.
        List<string> expired = [];
        var windowStartMs = context.NowMs - (long)context.Options.Retention.TotalMilliseconds;
        foreach (var candidate in Retention.GetBaseCandidates(history, windowStartMs))
        {
            if (await CheckAsync(candidate, () => VerifyBaseAsync(candidate, cancellationToken)))
            {
                expired.AddRange(Retention.FindExpired(history, candidate));
                break;
            }
        }

        foreach (var name in expired)
        {
            await Target.DeleteAsync(name, cancellationToken);
        }

        if (expired.Count > 0)
        {
            context.Log.BackupsPruned(expired.Count);
        }
    }

    private async Task VerifyBaseAsync(BackupSnapshot candidate, CancellationToken cancellationToken)
    {
        if (_verifiedBase is { } verified && verified.Folder == candidate.Folder && context.NowMs < verified.UntilMs)
        {
            return;
        }

        await _uploader.VerifyAsync(candidate, cancellationToken);
        _verifiedBase = (candidate.Folder, context.NowMs + PruneIntervalMs);
    }

    /// <summary>Reads from a snapshot, unless it is known to be damaged, and returns whether that worked.</summary>
    private async Task<bool> CheckAsync(BackupSnapshot snapshot, Func<Task> read)
    {
        if (_damagedFolders.Contains(snapshot.Folder))
        {
            return false;
        }

        try
        {
            await read();
            return true;
        }
        catch (DamagedObjectException e)
        {
            context.OnFailure(e);
            context.Log.BackupSnapshotDamaged(snapshot.Index, e.Message);
            _damagedFolders.Add(snapshot.Folder);
            _damage = DescribeDamage(snapshot, e.Message);
            _nextListingAtMs = null;
            return false;
        }
    }
}
