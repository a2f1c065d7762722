using KvStore.Node.Redis.PubSub;
using KvStore.Node.Redis.Relay;
using KvStore.Resp;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// The node's side of the <see cref="RelayProtocol"/>, for a connection that comes from a proxy. It keeps the proxy
/// informed of everything needed to continue the session on another node. Only the owning connection may use it.
/// </summary>
internal sealed class RelayedSession(RedisConnection connection, RelayFrameWriter output, RelayHandshake handshake)
{
    private static readonly ByteString InvalidationChannel = ByteString.CopyFromUtf8("__redis__:invalidate");

    // A request executes before the replies to earlier ones are written, so its effects on the session wait here.
    private readonly Queue<ExecutedRequest> _unanswered = new();
    private SessionSettings _settings = SessionSettings.Capture(connection);
    private long _position = handshake.StartPosition;
    private long _replayPosition = handshake.StartPosition;
    private ExecutedRequest _answered;

    /// <summary>Whether the requests are still those that restore the session, which get no replies.</summary>
    public bool IsRestoring { get; private set; } = true;

    /// <summary>Whether a command that restores the session has failed.</summary>
    public bool HasRestoreFailed { get; private set; }

    /// <summary>Whether the log has a write of the command whose reply is next. It must never be repeated.</summary>
    public bool HasUnansweredWrite { get; set; }

    /// <summary>
    /// Handles the internal command that restores a <c>WATCH</c>. The keys may have changed during the failover, so the
    /// client's next <c>EXEC</c> aborts.
    /// </summary>
    /// <returns>False if the request is another command.</returns>
    public bool TryRestoreWatch(Arguments request)
    {
        if (!IsRestoring || !RelayHandshake.IsHandshake(request))
        {
            return false;
        }

        connection.WatchedKeys = [WatchedKey.Lost];
        return true;
    }

    /// <summary>Notes that a reply is about to be written.</summary>
    /// <returns>False if the reply must be dropped, because the client has already received it.</returns>
    public bool OnReply(in Reply reply)
    {
        // A push answers nothing, and can be written while a blocked command completes on another thread.
        if (reply.Kind != ReplyKind.Push)
        {
            HasUnansweredWrite = false;
        }

        // An error within a replayed MULTI only makes its EXEC abort.
        HasRestoreFailed |= IsRestoring && reply.Kind == ReplyKind.Error && connection.Multi is null;
        return !IsRestoring;
    }

    /// <summary>Notes that a request has been executed or submitted.</summary>
    /// <param name="bytes">The input that was consumed since the previous call.</param>
    public void OnRequest(long bytes)
    {
        _position += bytes;

        // State that applies only to the next requests is restored by replaying the requests that created it.
        byte[]? newSettings = null;
        if (connection is { Multi: null, Replies.IsSkippingNext: false, Tracking: null or { CachesNextCommand: null } })
        {
            _replayPosition = _position;
            newSettings = CaptureChangedSettings();
        }

        if (IsRestoring && (HasRestoreFailed || _position < handshake.AnsweredPosition))
        {
            return;
        }

        if (IsRestoring)
        {
            FinishRestoring();
        }

        _unanswered.Enqueue(new(connection.Replies.QueuedTotal, _position, _replayPosition, newSettings));
    }

    /// <summary>Tells the proxy about a subscription. No reply is pending when subscriptions change.</summary>
    public void OnSubscriptionChanged(ChannelKind kind, ByteString name, bool isSubscribed)
    {
        if (IsRestoring)
        {
            return;
        }

        var command = new ArrayBufferWriter<byte>();
        command.WriteCommand(kind switch
        {
            ChannelKind.Plain => ["SUBSCRIBE", name.Memory],
            ChannelKind.Pattern => ["PSUBSCRIBE", name.Memory],
            ChannelKind.Sharded => ["SSUBSCRIBE", name.Memory],
            _ => ["MONITOR"],
        });
        output.WriteFrame(isSubscribed ? RelayFrame.Subscribed : RelayFrame.Unsubscribed, command.WrittenSpan);
    }

    /// <summary>Tells the proxy which requests the output so far answers. Call only between two replies.</summary>
    public void WriteCheckpoint()
    {
        var hasAdvanced = false;
        while (_unanswered.TryPeek(out var request) && request.QueuedTotal <= connection.Replies.DequeuedTotal)
        {
            _answered = _unanswered.Dequeue();
            hasAdvanced = true;
            if (request.NewSettings is { } settings)
            {
                output.WriteFrame(RelayFrame.Settings, settings);
            }
        }

        if (hasAdvanced || output.NeedsCheckpoint)
        {
            Span<byte> payload = stackalloc byte[RelayProtocol.CheckpointBytes];
            BinaryPrimitives.WriteInt64LittleEndian(payload, _answered.Position);
            BinaryPrimitives.WriteInt64LittleEndian(payload[sizeof(long)..], _answered.ReplayPosition);
            output.WriteFrame(RelayFrame.Checkpoint, payload);
        }
    }

    /// <summary>Writes the final frame.</summary>
    /// <param name="disconnectsClient">Whether the session is over, rather than moving to another node.</param>
    public void End(bool disconnectsClient)
    {
        WriteCheckpoint();
        var handover = HasUnansweredWrite ? RelayFrame.InDoubt : RelayFrame.Detached;
        var frame = disconnectsClient ? RelayFrame.Closed : handover;
        output.WriteFrame(HasRestoreFailed ? RelayFrame.NotRestored : frame);
    }

    private byte[]? CaptureChangedSettings()
    {
        if (connection.Calls.Current is DataCommand && connection.Database == _settings.Database)
        {
            return null;
        }

        var settings = SessionSettings.Capture(connection);
        if (settings == _settings)
        {
            return null;
        }

        _settings = settings;
        return settings.ToCommands();
    }

    // The previous leader knew which keys the client has cached, and this node does not.
    private void FinishRestoring()
    {
        IsRestoring = false;
        output.WriteFrame(RelayFrame.Attached);
        connection.Tracking?.Invalidate(null);
        if (connection.Subscriber?.GetNames(ChannelKind.Plain).Contains(InvalidationChannel) == true)
        {
            connection.Invalidations.Add(null);
        }
    }

    /// <param name="QueuedTotal">The request is answered once the reply queue has dequeued this many replies.</param>
    private readonly record struct ExecutedRequest(
        long QueuedTotal, long Position, long ReplayPosition, byte[]? NewSettings);
}
