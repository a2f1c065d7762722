using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Attaches a proxy's client to this node: accepts the handshake, restores the client's state, answers the requests
/// that an earlier attempt has executed, reports the state to the <see cref="RelayedSession"/> after each request, and
/// hands the client back.
/// </summary>
internal sealed class RelayAttachment(
    RedisConnection connection, RelayHandshake handshake, RelayedSession session, RelayHandover handover)
{
    private const int RecoveredReplyOverheadBytes = 64; // An array's header, and its slot in the dictionary.

    private static readonly ByteString InvalidationChannel = ByteString.CopyFromUtf8("__redis__:invalidate");
    private static readonly TimeSpan LingerTimeout = TimeSpan.FromSeconds(2);

    // A proxy abandons a session on a previous leader after 1 s of silence.
    private static readonly TimeSpan KeepAliveInterval = TimeSpan.FromMilliseconds(100);

    private SessionSettings _settings = CaptureSettings(connection);
    private bool _mayHaveNewSettings;
    private Dictionary<long, byte[]> _recoveredReplies = [];
    private MemoryCharge _recoveredCharge = new(connection.Account, MemoryUse.Commands);

    /// <summary>Whether this node cannot serve the client's next request.</summary>
    public bool MustDetach => session.HasRestoreFailed
        || connection.IsCloseRequested
        || (session.Reader is null ? !IsLeaderOfAttempt : connection.Server.Node.Unavailability is not null);

    /// <summary>
    /// Whether the current request only rebuilds the session, and must not be redirected although its slot may have
    /// moved since. A client would otherwise send a transaction to the new owner that has taken effect here.
    /// </summary>
    public bool RepeatsAcceptedRequest => session.IsRestoring || (session.IsRecovering && !IsInAbortedTransaction);

    private bool IsLeaderOfAttempt => connection.Server.Status is { IsWritableLeader: true, Term: var term }
        && term == handshake.Attempt.Term
        && !connection.Server.Node.CatchUp.IsCatchingUp;

    // The commands inside MULTI have no receipts, so the next one is that of their EXEC.
    private bool IsInAbortedTransaction => connection.Multi is not null
        && _recoveredReplies.Where(reply => reply.Key > session.CurrentRequest.End).DefaultIfEmpty()
            .MinBy(reply => reply.Key).Value.AsSpan().StartsWith("-EXECABORT"u8);

    /// <summary>Handles a <see cref="RelayHandshake"/> on a stream of a tunnel.</summary>
    /// <returns>Null if the handshake is refused, in which case the connection closes after an error reply.</returns>
    public static RelayAttachment? TryAccept(
        RedisConnection connection, TunnelStream stream, Arguments request, RelayHandover handover)
    {
        RelayHandshake handshake;
        try
        {
            handshake = RelayHandshake.Parse(request);
        }
        catch (CommandException e)
        {
            connection.Replies.Add(connection.CloseAfter(e.Reply));
            return null;
        }

        var server = connection.Server;
        var output = new RelayFrameWriter(connection.Replies.Output);
        var session = new RelayedSession(
            output, handshake, connection.Ticket, server.Commands, () => connection.Multi is not null)
        {
            Receipts = new ReceiptWriter(handshake.Attempt, connection.Account),
            Delivery = new(stream, handshake.AnsweredPosition, () => server.Status.IsWritableLeader, server.Time),
            Fences = server.Fences,
        };
        var isTrusted = server.Options.PeerToken is not null; // Then the tunnel has presented it.
        connection.RelayThrough(session, handshake.ClientId, handshake.ClientAddress, isTrusted);
        if (handshake.AnsweredPosition > 0)
        {
            // WAIT needs the index of the client's last write, which is unknown here, but no later than the log's end.
            connection.LastWrite = (connection.Server.Status.LastIndex, 0);
        }

        return new RelayAttachment(connection, handshake, session, handover);
    }

    /// <summary>
    /// Looks for the receipts of the session's earlier attempts, if the proxy has asked for that. This precedes the
    /// first request, and tells <see cref="TryAnswerFromReceipt"/> which requests must not be executed again.
    /// </summary>
    /// <exception cref="LeadershipLostException">This node cannot serve the session.</exception>
    public async ValueTask RecoverAsync()
    {
        if (connection.IsReader && !MustDetach)
        {
            // This shows that the node can serve reads, and brings its users up to date for the login.
            await connection.ReadIndex.AcquireAsync();
            return;
        }

        if (MustDetach || handover.IsInProgress)
        {
            throw new LeadershipLostException();
        }

        if (!handshake.Attempt.NeedsRecovery)
        {
            return;
        }

        var result = await connection.Server.Loop.RecoverAsync(handshake.Attempt, handshake.AnsweredPosition);
        if (result is not RecoveryResult.Recovered recovered)
        {
            session.RecoveryFailure = result is RecoveryResult.LogCompacted ? RelayFrame.LogCompacted : null;
            throw new LeadershipLostException();
        }

        session.RecoveredPosition = recovered.Position;
        _recoveredReplies = recovered.Replies;
        _recoveredCharge.Set(recovered.Replies.Values.Sum(reply => (long)reply.Length + RecoveredReplyOverheadBytes));
        connection.LastWrite = (Math.Max(connection.LastWrite.Index, recovered.LastWrite?.Index ?? 0), 0);
    }

    /// <summary>
    /// Returns whether a reader must go back to its proxy before a request. Only the proxy can keep it on the same node
    /// as the client to which it redirects its invalidations.
    /// </summary>
    public bool MustMoveFor(Arguments request) => session is { Reader: { } reader, IsRestoring: false }
        && RelayReader.FindRedirectId(request) is { } id
        && id != reader.RedirectId
        && !connection.IsUnauthenticated;

    /// <summary>Forgets the replies that the proxy has received.</summary>
    public void ForgetReceivedReplies() => session.Receipts.Acknowledge(session.Delivery.ReceivedPosition);

    /// <summary>Answers the current request from its receipt, if an earlier attempt has executed it.</summary>
    /// <remarks>
    /// Every request up to the last receipt has been executed, also one whose reply no receipt has. Such a request may
    /// run again only if it changes nothing but the connection, as <c>SELECT</c> does, or is only queued by
    /// <c>MULTI</c>. Any other would write twice, or read what the client's later writes have changed.
    /// </remarks>
    /// <returns>Null if the request must be executed; otherwise a task that completes when it is answered.</returns>
    /// <exception cref="LeadershipLostException">The reply is lost, so the session cannot continue.</exception>
    public Task? TryAnswerFromReceipt(Arguments request)
    {
        if (!session.IsRecovering)
        {
            return null;
        }

        var command = connection.Server.Commands.Find(request[0].Span);
        var isExec = command?.Name == "exec";
        if (_recoveredReplies.Remove(session.CurrentRequest.End, out var reply))
        {
            _recoveredCharge.Set(Math.Max(_recoveredCharge.Bytes - reply.Length, 0));
            if (isExec && connection.Multi is { } multi)
            {
                return AnswerTransactionAsync(multi, reply);
            }

            connection.Replies.Add(ReceiptSecrets.RecoverReply(reply, command, request));
            return Task.CompletedTask;
        }

        if (connection.Multi is null ? !RelayedSession.IsSessionCommand(command) : isExec)
        {
            session.FailIfRecovering();
        }

        return null;
    }

    /// <summary>
    /// Handles <see cref="RelayProtocol.Full"/>, <see cref="RelayProtocol.StreamIds"/>, and the internal command that
    /// restores a <c>WATCH</c>. The watched keys may have changed during the failover, so the next <c>EXEC</c> aborts.
    /// </summary>
    /// <returns>False if the request is another command.</returns>
    public bool TryHandleInternalCommand(Arguments request)
    {
        if (!session.IsRestoring || !RelayHandshake.IsHandshake(request))
        {
            return false;
        }

        if (request.Count == 2 && Ascii.Equals(request[1].Span, RelayProtocol.Full))
        {
            connection.Ticket.RestrictToOperator();
        }
        else if (request.Count > 3 && Ascii.Equals(request[1].Span, RelayProtocol.StreamIds))
        {
            session.OnStreamIds(request);
        }
        else
        {
            connection.WatchedKeys = new WatchedKeySet();
            connection.WatchedKeys.Add(WatchedKey.Lost);
        }

        return true;
    }

    /// <summary>Notes that a request has been executed or submitted.</summary>
    /// <param name="bytes">The input that was consumed since the previous call.</param>
    public void OnRequest(long bytes)
    {
        var needsReplay = connection
            is not { Multi: null, Replies.IsSkippingNext: false, HasStateForNextCommand: false };
        var wasRestoring = session.IsRestoring;
        var wasRecovering = session.IsRecovering;
        _mayHaveNewSettings |= connection.Calls.Current is not DataCommand;
        var newSettings = needsReplay ? null : CaptureChangedSettings();
        session.OnRequest(bytes, connection.Replies.QueuedTotal, needsReplay, newSettings);
        if (wasRestoring && !session.IsRestoring)
        {
            InvalidateCachedKeys();
        }

        if (wasRecovering && !session.IsRecovering)
        {
            // A WATCH or a cached read among the recovered requests took place on the earlier attempt. This node does
            // not know what has changed since then, so it treats every such key as changed.
            connection.WatchedKeys?.Add(WatchedKey.Lost);
            InvalidateCachedKeys();
            _recoveredReplies = [];
            _recoveredCharge.Set(0);
        }
    }

    /// <summary>Sends the final frame, and gives the proxy time to close the connection.</summary>
    /// <param name="disconnectsClient">Whether the session is over, rather than moving to another node.</param>
    public async Task EndAsync(bool disconnectsClient)
    {
        // A session can also leave a node that goes on leading, which must not take the other sessions with it.
        var isNodeLeaving = MustDetach || handover.IsInProgress || connection.Server.IsStopping;
        var isMovingSubscriber = isNodeLeaving
            && connection.RequiresLeader
            && !disconnectsClient
            && session is { IsRestoring: false, RecoveryFailure: null }
            && connection.HasSubscriptions;
        var published = isMovingSubscriber ? handover.JoinAsync() : null;
        session.HasFinishedCommands = true;
        if (published is not null)
        {
            await SendMessagesUntilAsync(published);
        }

        session.WriteCheckpoint(connection.Replies.DequeuedTotal);
        session.End(disconnectsClient);
        await connection.Output.SendWrittenAsync();

        // A node that stops aborts its tunnels after the last client, which could discard the final frames.
        await Task.Delay(LingerTimeout, connection.Disconnected).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private static SessionSettings CaptureSettings(RedisConnection connection) => new(
        connection.Session.Credentials,
        connection.Replies.IsResp3,
        connection.Database,
        connection.Name,
        connection.LibraryName,
        connection.LibraryVersion,
        connection.Tracking is { } tracking
            ? new SessionSettings.TrackingSettings(
                tracking.Redirect?.ClientId, tracking.Prefixes, tracking.IsOptIn, tracking.IsOptOut, tracking.IsNoLoop)
            : null,
        connection.WatchedKeys is not null,
        connection.IsNoTouch,
        connection.Replies.AreDisabled);

    // Answers an EXEC from its receipt, and gives the connection the state in which the first execution left it.
    private async Task AnswerTransactionAsync(MultiState multi, byte[] logged)
    {
        connection.Multi = null;
        connection.WatchedKeys = null;
        var reply = new Reply(ReplyKind.Serialized, Text: logged);
        // An EXEC that has run replies with an array. One that was aborted replies with a null (*-1 or _) or EXECABORT.
        var hasRun = logged is [(byte)ReplyKind.Array, not (byte)'-', ..];
        var isAborted = logged is [(byte)ReplyKind.Array, (byte)'-', ..] or [(byte)'_', ..]
            || logged.AsSpan().StartsWith("-EXECABORT"u8);
        foreach (var (command, request) in multi.Queued)
        {
            if (hasRun && command.Has(CommandFlags.SelectsDatabase))
            {
                connection.Database = DatabaseCommands.TryGetSelected(request) ?? connection.Database;
            }
            else if (!isAborted && WritesLog(command, request))
            {
                // Such a command runs after the transaction, and logs an entry of its own. It must not run twice, and
                // its receipt has the position of the EXEC, so it can have replaced the transaction's.
                session.FailIfRecovering();
            }
        }

        // The receipt was logged before the commands that run after the transaction, so they run again.
        var transaction = new MultiTransaction(multi);
        if (hasRun && transaction.HasConnectionCommands)
        {
            Reply dataReplies = SerializedReply.SplitArray(logged);
            await connection.ExecuteInOrderAsync(
                (_, _) => transaction.ExecuteConnectionCommandsAsync(connection, dataReplies), request: default);
        }
        else
        {
            connection.Replies.Add(reply);
        }

        static bool WritesLog(Command command, Arguments request) =>
            (command.Name, command.FindSubcommand(request)?.Name)
                is ("acl", "setuser" or "deluser") or ("config", "set");
    }

    // The replies that are still queued belong to the next leader, so this writes nothing but messages.
    private async Task SendMessagesUntilAsync(Task published)
    {
        var isLastRound = false;
        while (!isLastRound)
        {
            await published.WaitAsync(KeepAliveInterval)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
            isLastRound = published.IsCompleted;
            connection.Output.WriteMessages();
            session.WriteCheckpoint(connection.Replies.DequeuedTotal, isKeepAlive: true);
            await connection.Output.SendWrittenAsync();
        }

        await published;
    }

    private byte[]? CaptureChangedSettings()
    {
        if (!_mayHaveNewSettings && connection.Database == _settings.Database)
        {
            return null;
        }

        _mayHaveNewSettings = false;
        var settings = CaptureSettings(connection);
        if (settings == _settings)
        {
            return null;
        }

        _settings = settings;
        return settings.ToCommands();
    }

    // The previous leader knew which keys the client has cached, and this node does not.
    private void InvalidateCachedKeys()
    {
        connection.Server.Tracking.RestoreRedirects(connection.Invalidations);
        connection.Tracking?.Invalidate(null);
        if (connection.Subscriber?.GetNames(ChannelKind.Plain).Contains(InvalidationChannel) == true)
        {
            connection.Invalidations.Add(null);
        }
    }
}
