using KvStore.Node.ExactlyOnce;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>Ends one client's long-running command when nobody can wait for its result. Thread-safe.</summary>
internal sealed class CommandAborts(RedisConnection connection)
{
    private const int MaxStepsWhileStopping = 1_000_000; // About a second, for which a shutdown can wait.
    private const string KilledError = "ERR The client was killed. Nothing was changed.";
    private const string StoppingError = "TRYAGAIN The node is stopping. Nothing was changed.";

    // On a busy machine the steps can take so long that the connection is closed before it has the error.
    private static readonly TimeSpan MaxShutdownDelay = TimeSpan.FromSeconds(1);

    private volatile bool _isHandingOver;
    private volatile bool _hasAbortedForKill;
    private long _shutdownTimestamp;

    /// <summary>The reply to the commands that a kill keeps from running; else null.</summary>
    public Reply? Refusal => _hasAbortedForKill ? Reply.Error(KilledError) : default(Reply?);

    /// <summary>Keeps the commands that have waited for their client from running, if it has been killed.</summary>
    public void OnWaitEnded()
    {
        if (connection.IsKilled)
        {
            _hasAbortedForKill = true;
        }
    }

    /// <inheritdoc cref="ICommandCaller.ThrowIfAborted"/>
    public void ThrowIfAborted(long steps)
    {
        if (connection.IsKilled)
        {
            _hasAbortedForKill = true;
            throw new ExecutionAbortedException(KilledError);
        }

        // Each move would otherwise leave another copy of a runaway script behind.
        if (connection is { IsReader: true, IsAbandoned: true })
        {
            throw new ExecutionAbortedException("ERR The client has left this node. Nothing was changed.");
        }

        // A proxy's client would wait for a result that this node cannot log.
        if ((connection.RequiresLeader && !connection.Server.Status.IsWritableLeader)
            || (connection.Server.IsStopping && (steps > MaxStepsWhileStopping || HasDelayedShutdown())))
        {
            _isHandingOver = connection.Relay is not null;
            throw new ExecutionAbortedException(StoppingError);
        }
    }

    /// <summary>Returns whether a reply is that of a command which was ended for the next leader to repeat.</summary>
    public bool IsHandedOver(in Reply reply) =>
        _isHandingOver && reply.Kind == ReplyKind.Error && Ascii.Equals(reply.Text.Span, StoppingError);

    /// <summary>Checks the reply to a command that has changed nothing.</summary>
    /// <exception cref="LeadershipLostException">It was ended, and the proxy repeats it on the next leader.</exception>
    public void ThrowIfHandedOver(in Reply reply)
    {
        if (IsHandedOver(reply))
        {
            throw new LeadershipLostException();
        }
    }

    // The delay counts from the first checkpoint at which one of this client's commands saw the shutdown.
    private bool HasDelayedShutdown()
    {
        var time = connection.Server.Time;
        Interlocked.CompareExchange(ref _shutdownTimestamp, time.GetTimestamp(), 0);
        return time.GetElapsedTime(Interlocked.Read(ref _shutdownTimestamp)) > MaxShutdownDelay;
    }
}
