using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// The commands that a client calls, as <see cref="ServerStatistics"/> count them and others are shown them.
/// </summary>
internal sealed class CallRecorder(RedisConnection connection)
{
    private readonly RedisListener _listener = connection.Listener;

    // The last ones, which were the same command, and what they have found: all are counted together.
    private Command? _counted;
    private (long Calls, long Ticks) _uncounted;
    private (int Hits, int Misses) _lookups;

    /// <summary>The newest one; null when there is no such command.</summary>
    public Command? Newest { get; set; }

    /// <summary>When it began; a timestamp.</summary>
    public long BeganAt { get; private set; } = connection.Since;

    /// <summary>Whether they are all commands that Redis Sentinel has too. Null when that is not known yet.</summary>
    public bool? AreForSentinel { get; set; }

    /// <summary>Whether the last <c>INFO</c> or <c>ROLE</c> among them has said that this node leads.</summary>
    public bool HaveFoundLeader { get; set; }

    /// <summary>The next one begins only now.</summary>
    public void Begin()
    {
        Count();
        BeganAt = _listener.Loop.Timestamp;
    }

    /// <summary>A command has looked for keys.</summary>
    public void Looked((int Hits, int Misses) lookups) =>
        _lookups = (_lookups.Hits + lookups.Hits, _lookups.Misses + lookups.Misses);

    /// <summary>Has <see cref="ServerStatistics"/> know all that were called.</summary>
    public void Count()
    {
        if (_counted is not null)
        {
            _listener.Statistics.Called(_counted, _uncounted.Calls, _uncounted.Ticks);
            _listener.Statistics.Looked(_lookups);
            _counted = null;
            _uncounted = default;
            _lookups = default;
        }
    }

    /// <summary>The newest one is done, and the next begins. What it has waited for does not count.</summary>
    public void End(Arguments request)
    {
        if (Newest is not { } command)
        {
            return;
        }

        var now = _listener.Loop.Timestamp;
        var ticks = command.IsBlocking ? 0 : now - BeganAt;
        BeganAt = now;
        if (_counted != command)
        {
            Count();
            _counted = command;
        }

        _uncounted = (_uncounted.Calls + 1, _uncounted.Ticks + ticks);
        if (AreForSentinel != false && !command.IsOfSentinel)
        {
            AreForSentinel = false;
        }

        if (command.IsPrivate)
        {
            return;
        }

        if (ticks > _listener.SlowLog.TicksMax)
        {
            _listener.SlowLog.Add(connection, request, ticks);
        }

        if (_listener.Channels.HaveMonitors)
        {
            _listener.Channels.Show(MonitorCommands.Describe(connection, request));
        }
    }
}
