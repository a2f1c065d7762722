using KvStore.Backup;
using KvStore.Storage;

namespace KvStore.Node.Backups;

/// <summary>Copies the committed log to the target during one term as leader.</summary>
/// <remarks>
/// Segments are written one at a time, and each is read back before the next begins. Whatever precedes a segment has
/// therefore been checked, unless a snapshot or a <see cref="GapMarker"/> covers it, so a new leader checks only the
/// last one. The properties are thread-safe.
/// </remarks>
internal sealed class LogArchiver(BackupContext context, long leaderTerm) : IDisposable
{
    private const long Unknown = -1;
    private const long MsPerHour = 3_600_000;

    // A new leader's cluster time can be slightly behind that of its predecessor's last entries.
    private const long MaxClockErrorMs = 10_000;

    // A segment is small if it has less than this part of the full size.
    private const int SmallSegmentDivisor = 16;

    // The small segments since the last merge, and their entries. Uploading those entries once more as one segment
    // reduces a day of light writes from 86,400 objects to 288.
    private readonly List<LogSegment> _smallSegments = [];
    private readonly MemoryStream _entries = new();

    private readonly long _startedAtMs = context.NowMs;
    private HashSet<ClockStep>? _archivedSteps; // Null until the cluster has a step.
    private long _archivedIndex = Unknown;
    private long _completeUntilMs; // Everything that was committed by this time is archived; 0 at first.
    private long _restartIndex;
    private long _loggedGapIndex; // A target that is down makes the archiver meet the same gap again and again.
    private bool _hasLoggedShortArchive;
    private volatile string? _failure;

    /// <summary>The index after which the archive continues; null until the end of the archive is known.</summary>
    public long? ArchivedIndex => Volatile.Read(ref _archivedIndex) is >= 0 and var index ? index : null;

    /// <summary>Where the archive resumed after its last gap in this term; 0 if there was none.</summary>
    public long RestartIndex => Volatile.Read(ref _restartIndex);

    /// <summary>Why the last attempt failed; null if it succeeded.</summary>
    public string? Failure => _failure;

    /// <summary>
    /// How long the oldest committed entry that is not archived has waited, overestimated by up to one interval and by
    /// any time without a leader; zero if there is none. If no node knows, it counts from the start of this term.
    /// </summary>
    public TimeSpan Lag => context.Status.CommitIndex <= ArchivedIndex
        ? TimeSpan.Zero
        : TimeSpan.FromMilliseconds(Math.Max(0, context.NowMs - CompleteUntilMs));

    /// <summary>The names of small segments that a larger one has replaced, and that can be deleted.</summary>
    public ConcurrentQueue<string> MergedSegments { get; } = new();

    private long CompleteUntilMs => (Volatile.Read(ref _completeUntilMs), context.KnownTimes.ArchivedUntilMs) switch
    {
        (0, 0) => _startedAtMs,
        (0, var inheritedMs) => inheritedMs,
        (var ownMs, _) => ownMs,
    };

    private IBackupTarget Target => context.Location.Target;

