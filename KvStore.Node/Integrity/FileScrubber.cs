using System.Text.Json;
using KvStore.Node.Configuration;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>
/// Verifies the checksums of this node's files in the background, at a limited rate, so that damage is found in data
/// that no client reads. It needs neither a leader nor peers. A pass that a restart interrupts continues afterwards.
/// </summary>
internal sealed partial class FileScrubber(
    NodeOptions options,
    NodeStore store,
    StateComparison comparison,
    BackgroundPacer pacer,
    StoreHealth health,
    ClusterTime clock,
    Alarms alarms,
    NodeMetrics metrics,
    TimeProvider time,
    ILogger<FileScrubber> logger) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(20);

    // Within the database's directory, so that it describes the same files wherever those are moved.
    private readonly string _progressPath = Path.Combine(options.DataDirectory, DataDirectory.DatabaseName, "scrub");
    private volatile Progress _progress = new(ScheduledAt: default);
    private volatile bool _isRequested;

    /// <summary>Whether a pass has been requested or is in progress.</summary>
    public bool IsRunning => _isRequested || _progress.StartedAt is not null;

    /// <summary>When the last complete pass started; null if there has been none.</summary>
    public DateTimeOffset? VerifiedAt => _progress.VerifiedAt;

    private TimeSpan Age => time.GetUtcNow() - (_progress.VerifiedAt ?? _progress.ScheduledAt);

    // The age is negative after the wall clock was set back.
    private bool IsDue => options.ScrubInterval > TimeSpan.Zero && Age.Duration() >= options.ScrubInterval;

    public override Task StartAsync(CancellationToken cancellationToken)
    {
        SetProgress(LoadProgress() ?? new Progress(time.GetUtcNow()));
        comparison.ScrubRequested += () => _isRequested = true;
        if (options.ScrubInterval > TimeSpan.Zero)
        {
            metrics.Meter.CreateObservableGauge(
                "kvstore.scrub.age",
                () => Age.Duration().TotalSeconds,
                "s",
                "Time since the start of the last complete verification of this node's files.");
            metrics.Meter.CreateObservableGauge(
                "kvstore.comparison.age",
                () => GetComparisonAge().TotalSeconds,
                "s",
                "Time since the start of the last complete comparison of the nodes' state hashes.");
        }

        return base.StartAsync(cancellationToken);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            var pause = PollInterval;
            try
            {
                // A pass starts by persisting the memtables, which needs a store that can be written.
                var isWritable = !alarms.IsActive(AlarmKind.DiskFull) && !alarms.IsActive(AlarmKind.Corruption);
                if (isWritable && (IsRunning || IsDue))
                {
                    await ScrubAsync(stoppingToken);
                }
            }
            catch (OperationCanceledException) when (stoppingToken.IsCancellationRequested)
            {
                return; // After a failed start, the host would log this as an error.
            }
            catch (CorruptionException e)
            {
                LogDamageFound(logger, e.Message);
                health.ReportDamage(e.Message);
                return;
            }
            catch (Exception e) when (e is StorageException or IOException or UnauthorizedAccessException)
            {
                LogInterrupted(logger, e.Message);
                pause = RetryInterval;
            }

            await Task.Delay(pause, time, stoppingToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private TimeSpan GetComparisonAge() => comparison.Progress.IntervalStartMs is > 0 and var startMs
        ? TimeSpan.FromMilliseconds(Math.Max(0, clock.NowMs - startMs))
        : TimeSpan.Zero;

    // A file that is deleted during the pass needs no check: compaction has verified what it copied from it.
    private async Task ScrubAsync(CancellationToken cancellationToken)
    {
        if (_isRequested || _progress.StartedAt is null)
        {
            SetProgress(_progress with { StartedAt = time.GetUtcNow(), VerifiedFileNumber = 0 });
            _isRequested = false;
        }

        // The write-ahead log cannot be checked while it is in use. Persisting the memtables makes it obsolete.
        var files = store.ListFiles(persistMemtables: true)
            .Where(file => file.Number > _progress.VerifiedFileNumber)
            .ToList();
        var buffer = FileVerifier.CreateBuffer();
        var bytes = 0L;
        var owedPause = TimeSpan.Zero;
        foreach (var file in files.OrderBy(file => file.Number))
        {
            var verifier = new FileVerifier(file);
            while (!verifier.IsComplete && VerifyChunk(verifier, file, buffer.Span) is > 0 and var chunkBytes)
            {
                bytes += chunkBytes;
                owedPause += TimeSpan.FromSeconds((double)chunkBytes / options.ScrubBytesPerSecond);
                if (owedPause >= MinPause)
                {
                    var rest = pacer.TakeRest(BackgroundWork.Scrub, owedPause);
                    await Task.Delay(owedPause + rest, time, cancellationToken);
                    owedPause = TimeSpan.Zero;
                }
            }

            cancellationToken.ThrowIfCancellationRequested();
            SetProgress(_progress with { VerifiedFileNumber = file.Number });
            if (_isRequested)
            {
                return;
            }
        }

        SetProgress(new Progress(_progress.ScheduledAt, VerifiedAt: _progress.StartedAt));
        LogCompleted(logger, files.Count, bytes);
    }

    /// <returns>The number of bytes verified; 0 if the database no longer uses the file.</returns>
    private int VerifyChunk(FileVerifier verifier, LiveFile file, Span<byte> buffer)
    {
        try
        {
            return verifier.VerifyChunk(buffer);
        }
        catch (CorruptionException)
        {
            if (store.ListFiles(persistMemtables: false).Any(live => live.Path == file.Path))
            {
                throw;
            }

            return 0;
        }
    }

    // The progress is only a schedule. If it is lost, the files are verified again.
    private Progress? LoadProgress()
    {
        try
        {
            return JsonSerializer.Deserialize(File.ReadAllBytes(_progressPath), ScrubJsonContext.Default.FileProgress);
        }
        catch (FileNotFoundException)
        {
            return null;
        }
        catch (Exception e) when (e is JsonException or IOException or UnauthorizedAccessException)
        {
            return new Progress(time.GetUtcNow(), StartedAt: time.GetUtcNow());
        }
    }

    private void SetProgress(Progress progress)
    {
        _progress = progress;
        try
        {
            var json = JsonSerializer.SerializeToUtf8Bytes(progress, ScrubJsonContext.Default.FileProgress);
            File.WriteAllBytes(_progressPath, json);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            LogProgressNotSaved(logger, e.Message);
        }
    }

    [LoggerMessage(4310, LogLevel.Information, "Verified the checksums of {FileCount} files with {Bytes} bytes")]
    private static partial void LogCompleted(ILogger logger, int fileCount, long bytes);

    [LoggerMessage(4311, LogLevel.Error, "The scrub found damage: {Reason}")]
    private static partial void LogDamageFound(ILogger logger, string reason);

    [LoggerMessage(4312, LogLevel.Warning, "The scrub was interrupted and will continue: {Reason}")]
    private static partial void LogInterrupted(ILogger logger, string reason);

    [LoggerMessage(4313, LogLevel.Debug, "Cannot save the scrub's progress: {Reason}")]
    private static partial void LogProgressNotSaved(ILogger logger, string reason);

    /// <summary>The schedule as it is stored, in wall clock time.</summary>
    /// <param name="ScheduledAt">When the store was first opened by a release that scrubs.</param>
    /// <param name="VerifiedAt">When the last complete pass started.</param>
    /// <param name="StartedAt">When the current pass started; null between passes.</param>
    /// <param name="VerifiedFileNumber">The file up to which the current pass has come.</param>
    internal sealed record Progress(
        DateTimeOffset ScheduledAt,
        DateTimeOffset? VerifiedAt = null,
        DateTimeOffset? StartedAt = null,
        long VerifiedFileNumber = 0);
}
