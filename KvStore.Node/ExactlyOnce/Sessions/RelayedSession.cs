using System.Collections.Frozen;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// The node's side of the <see cref="RelayProtocol"/>, for a connection that comes from a proxy. It keeps the proxy
/// informed of everything needed to continue the session on another node. Only the owning connection may use it.
/// </summary>
/// <remarks>
/// The position of the current request decides in which of three phases the session is:
/// <list type="number">
/// <item>Up to the handshake's answered position, it <see cref="IsRestoring"/>. The requests rebuild the state of the
/// connection, and their replies are dropped.</item>
/// <item>From there up to <see cref="RecoveredPosition"/>, it <see cref="IsRecovering"/>. An earlier attempt has
/// executed the requests, and they are answered from its receipts.</item>
/// <item>After that, requests are executed as usual, and their replies are kept for this attempt's receipts.</item>
/// </list>
/// </remarks>
/// <param name="isInMulti">Returns whether the client has sent <c>MULTI</c> and not yet ended it.</param>
internal sealed class RelayedSession(
    RelayFrameWriter output,
    RelayHandshake handshake,
    AdmissionTicket ticket,
    CommandTable commands,
    Func<bool> isInMulti)
{
    private const int MaxUnreportedSettingsBytes = 64 << 10;

    // The commands besides SELECT that run again while the session IsRecovering, because they change the connection.
    private static readonly FrozenSet<string> SessionCommands = FrozenSet.Create(
        "auth", "client", "discard", "hello", "monitor", "multi", "replconf", "reset", "traceparent", "unwatch",
        "watch", "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe");

    // A request executes before the replies to earlier ones are written, so its effects on the session wait here.
    private readonly Queue<ExecutedRequest> _unanswered = new();
    private long _position = handshake.StartPosition;
    private long _requestEnd = handshake.StartPosition; // Beyond the position only while a request executes.
    private long _replayPosition = handshake.StartPosition;
    private Arguments _request; // Valid only while it executes.
    private ExecutedRequest _answered;
    private long _unreportedSettingsBytes;
    private long? _blockedIndex; // What the proxy has last been told for the current request.
    private (long Position, ReadOnlyMemory<byte>[] Ids)? _restoredStreamIds;
    private bool _isUnrepeatable;

    /// <summary>Frames what is written for the client.</summary>
    public RelayFrameWriter Output => output;

    /// <inheritdoc cref="RelayHandshake.Zone"/>
    public string? ProxyZone => handshake.Zone;

    /// <inheritdoc cref="RelayHandshake.Reader"/>
    public RelayReader? Reader { get; } = handshake.Reader;

    /// <summary>The term of the leader that serves the session; null for a reader.</summary>
    public long? LeaderTerm => Reader is null ? handshake.Attempt.Term : null;

    /// <summary>Whether a reader's tracking was restored with the target that its next request asks for.</summary>
    public bool HasReplacedRedirect { get; set; }

    /// <summary>Collects the replies for the log.</summary>
    public required ReceiptWriter Receipts { get; init; }

    /// <summary>Follows the replies on their way to the proxy.</summary>
    public required ReplyDelivery Delivery { get; init; }

    /// <summary>Tells whether the proxy has made a later attempt on this node.</summary>
    public required AttemptFences Fences { private get; init; }

    /// <summary>The positions of the request that is executing.</summary>
    public (long Start, long End) CurrentRequest => (_position, _requestEnd);

    /// <summary>The requests up to this position restore the session, or have been executed before.</summary>
    public long RecoveredPosition { get; set; } = handshake.AnsweredPosition;

    /// <summary>Whether the next request has been executed before, and its client still lacks the reply.</summary>
    public bool IsRecovering => !IsRestoring && _position < RecoveredPosition;

    /// <summary>The final frame of a session whose recovery has failed, or null.</summary>
    public RelayFrame? RecoveryFailure { get; set; }

    /// <summary>Whether the reply to the current request must stay out of the log.</summary>
    /// <seealso cref="ReceiptSecrets"/>
    public bool IsReplySecret { get; set; }

    /// <summary>The position of the latest request that has completed with a log entry of this attempt.</summary>
    public long LoggedPosition { get; set; }

    /// <summary>Whether the requests are still those that restore the session, which get no replies.</summary>
    public bool IsRestoring { get; private set; } = true;

    /// <summary>Whether the pending replies and a checkpoint must be written before the next request.</summary>
    /// <remarks>A short request can change one setting, and so make the session hold a copy of all.</remarks>
    public bool IsFull => _unreportedSettingsBytes > MaxUnreportedSettingsBytes;

    /// <summary>Whether a command that restores the session has failed.</summary>
    public bool HasRestoreFailed { get; private set; }

    /// <summary>Whether the log has a write of a command whose reply has not been written.</summary>
    public bool HasUnansweredWrite { get; set; }

    /// <summary>Whether the session will execute and publish nothing more here. Any thread may read it.</summary>
    public bool HasFinishedCommands
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Returns whether a recovering session runs a command again, instead of using a logged reply.</summary>
    public static bool IsSessionCommand(Command? command) => command is not null
        && (command.Has(CommandFlags.SelectsDatabase) || SessionCommands.Contains(command.Name));

    /// <summary>Returns whether the messages of a completed request can be delivered once and in order.</summary>
    /// <remarks>
    /// An earlier leader may have delivered them, unless they are those of a write that is logged only now. And a later
    /// attempt, whose proxy has given this one up, may have delivered later ones.
    /// </remarks>
    public bool CanPublish(long position) =>
        (position > handshake.PublishedPosition || position == LoggedPosition)
        && !Fences.IsSuperseded(handshake.Attempt);

    /// <summary>Notes that a request is about to execute. <see cref="OnRequest"/> must follow.</summary>
    /// <param name="bytes">The input that was consumed since the previous request.</param>
    public void BeginRequest(Arguments request, long bytes)
    {
        _request = request;
        _requestEnd = _position + bytes;
    }

    /// <summary>Keeps the reply to the current request for the next receipt, if a recovery needs it.</summary>
    /// <param name="command">The request's command; null if it was rejected.</param>
    /// <exception cref="LeadershipLostException">A command that a recovery has executed again has failed.</exception>
    public void Record(in Reply reply, Command? command, bool isResp3)
    {
        // No receipt needs a reply between two requests or a push. Inside MULTI, a recovery queues the commands again.
        if (Reader is not null || _requestEnd == _position || reply.Kind == ReplyKind.Push || isInMulti())
        {
            return;
        }

        // Only session commands run again, and only if no receipt has their reply. An error would normally
        // have been logged, so the first execution probably succeeded. The client must not be told otherwise.
        var isError = reply.Kind == ReplyKind.Error;
        if (isError)
        {
            FailIfRecovering();
        }

        // A blocking command that was served has its reply in its own receipt.
        var isLogged = _requestEnd == LoggedPosition
            && command?.Has(CommandFlags.Blocking) == true
            && reply.Kind is not (ReplyKind.Error or ReplyKind.Null or ReplyKind.NullArray);
        // A recovering session runs a successful session command again, so it needs no reply from the log.
        var isRepeatable = !isError && !_isUnrepeatable && IsSessionCommand(command);
        if (_requestEnd <= RecoveredPosition || isLogged || (isRepeatable && !IsReplySecret))
        {
            return;
        }

        var loggable = IsReplySecret ? default(Reply?)
            : isError ? ReceiptSecrets.GetLoggableError(reply, commands.Find(_request[0].Span), _request)
            : reply;
        if (loggable is { } logged)
        {
            Receipts.Add(_requestEnd, logged, isResp3);
        }
        else
        {
            Receipts.Omit(_requestEnd);
        }
    }

    /// <summary>Ends the session if its client would get a wrong reply to a request that has been executed.</summary>
    /// <exception cref="LeadershipLostException">The session is over.</exception>
    public void FailIfRecovering()
    {
        if (IsRecovering)
        {
            RecoveryFailure = RelayFrame.ReplyNotLogged;
            throw new LeadershipLostException();
        }
    }

    /// <summary>Notes that a command is about to act beyond its connection, so that its reply is logged.</summary>
    /// <exception cref="LeadershipLostException">It has been executed before, and its reply is lost.</exception>
    public void BeginUnrepeatable()
    {
        FailIfRecovering();
        _isUnrepeatable = true;
    }

    /// <summary>Handles <see cref="RelayProtocol.StreamIds"/>.</summary>
    public void OnStreamIds(Arguments request) =>
        _restoredStreamIds = (request.GetInteger(2), [.. request.Copy().Rest.Skip(2)]);

    /// <summary>Replaces the stream IDs of the current request, if an earlier attempt has resolved them.</summary>
    public void RestoreStreamIds(ReadOnlyMemory<byte>[] ids)
    {
        if (_restoredStreamIds is var (position, restored) && position == _requestEnd && restored.Length == ids.Length)
        {
            restored.CopyTo(ids, 0);
        }
    }

    /// <summary>Tells the proxy the resolved stream IDs of the current request. No reply may be pending.</summary>
    /// <param name="dequeuedTotal">The number of queued replies that have been written.</param>
    public void ReportStreamIds(ReadOnlyMemory<byte>[] ids, long dequeuedTotal)
    {
        WriteCheckpoint(dequeuedTotal); // This makes it the first unanswered request.
        var command = new ArrayBufferWriter<byte>();
        command.WriteCommand(
            [RelayProtocol.Name, RelayProtocol.StreamIds, $"{_requestEnd}", .. ids.Select(id => (Reply)id)]);
        output.WriteFrame(RelayFrame.StreamIds, command.WrittenSpan);
    }

    /// <summary>Tells the proxy that the first unanswered request is blocked. Call only between two replies.</summary>
    /// <param name="commitIndex">An index that was committed while it was blocked.</param>
    public void OnBlocked(long commitIndex)
    {
        if (commitIndex != _blockedIndex)
        {
            _blockedIndex = commitIndex;
            Span<byte> payload = stackalloc byte[sizeof(long)];
            BinaryPrimitives.WriteInt64LittleEndian(payload, commitIndex);
            output.WriteFrame(RelayFrame.Blocked, payload);
        }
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
        HasRestoreFailed |= IsRestoring && reply.Kind == ReplyKind.Error && !isInMulti();
        return !IsRestoring;
    }

    /// <summary>Notes that a request has been executed or submitted.</summary>
    /// <param name="bytes">The input that was consumed since the previous call.</param>
    /// <param name="queuedTotal">The number of replies that the client's reply queue has ever queued.</param>
    /// <param name="needsReplay">
    /// Whether the session has state that applies only to the next requests, such as an open <c>MULTI</c>. The proxy
    /// restores it by replaying the requests that created it.
    /// </param>
    /// <param name="newSettings">The commands that restore the session's settings, if those have changed.</param>
    public void OnRequest(long bytes, long queuedTotal, bool needsReplay, byte[]? newSettings)
    {
        _position += bytes;
        _requestEnd = _position;
        _request = default;
        _blockedIndex = null;
        IsReplySecret = false;
        _isUnrepeatable = false;
        if (!needsReplay)
        {
            _replayPosition = _position;
        }

        if (IsRestoring && (HasRestoreFailed || _position < handshake.AnsweredPosition))
        {
            return;
        }

        if (IsRestoring)
        {
            IsRestoring = false;
            output.WriteFrame(ticket.IsAdmitted ? RelayFrame.Attached : RelayFrame.AttachedUnauthenticated);
        }

        _unanswered.Enqueue(new(queuedTotal, _position, _replayPosition, newSettings));
        _unreportedSettingsBytes += newSettings?.Length ?? 0;
    }

    /// <summary>Tells the proxy that the client has authenticated. Call only between two replies.</summary>
    public void OnAuthenticated(bool isOperator)
    {
        if (!IsRestoring)
        {
            output.WriteFrame(isOperator ? RelayFrame.AuthenticatedOperator : RelayFrame.Authenticated);
        }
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
    /// <param name="dequeuedTotal">The number of queued replies that have been written.</param>
    /// <param name="isKeepAlive">Whether to write the checkpoint even if it says nothing new.</param>
    public void WriteCheckpoint(long dequeuedTotal, bool isKeepAlive = false)
    {
        var hasAdvanced = false;
        while (_unanswered.TryPeek(out var request) && request.QueuedTotal <= dequeuedTotal)
        {
            _answered = _unanswered.Dequeue();
            hasAdvanced = true;
            if (request.NewSettings is { } settings)
            {
                output.WriteFrame(RelayFrame.Settings, settings);
                _unreportedSettingsBytes -= settings.Length;
            }
        }

        if (hasAdvanced || isKeepAlive || output.NeedsCheckpoint)
        {
            Span<byte> payload = stackalloc byte[RelayProtocol.CheckpointBytes];
            BinaryPrimitives.WriteInt64LittleEndian(payload, _answered.Position);
            BinaryPrimitives.WriteInt64LittleEndian(payload[sizeof(long)..], _answered.ReplayPosition);
            output.WriteFrame(RelayFrame.Checkpoint, payload);
            Delivery.OnWritten(_answered.Position);
        }
    }

    /// <summary>Writes the final frame. Call right after <see cref="WriteCheckpoint"/>.</summary>
    /// <param name="disconnectsClient">Whether the session is over, rather than moving to another node.</param>
    public void End(bool disconnectsClient)
    {
        var handover = HasUnansweredWrite ? RelayFrame.InDoubt : RelayFrame.Detached;
        var frame = RecoveryFailure ?? (disconnectsClient ? RelayFrame.Closed : handover);
        output.WriteFrame(HasRestoreFailed ? RelayFrame.NotRestored : frame);
    }

    /// <param name="QueuedTotal">The request is answered once the reply queue has dequeued this many replies.</param>
    private readonly record struct ExecutedRequest(
        long QueuedTotal, long Position, long ReplayPosition, byte[]? NewSettings);
}