    /// <summary>Archives until it is canceled or finds that its term is over, and retries whatever fails.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        for (var failureCount = 0; ;)
        {
            var startedAt = context.Time.GetTimestamp();
            TimeSpan pause;
            try
            {
                if (ArchivedIndex is null)
                {
                    await ResumeAsync(cancellationToken);
                }

                var hasMore = await ArchiveAsync(cancellationToken);
                var elapsed = context.Time.GetElapsedTime(startedAt);
                pause = hasMore ? TimeSpan.Zero : context.Options.ArchiveInterval - elapsed;
                failureCount = 0;
                _failure = null;
            }
            catch (Exception e) when (e is IOException or StorageException)
            {
                context.OnFailure(e);
                if (failureCount++ == 0)
                {
                    context.Log.ArchivingFailed(e.Message);
                }

                _failure = e.Message;
                pause = context.GetRetryDelay(failureCount);
            }

            await context.DelayAsync(pause, cancellationToken);
        }
    }

    /// <summary>After <see cref="RunAsync"/>, makes one attempt to archive the remaining entries.</summary>
    public async Task ArchiveRemainderAsync(CancellationToken cancellationToken)
    {
        try
        {
            if (ArchivedIndex is not null && _failure is null)
            {
                await ArchiveAsync(cancellationToken);
            }
        }
        catch (Exception e) when (e is IOException or StorageException)
        {
            context.OnFailure(e); // The next leader archives these entries.
        }
    }

    public void Dispose() => _entries.Dispose();

    /// <summary>Writes the next segment, if there are new entries.</summary>
    /// <returns>Whether more entries are waiting.</returns>
    private async Task<bool> ArchiveAsync(CancellationToken cancellationToken)
    {
        await ArchiveClockStepsAsync(cancellationToken);
        var nowMs = context.NowMs;
        var firstIndex = _archivedIndex + 1;
        var (reader, format) = await context.QueryAsync(
            replica => (replica.Views.OpenCommittedLog(firstIndex), replica.Raft.Format));
        if (reader is null)
        {
            var restartIndex = await GetRestartIndexAsync();
            if (_loggedGapIndex != firstIndex)
            {
                _loggedGapIndex = firstIndex;
                context.Log.BackupGap(firstIndex);
            }

            await SkipToAsync(restartIndex, cancellationToken);
            return true;
        }

        // A merged segment has one format, and a restore to before an upgrade must be readable by the old release.
        if (_smallSegments is [var oldest, ..] && oldest.Format != format)
        {
            ForgetSmallSegments();
        }

        var offset = (int)_entries.Length;
        Entry? last;
        try
        {
            // The view is closed before the upload, so that a slow target does not keep the store's files alive.
            using (reader)
            {
                last = reader.CopyTo(_entries, context.Options.SegmentBytes - offset);
            }

            if (last is not null)
            {
                await WriteSegmentAsync(offset, last, format, cancellationToken);
            }
        }
        catch
        {
            _entries.SetLength(offset);
            throw;
        }

        var hasMore = last?.Index < reader.LastIndex;
        Volatile.Write(ref _completeUntilMs, hasMore ? last!.TimeMs : nowMs);
        context.ShareTimes(archivedUntilMs: _completeUntilMs);
        return hasMore;
    }

    private async Task ArchiveClockStepsAsync(CancellationToken cancellationToken)
    {
        if (context.Replica.Clock.Steps.Steps is not [.., var latest] || _archivedSteps?.Contains(latest) == true)
        {
            return;
        }

        var committed = await context.QueryAsync(static replica =>
            replica.Store.State.GetCatalogAt(replica.Raft.ApplicableIndex).Clock.Steps);
        _archivedSteps ??= await ClockMarker.ListAsync(context.Location, cancellationToken);
        foreach (var step in committed.Where(step => !_archivedSteps.Contains(step)))
        {
            await ClockMarker.WriteAsync(context.Location, step, cancellationToken);
            _archivedSteps.Add(step);
        }
    }

    /// <param name="offset">Where the new entries start in the buffer.</param>
    private async Task WriteSegmentAsync(int offset, Entry last, int format, CancellationToken cancellationToken)
    {
        var options = context.Options;
        var isSmall = _entries.Length - offset < options.SegmentBytes / SmallSegmentDivisor
            && _entries.Length < options.SegmentBytes / 2
            && _smallSegments.Count + 1 < options.MaxSmallSegments;
        var firstIndex = !isSmall && _smallSegments is [var oldest, ..] ? oldest.FirstIndex : _archivedIndex + 1;
        var bytes = _entries.GetBuffer().AsMemory((isSmall ? offset : 0)..(int)_entries.Length);
        var count = (int)(last.Index - firstIndex + 1);
        var slice = new LogSlice(firstIndex, count, UnsafeByteOperations.UnsafeWrap(bytes));
        var segment = await LogSegment.WriteAsync(context.Location, slice, last.TimeMs, format, cancellationToken);
        AdvanceTo(last.Index);
        if (isSmall)
        {
            _smallSegments.Add(segment);
        }
        else
        {
            _smallSegments.ForEach(small => MergedSegments.Enqueue(small.Name));
            ForgetSmallSegments();
        }
    }

    // Continues after the last segment or, if the log no longer reaches back to that, after the last snapshot.
    private async Task ResumeAsync(CancellationToken cancellationToken)
    {
        var expectedIndex = await context.QueryAsync(static replica => replica.Policies.Retention.ArchivedIndex);
        var endIndex = await FindEndAsync(await ListRecentSegmentsAsync(cancellationToken), cancellationToken);
        if (!await CanContinueAfterAsync(endIndex))
        {
            var history = await BackupHistory.LoadAsync(Target, context.Location.ClusterId, cancellationToken);
            endIndex ??= await FindEndAsync(history.Segments, cancellationToken);
            if (!await CanContinueAfterAsync(endIndex) && history.Snapshots is [.., var snapshot])
            {
                await ThrowIfNotInLogAsync(snapshot);
                endIndex = Math.Max(endIndex ?? 0, snapshot.Index);
            }
        }

        if ((endIndex ?? 0) < expectedIndex && !_hasLoggedShortArchive)
        {
            _hasLoggedShortArchive = true;
            context.Log.ArchiveNotShared(expectedIndex, Target.Location);
        }

        if (endIndex is { } index)
        {
            AdvanceTo(index);
        }
        else
        {
            // This is marked like a gap, because a predecessor's late uploads could seem to cover the skipped entries.
            await SkipToAsync(await GetRestartIndexAsync(), cancellationToken);
        }

        context.Log.ArchivingStarted(Target.Location, _archivedIndex + 1);
    }

    // After a failover in a busy cluster, the log cannot wait for a listing of the whole history.
    private async Task<IEnumerable<LogSegment>> ListRecentSegmentsAsync(CancellationToken cancellationToken)
    {
        var nowMs = context.NowMs;
        var objects = new List<BackupObject>();
        foreach (var timeMs in (long[])[nowMs - MsPerHour, nowMs])
        {
            var prefix = LogSegment.GetHourPrefix(context.Location.ClusterId, timeMs);
            objects.AddRange(await Target.ListAsync(prefix, cancellationToken));
        }

        return objects.Select(LogSegment.Parse).OfType<LogSegment>();
    }

    /// <summary>Returns the last index of the last intact segment; null if there is none.</summary>
    private async Task<long?> FindEndAsync(IEnumerable<LogSegment> segments, CancellationToken cancellationToken)
    {
        foreach (var segment in segments.OrderByDescending(segment => segment.LastIndex))
        {
            try
            {
                var entries = segment.Decode(await Target.ReadVerifiedAsync(segment.Name, cancellationToken));
                await ThrowIfNotInLogAsync(entries[^1]);
                return segment.LastIndex;
            }
            catch (DamagedObjectException e)
            {
                // Its writer failed before it could read it back. Its entries are archived again, or skipped.
                context.OnFailure(e);
                context.Log.BackupSegmentDamaged(segment.FirstIndex, e.Message);
                await Target.DeleteIfDamagedAsync(segment.Name, cancellationToken);
            }
            catch (DataTooOldException)
            {
                // New segments would depend on old ones, or on a snapshot, that this release cannot restore.
                throw new BackupException(
                    $"{Target.Location} ends in {segment.Name}, which was written by a build that is too old for this "
                    + "release. The cluster itself is fine: choose a new BACKUP_URL.");
            }
        }

        return null;
    }

    private async Task ThrowIfNotInLogAsync(Entry archived)
    {
        var (reader, term) = await context.QueryAsync(replica =>
            (replica.Views.OpenCommittedLog(archived.Index, archived.Index),
                replica.Raft.Terms.TermAt(archived.Index)));
        using (reader)
        {
            // Only the term is known of a compacted entry.
            var timeMs = reader is null ? archived.TimeMs : reader.CopyTo(new MemoryStream(), maxBytes: 1)?.TimeMs;
            if (term != archived.Term || timeMs != archived.TimeMs)
            {
                throw CreateOtherHistoryException($"entry {archived.Term}-{archived.Index}");
            }
        }
    }

    // A snapshot is taken after its last entry was written. Of a compacted entry, nothing is left to compare.
    private async Task ThrowIfNotInLogAsync(BackupSnapshot snapshot)
    {
        var index = snapshot.Index;
        using var reader = await context.QueryAsync(replica => replica.Views.OpenCommittedLog(index, index));
        if (reader is not null
            && !(reader.CopyTo(new MemoryStream(), maxBytes: 1)?.TimeMs <= snapshot.TimeMs + MaxClockErrorMs))
        {
            throw CreateOtherHistoryException($"a snapshot at index {index}");
        }
    }

    // If all data directories are restored from copies, the cluster keeps its ID but reuses indexes. Continuing would
    // join two histories that do not belong together.
    private BackupException CreateOtherHistoryException(string found) => new(
        $"{Target.Location} has {found} of cluster {context.Location.ClusterId}, which this leader has not committed. "
        + "If the data directories were restored from copies, choose a new BACKUP_URL.");

    private async Task<bool> CanContinueAfterAsync(long? index) =>
        index + 1 >= await context.QueryAsync(static replica => replica.Raft.FirstIndex);

    /// <summary>Returns the applied index, which is where the next snapshot will be at the earliest.</summary>
    /// <exception cref="OperationCanceledException">The term is over; the successor decides what to skip.</exception>
    private async Task<long> GetRestartIndexAsync()
    {
        var status = await context.QueryAsync(static replica => replica.Reporting.Publisher.Refresh());
        return status.IsLeader && status.Term == leaderTerm
            ? status.AppliedIndex
            : throw new OperationCanceledException();
    }

    private async Task SkipToAsync(long index, CancellationToken cancellationToken)
    {
        await GapMarker.WriteAsync(context.Location, index, cancellationToken);
        ForgetSmallSegments();
        Volatile.Write(ref _restartIndex, index);
        AdvanceTo(index);
    }

    private void AdvanceTo(long index)
    {
        Volatile.Write(ref _archivedIndex, index);
        context.ReleaseLog(index);
    }

    private void ForgetSmallSegments()
    {
        _smallSegments.Clear();
        _entries.SetLength(0);
    }
}
