using KvStore.Node.Execution;
using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// Limits what a bulk load adds to one iteration of the loop, so that another client's write does not wait behind all
/// that the load has queued. Used only on the loop.
/// </summary>
/// <remarks>
/// After an iteration in which bulk writes have used up their share, those that are left rest for twice as long as it
/// took. Other writes then mostly find the loop, the followers and the disks idle. The load never waits for the
/// followers, which may be far away.
/// </remarks>
/// <param name="shareBytes">
/// The size of the entries after which one connection has had its share, as have all bulk writes together.
/// </param>
internal sealed class BulkWritePacer(CommandScheduler scheduler, int shareBytes)
{
    private const int BulkWriteDivisor = 8; // A write of this fraction of the share is a bulk write.
    private const int RestFactor = 2;

    // Pacing costs the load more fsyncs, so it lasts only for this long after another client has written.
    private static readonly TimeSpan PacingTime = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan MaxRest = TimeSpan.FromMilliseconds(100); // A stall must not count three times.

    private readonly Dictionary<CommandPipeline, long> _bytesByPipeline = [];
    private long _bulkBytes;
    private bool _hasSmallWriter; // Whether a client without a pipeline has made a small write in this iteration.
    private bool _isBulkLoad;
    private bool _isPacing;
    private TimeSpan _pacesUntil;
    private TimeSpan _renewedAt;
    private TimeSpan? _restsUntil;

    /// <summary>When the held commands need an iteration, in monotonic time; null if there are none.</summary>
    public TimeSpan? NextTimer => scheduler.IsHolding(WaitReason.BulkLoad) ? _restsUntil ?? _renewedAt : null;

    private int MinBulkBytes => shareBytes / BulkWriteDivisor;

    /// <summary>Releases the held commands and renews the shares, unless the load has to rest.</summary>
    /// <param name="now">The current monotonic time.</param>
    public void BeginIteration(bool isBulkLoad, TimeSpan now)
    {
        // The load's own connections also write little at times, as at the end of a burst.
        foreach (var (pipeline, bytes) in _bytesByPipeline)
        {
            if (bytes > MinBulkBytes)
            {
                pipeline.LoadsUntil = now + PacingTime;
            }

            _hasSmallWriter |= now >= pipeline.LoadsUntil;
        }

        if (_hasSmallWriter)
        {
            _pacesUntil = now + PacingTime;
        }

        _bytesByPipeline.Clear();
        (_hasSmallWriter, _isBulkLoad, _isPacing) = (false, isBulkLoad, isBulkLoad && now < _pacesUntil);
        if (_isPacing && scheduler.IsHolding(WaitReason.BulkLoad) && _bulkBytes > shareBytes)
        {
            var rest = RestFactor * (now - _renewedAt);
            _restsUntil ??= now + (rest < MaxRest ? rest : MaxRest);
            if (now < _restsUntil)
            {
                return;
            }
        }

        (_bulkBytes, _renewedAt, _restsUntil) = (0, now, null);
        scheduler.Release(WaitReason.BulkLoad);
    }

    /// <summary>Returns whether a command has to wait, because its share is used up.</summary>
    public bool MustWait(PendingCommand command)
    {
        // Other commands can wait for a long run, and a blocked command has a claim to the value that has woken it.
        if (!_isPacing || command.Mode.IsOnDedicatedThread || command.Mode.IsPinned || command.BlockingKeys is not null)
        {
            return false;
        }

        var pipelineBytes = command.Pipeline is { } pipeline ? _bytesByPipeline.GetValueOrDefault(pipeline) : 0;
        var isBulkWrite = command.IsExecuted && command.Transaction?.Budget.WrittenBytes > MinBulkBytes;
        return Math.Max(pipelineBytes, isBulkWrite ? _bulkBytes : 0) > shareBytes;
    }

    /// <summary>Counts a command's entry toward the shares.</summary>
    public void OnAppended(PendingCommand command, int entryBytes)
    {
        if (!_isBulkLoad)
        {
            return;
        }

        _bulkBytes += entryBytes > MinBulkBytes ? entryBytes : 0;
        if (command.Pipeline is { } pipeline)
        {
            _bytesByPipeline[pipeline] = _bytesByPipeline.GetValueOrDefault(pipeline) + entryBytes;
        }
        else
        {
            _hasSmallWriter |= command.HasClient && entryBytes <= MinBulkBytes;
        }
    }
}
