using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// Times the commands of one connection, and reports them to the statistics, the command logs and <c>MONITOR</c>.
/// Consecutive calls of one command that take equally long are batched, so a pipeline rarely updates shared counters.
/// </summary>
internal sealed class CallRecorder(RedisConnection connection)
{
    private readonly RedisServer _server = connection.Server;
    private readonly double _microsecondsPerTick = 1e6 / connection.Server.Time.TimestampFrequency;

    private Command? _batchCommand;
    private int? _batchBucket;
    private long _batchCalls;
    private long _batchTimedCalls; // A submitted command is counted at once, and timed with its reply.
    private long _batchTicks;
    private (int Hits, int Misses) _batchLookups;
    private long _replyBytes;
    private CommandTimes _awaited;
    private bool _isCurrentRecorded;
    private bool _isCurrentMonitored;
    private bool _isCurrentUntimed;
    private bool _isCurrentSubmitted;

    /// <summary>The current or most recent command; null if that request was rejected before it could start.</summary>
    public Command? Current
    {
        get;
        set
        {
            field = value;
            Subcommand = null;
            _replyBytes = -1;
            _awaited = default;
            _isCurrentRecorded = false;
            _isCurrentMonitored = false;
            _isCurrentUntimed = false;
            _isCurrentSubmitted = false;
        }
    }

    /// <summary>The subcommand of <see cref="Current"/>; null if it has none, or was queued.</summary>
    public Subcommand? Subcommand { get; set; }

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

    /// <summary>Leaves the timing to <see cref="RecordLateReply"/>, because the command has yet to run.</summary>
    public void OnSubmitted() => _isCurrentSubmitted = true;

    /// <summary>Notes the times of a write for which the current command has waited.</summary>
    public void OnAwaited(in CommandTimes times) => _awaited = times;

    /// <summary>Adds the key lookups of the current command to the batch.</summary>
    public void RecordLookups((int Hits, int Misses) lookups)
    {
        _batchLookups.Hits += lookups.Hits;
        _batchLookups.Misses += lookups.Misses;
    }

    /// <summary>Notes the reply to the current command, if it is known before the command is recorded.</summary>
    public void OnReply(in Reply reply) => _replyBytes = reply.CountEncodedBytes();

    /// <summary>Times and logs an earlier command, which has been in flight.</summary>
    public void RecordLateReply(Command? command, SubmittedCommand submitted, in Reply reply)
    {
        if (command is null)
        {
            return;
        }

        var times = submitted.Times;
        AddToBatch(command, times.Running.TotalMicroseconds);
        if (command.Has(CommandFlags.SkipMonitor))
        {
            return;
        }

        if (_server.SlowLog.Admits(times))
        {
            LogSlow(GetRequest(), times);
        }

        var bytes = reply.CountEncodedBytes();
        if (bytes >= _server.LargeReplyLog.Threshold)
        {
            Log(_server.LargeReplyLog, GetRequest(), bytes);
        }

        Arguments GetRequest() =>
            submitted.Request.Count > 0 ? submitted.Request : Arguments.Create([Encoding.UTF8.GetBytes(command.Name)]);
    }

    /// <summary>Adds the batch to the node's statistics.</summary>
    public void ReportBatch()
    {
        if (_batchCommand is null)
        {
            return;
        }

        _server.Statistics.RecordCalls(_batchCommand, _batchCalls, _batchTicks, _batchBucket, _batchTimedCalls);
        _server.Statistics.RecordLookups(_batchLookups);
        _batchCommand = null;
        _batchCalls = 0;
        _batchTimedCalls = 0;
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
        var delay = _awaited.Waiting + _awaited.Replicating;
        var microseconds = Math.Max(((now - StartedAt) * _microsecondsPerTick) - delay.TotalMicroseconds, 0);
        StartedAt = now;
        if (_replyBytes >= _server.LargeReplyLog.Threshold && !command.Has(CommandFlags.SkipMonitor))
        {
            Log(_server.LargeReplyLog, request, _replyBytes);
        }

        if (_isCurrentRecorded)
        {
            return;
        }

        AddToBatch(command, isTimed && !_isCurrentSubmitted ? microseconds : null);
        _batchCalls++;
        if (!command.Has(CommandFlags.Sentinel))
        {
            IsSentinelClient = false;
        }

        if (command.Has(CommandFlags.SkipMonitor))
        {
            return;
        }

        var times = _awaited with { Running = new TimeSpan((long)(microseconds * TimeSpan.TicksPerMicrosecond)) };
        if (isTimed && !_isCurrentSubmitted && _server.SlowLog.Admits(times))
        {
            LogSlow(request, times);
        }

        if (request.ByteCount >= _server.LargeRequestLog.Threshold)
        {
            Log(_server.LargeRequestLog, request, request.ByteCount);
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

    private void AddToBatch(Command command, double? microseconds)
    {
        int? bucket = microseconds is null ? null : LatencyHistogram.GetBucket((long)microseconds);
        if (!ReferenceEquals(_batchCommand, command) || bucket != _batchBucket)
        {
            ReportBatch();
            _batchCommand = command;
            _batchBucket = bucket;
        }

        _batchTimedCalls += microseconds is null ? 0 : 1;
        _batchTicks += (long)((microseconds ?? 0) / _microsecondsPerTick);
    }

    private void LogSlow(Arguments request, CommandTimes times) =>
        Log(_server.SlowLog, request, (long)times.Total.TotalMicroseconds, times);

    // The primary endpoint stands for the leader, so it also shows the commands of the leader's own clients.
    private void Log(CommandLog log, Arguments request, long value, CommandTimes times = default)
    {
        var endpoint = connection.Endpoint ?? (_server.Status.IsLeader ? ProxyEndpoint.Primary : null);
        var entry = log.Add(request, value, connection.RemoteAddress, connection.Name, endpoint, times);
        if (endpoint is not null)
        {
            _server.Queries.Tell(CommandLog.CopyNotice, entry);
        }
    }
}
