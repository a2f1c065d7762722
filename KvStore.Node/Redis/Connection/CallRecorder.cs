using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// Times the commands of one connection, and reports them to the statistics, the slow log and <c>MONITOR</c>.
/// Consecutive calls of one command that take equally long are batched, so a pipeline rarely updates shared counters.
/// </summary>
internal sealed class CallRecorder(RedisConnection connection)
{
    private readonly RedisServer _server = connection.Server;
    private readonly double _microsecondsPerTick = 1e6 / connection.Server.Time.TimestampFrequency;

    private Command? _batchCommand;
    private int? _batchBucket;
    private long _batchCalls;
    private long _batchTicks;
    private (int Hits, int Misses) _batchLookups;
    private bool _isCurrentRecorded;
    private bool _isCurrentMonitored;
    private bool _isCurrentUntimed;

    /// <summary>The current or most recent command; null if that request was rejected before it could start.</summary>
    public Command? Current
    {
        get;
        set
        {
            field = value;
            _isCurrentRecorded = false;
            _isCurrentMonitored = false;
            _isCurrentUntimed = false;
        }
    }

    /// <summary>The timestamp from which the current command is timed.</summary>
    public long StartedAt { get; private set; } = connection.ConnectedAt;

    /// <summary>
    /// Whether the client treats this node as a Redis Sentinel: true once it sends <c>SENTINEL</c>, permanently false
    /// once it sends a command that Sentinel lacks, and null until either happens.
    /// </summary>
    public bool? IsSentinelClient { get; set; }

    /// <summary>
    /// Restarts the timer after the connection has waited, so that the wait is not charged to a command.
    /// </summary>
    public void RestartTimer()
    {
        ReportBatch();
        StartedAt = _server.Time.GetTimestamp();
    }

    /// <summary>Leaves the current command untimed, because it waits for other nodes.</summary>
    public void SkipTiming() => _isCurrentUntimed = true;

    /// <summary>Adds the key lookups of the current command to the batch.</summary>
    public void RecordLookups((int Hits, int Misses) lookups)
    {
        _batchLookups.Hits += lookups.Hits;
        _batchLookups.Misses += lookups.Misses;
    }

    /// <summary>Adds the batch to the node's statistics.</summary>
    public void ReportBatch()
    {
        if (_batchCommand is null)
        {
            return;
        }

        _server.Statistics.RecordCalls(_batchCommand, _batchCalls, _batchTicks, _batchBucket);
        _server.Statistics.RecordLookups(_batchLookups);
        _batchCommand = null;
        _batchCalls = 0;
        _batchTicks = 0;
        _batchLookups = default;
    }

    /// <summary>Records a request that has failed as rejected, if its command exists and had not started.</summary>
    public void RecordIfRejected(Arguments request)
    {
        if (Current is null && _server.Commands.Find(request[0].Span) is { } command)
        {
            _server.Statistics.RecordRejection(command);
        }
    }

    /// <summary>Records the current command before it waits, because it may never finish.</summary>
    public void RecordBlockingCall(Arguments request)
    {
        RecordCall(request);
        ReportBatch();
        _isCurrentRecorded = true;
    }

    /// <summary>Records the current command unless that is done, and starts timing the next one.</summary>
    public void RecordCall(Arguments request)
    {
        if (Current is not { } command)
        {
            return;
        }

        var now = _server.Time.GetTimestamp();
        var isTimed = !command.Has(CommandFlags.Blocking) && !_isCurrentUntimed;
        var ticks = isTimed ? now - StartedAt : 0;
        int? bucket = isTimed ? LatencyHistogram.GetBucket((long)(ticks * _microsecondsPerTick)) : null;
        StartedAt = now;
        if (_isCurrentRecorded)
        {
            return;
        }

        if (!ReferenceEquals(_batchCommand, command) || bucket != _batchBucket)
        {
            ReportBatch();
            _batchCommand = command;
            _batchBucket = bucket;
        }

        _batchCalls++;
        _batchTicks += ticks;
        if (!command.Has(CommandFlags.Sentinel))
        {
            IsSentinelClient = false;
        }

        if (command.Has(CommandFlags.SkipMonitor))
        {
            return;
        }

        if (ticks > _server.SlowLog.ThresholdTicks)
        {
            AddToSlowLog(request, ticks);
        }

        FeedMonitors(request);
    }

    /// <summary>
    /// Reports the current command to <c>MONITOR</c>, unless that is done. A command that can run a script calls this
    /// first, so that it precedes the script's commands.
    /// </summary>
    public void FeedMonitors(Arguments request)
    {
        if (_server.Monitors.IsWatched(connection.IsReader) && !_isCurrentMonitored)
        {
            _isCurrentMonitored = true;
            var nowMs = _server.Clock.UnixNowMs;
            var line = MonitorLine.Create(request, nowMs, connection.Database, connection.RemoteAddress);
            _server.Monitors.Feed(line, connection.IsReader);
        }
    }

    // The primary endpoint stands for the leader, so it also shows the commands of the leader's own clients.
    private void AddToSlowLog(Arguments request, long ticks)
    {
        var endpoint = connection.Endpoint ?? (_server.Status.IsLeader ? ProxyEndpoint.Primary : null);
        var entry = _server.SlowLog.Add(request, ticks, connection.RemoteAddress, connection.Name, endpoint);
        if (endpoint is not null)
        {
            _server.Queries.Tell(SlowLog.CopyNotice, entry);
        }
    }
}
