using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Attaches a proxy's client to this node: accepts the handshake, restores the client's state, reports that state to
/// the <see cref="RelayedSession"/> after each request, and hands the client back.
/// </summary>
internal sealed class RelayAttachment(RedisConnection connection, RelayedSession session, RelayHandover handover)
{
    private static readonly ByteString InvalidationChannel = ByteString.CopyFromUtf8("__redis__:invalidate");
    private static readonly TimeSpan LingerTimeout = TimeSpan.FromSeconds(2);

    // A proxy abandons a session on a previous leader after 1 s of silence.
    private static readonly TimeSpan KeepAliveInterval = TimeSpan.FromMilliseconds(100);

    private SessionSettings _settings = CaptureSettings(connection);

    /// <summary>Whether this node cannot serve the client's next request.</summary>
    public bool MustDetach => session.HasRestoreFailed
        || connection.IsCloseRequested
        || !connection.Server.Status.IsWritableLeader
        || connection.Server.Node.CatchUp.IsCatchingUp;

    /// <summary>Handles a <see cref="RelayHandshake"/> on a stream of a tunnel.</summary>
    /// <returns>Null if the handshake is refused, in which case the connection closes after an error reply.</returns>
    public static RelayAttachment? TryAccept(RedisConnection connection, Arguments request, RelayHandover handover)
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

        var output = new RelayFrameWriter(connection.Replies.Output);
        var session = new RelayedSession(output, handshake, connection.Ticket, () => connection.Multi is not null);
        var isTrusted = connection.Server.Options.PeerToken is not null; // Then the tunnel has presented it.
        connection.RelayThrough(session, handshake.ClientId, isTrusted ? handshake.ClientAddress : null);
        if (handshake.AnsweredPosition > 0)
        {
            connection.LastWrite = (connection.Server.Status.LastIndex, 0); // For WAIT: its own one is no later.
        }

        return new RelayAttachment(connection, session, handover);
    }

    /// <summary>
    /// Handles <see cref="RelayProtocol.Full"/>, and the internal command that restores a <c>WATCH</c>. The watched
    /// keys may have changed during the failover, so the client's next <c>EXEC</c> aborts.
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
            is not { Multi: null, Replies.IsSkippingNext: false, Tracking: null or { CachesNextCommand: null } };
        var wasRestoring = session.IsRestoring;
        var newSettings = needsReplay ? null : CaptureChangedSettings();
        session.OnRequest(bytes, connection.Replies.QueuedTotal, needsReplay, newSettings);
        if (wasRestoring && !session.IsRestoring)
        {
            InvalidateCachedKeys();
        }
    }

    /// <summary>Sends the final frame, and gives the proxy time to close the connection.</summary>
    /// <param name="disconnectsClient">Whether the session is over, rather than moving to another node.</param>
    public async Task EndAsync(bool disconnectsClient)
    {
        var isMovingSubscriber = !disconnectsClient && !session.IsRestoring && connection.HasSubscriptions;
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
        connection.Replies.AreDisabled);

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
        if (connection.Calls.Current is DataCommand && connection.Database == _settings.Database)
        {
            return null;
        }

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
        connection.Tracking?.Invalidate(null);
        if (connection.Subscriber?.GetNames(ChannelKind.Plain).Contains(InvalidationChannel) == true)
        {
            connection.Invalidations.Add(null);
        }
    }
}
