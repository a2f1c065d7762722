using System.IO.Pipelines;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Proxy;

/// <summary>
/// Relays one Redis client to the leader, and moves it to each later leader for as long as that is safe. It copies the
/// bytes in both directions; a <see cref="SessionAttacher"/> finds each leader and restores the session there.
/// </summary>
/// <param name="isReader">
/// Whether the client uses the reader endpoint. It then goes where the <see cref="ReaderBalancer"/> puts it, and its
/// unanswered requests are simply repeated after a move.
/// </param>
internal sealed class ClientSession(ConnectionContext client, long id, RedisEndpoint endpoint, bool isReader)
    : IAsyncDisposable
{
    private const string NotRepeatedError =
        "UNKNOWN The leader was lost repeatedly with this request in flight, so it is not sent again. "
        + "It may or may not have taken effect.";

    private const string ReadNotRepeatedError =
        "TRYAGAIN A node was lost repeatedly with this request in flight, so it is not sent again. "
        + "Nothing was written.";

    private static readonly TimeSpan StuckClientTimeout = TimeSpan.FromMilliseconds(500);

    // How long a retired leader may stay silent. One that is reachable finishes its commands and says so sooner.
    private static readonly TimeSpan RetirementTimeout = TimeSpan.FromSeconds(1);

    // How long a reader that is to move waits for its replies. After that, its requests are repeated on the next node.
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromMilliseconds(50);

    private readonly ReaderBalancer.Placement? _reader = isReader ? endpoint.Tracker.Readers.Add(id) : null;
    private readonly ClientInput _input = new(client.Transport.Input);
    private readonly PipeWriter _output = client.Transport.Output;
    private readonly SessionState _state = new(client.GetAccount());
    private readonly AdmissionTicket _ticket = client.GetTicket();

    private TaskCompletionSource? _loginWait; // Completes at the login, or when the session leaves its node.
    private volatile TaskCompletionSource? _drained;
    private long _unauthenticatedBytes;
    private bool _hasBeenRelayed;
    private bool _isKnownSubscriber; // To the endpoint's SubscriberGate.
    private volatile TunnelStream? _relayedStream;
    private volatile bool _isAborted;
    private volatile bool _isNodeSilent;
    private volatile bool _isWaitingForClient;

    /// <summary>Relays the client until it disconnects or cannot be moved to the next leader.</summary>
    /// <exception cref="IOException">The client has disconnected.</exception>
    public async Task RunAsync()
    {
        var account = client.GetAccount();
        account.Describe = () => $"the Redis client {id} at {client.RemoteEndPoint}";
        account.Disconnect = Abort;

        // A flood of silent connections must not reach the leader, where it would displace those that are logging in.
        if (endpoint.RequiresLogin(client))
        {
            var first = await _input.Reader.ReadAsync(endpoint.Stopping);
            var hasLeft = first.Buffer.IsEmpty && first.IsCompleted;
            _input.Reader.AdvanceTo(first.Buffer.Start);
            if (hasLeft)
            {
                return;
            }
        }

        _ticket.SuspendDeadline(); // Only a node can tell whether the client needs a password.
        while (await new SessionAttacher(client, id, _input, _state, endpoint, _reader).AttachAsync() is { } connection)
        {
            RelayFrame? finalFrame;
            await using (connection)
            {
                UpdateSubscriberGate(connection.Node);
                if (!isReader && !await WaitForSubscribersAsync(connection))
                {
                    // The client may have sent its requests again on another connection, so they must not run late.
                    if (client.ConnectionClosed.IsCancellationRequested)
                    {
                        return;
                    }

                    UpdateSubscriberGate(node: null);
                    continue; // No request has been sent.
                }

                if (_hasBeenRelayed)
                {
                    endpoint.Metrics.RecordRedisMove();
                }
                else
                {
                    _ticket.RestartDeadline();
                }

                if (_state.Attempts.IsInDoubt)
                {
                    endpoint.Metrics.Redis.RecordRecovery();
                }

                _hasBeenRelayed = true;
                finalFrame = await RelayAsync(connection);
                UpdateSubscriberGate(node: null);
            }

            if (!TryPrepareMove(connection, finalFrame))
            {
                return;
            }

            _reader?.SetAttached(null);
        }
    }

    /// <summary>Closes the connection immediately. Thread-safe.</summary>
    public void Abort()
    {
        // A session whose leader neither reads nor replies, as for a blocked client, would not notice the client's end.
        Interlocked.Exchange(ref _isAborted, true);
        client.Abort();
        _relayedStream?.Abort();
    }

    /// <summary>Waits until the client has read its replies or a minute has passed.</summary>
    public async ValueTask DisposeAsync()
    {
        _reader?.Dispose();
        endpoint.Subscribers.Remove(client);
        _state.Dispose();
        await client.CloseAsync(lingers: _ticket.IsAdmitted);
    }

    private Exit ClassifyExit(NodeConnection connection, RelayFrame? finalFrame) => finalFrame switch
    {
        _ when _isAborted || _input.IsDone => Exit.Closed,
        RelayFrame.Detached => Exit.Detached,
        RelayFrame.InDoubt => Exit.InDoubt,
        not null => Exit.Closed,

        // The node or this proxy has dropped this one client, for example because it does not read or log in.
        _ when !connection.Stream.Tunnel.IsClosed && !connection.IsAbandoned => Exit.Closed,
        _ when isReader && connection.IsAbandoned && !connection.Node.Retired.IsCancellationRequested =>
            Exit.Rebalanced,
        _ => Exit.Lost,
    };

    // Returns whether the session continues on another connection.
    private bool TryPrepareMove(NodeConnection connection, RelayFrame? finalFrame)
    {
        if (finalFrame is RelayFrame.ReplyNotLogged)
        {
            endpoint.Metrics.Redis.RecordUnknownOutcome(UnknownOutcomeReason.ReplyNotLogged);
        }
        else if (finalFrame is RelayFrame.Closed && _state.HasPartialReply)
        {
            endpoint.Metrics.Redis.RecordUnknownOutcome(UnknownOutcomeReason.PartialReply);
        }

        var exit = ClassifyExit(connection, finalFrame);
        if (exit == Exit.Closed)
        {
            return false;
        }

        var node = connection.Node;
        if (!isReader)
        {
            endpoint.Tracker.ReportFailure(node);
        }
        else if (exit == Exit.Lost)
        {
            endpoint.Tracker.Readers.SetSuspended(node, isSuspended: true);
        }

        if (_state.MoveObstacle is { } obstacle)
        {
            endpoint.Metrics.Redis.RecordUnknownOutcome(obstacle);
            return false;
        }

        var isRefused = exit == Exit.Detached && _state.Requests.AwaitsReply;
        _state.Attempts.OnLeft(node, isRefused, endpoint.Time, isReader ? GetHeldTime() : TimeSpan.Zero);

        var isInDoubt = exit != Exit.Detached
            && _state.OnLeftInDoubt(isReader ? null : node, mayHavePublished: exit is Exit.Rebalanced or Exit.Lost);
        if (isInDoubt && exit == Exit.Lost && !_state.Attempts.TryRecordLoss(node))
        {
            endpoint.Logger.RequestNotRepeated("Redis", $"{client.RemoteEndPoint}", node.NodeId);
            endpoint.Metrics.Redis.RecordUnknownOutcome(UnknownOutcomeReason.RepeatedLoss);
            var rejected = _state.HasPartialReply ? default : _state.Requests.Unanswered;
            endpoint.Commands.Reject(rejected, isReader ? ReadNotRepeatedError : NotRepeatedError, _output);
            return false;
        }

        _state.OnMoved();
        return true;
    }

    // A reader waits for a leader on its node first, and that counts toward the timeout. Half of the timeout always
    // remains for another node, because the time may also have gone into a long script.
    private TimeSpan GetHeldTime()
    {
        var waitedMs = (Environment.TickCount64 - _state.WaitingSinceMs) ?? 0;
        return TimeSpan.FromMilliseconds(Math.Min(waitedMs, endpoint.Options.LeaderTimeout.TotalMilliseconds / 2));
    }

    private void UpdateSubscriberGate(Upstream? node)
    {
        if (_state.HasSubscriptions && !isReader)
        {
            endpoint.Subscribers.Set(client, node);
        }
        else if (_isKnownSubscriber)
        {
            endpoint.Subscribers.Remove(client);
        }

        _isKnownSubscriber = _state.HasSubscriptions;
    }

    private async Task<bool> WaitForSubscribersAsync(NodeConnection connection)
    {
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(
            connection.Stream.ConnectionClosed, client.ConnectionClosed);
        return await endpoint.Subscribers.WaitAsync(connection.Node, waiting.Token);
    }

    // Returns the node's final frame, or null if the connection failed.
    private async Task<RelayFrame?> RelayAsync(NodeConnection connection)
    {
        using var finished = new CancellationTokenSource();
        await using var stopping = endpoint.Stopping.Register(_input.Reader.CancelPendingRead);
        Interlocked.Exchange(ref _relayedStream, connection.Stream);
        if (_isAborted)
        {
            return null;
        }

        await using var dropping = _ticket.Dropped.Register(connection.Stream.Abort);
        _loginWait = _ticket.IsAdmitted ? null : new(TaskCreationOptions.RunContinuationsAsynchronously);
        _unauthenticatedBytes = _state.Requests.EndPosition - _state.Requests.AnsweredPosition; // As the node counts.
        _reader?.SetAttached(connection.Node, leave: connection.Abandon);
        _state.Requests.TakeAnsweredBytes(); // The handshake has told the node of these.
        _input.Resume();
        var sending = SendRequestsAsync(connection);
        var watching = LeaveRetiredNodeAsync(connection, finished.Token);
        try
        {
            return await ReceiveRepliesAsync(connection);
        }
        finally
        {
            _input.Stop();
            _loginWait?.TrySetResult();
            connection.Stream.Abort();
            await finished.CancelAsync();
            await Task.WhenAll(sending, watching);
        }
    }

    private async Task SendRequestsAsync(NodeConnection connection)
    {
        var isReadingClient = false;
        try
        {
            connection.Stream.Output.Write(_state.Requests.Unanswered.Span);
            while (!(await connection.Stream.Output.FlushAsync()).IsCompleted && !_input.IsStopped)
            {
                if (_input.IsDone || endpoint.Stopping.IsCancellationRequested)
                {
                    // The node answers what it has received, cancels a blocked command, and closes the session.
                    await connection.Stream.ShutdownSendAsync();
                    isReadingClient = true;
                    await (_input.IsDone ? Task.CompletedTask : _input.DiscardAsync());
                    return;
                }

                // A client can pipeline any amount behind its login, so the rest waits unread instead of being refused.
                if (_unauthenticatedBytes > Admission.MaxRedisBytesBeforeLogin
                    && _loginWait is { Task.IsCompleted: false })
                {
                    await _loginWait.Task;
                    continue;
                }

                isReadingClient = true;
                var received = await _input.Reader.ReadAsync();
                isReadingClient = false;
                if (_reader?.Current is { } assigned && assigned != connection.Node && await TryDrainAsync())
                {
                    _input.Reader.AdvanceTo(received.Buffer.Start);
                    connection.Abandon();
                    return;
                }

                if (_input.IsStopped || connection.Node.Retired.IsCancellationRequested)
                {
                    _input.Reader.AdvanceTo(received.Buffer.Start); // These requests wait for the next node.
                    return;
                }

                if (!_state.Requests.AwaitsReply)
                {
                    _state.WaitingSinceMs = Environment.TickCount64;
                }

                foreach (var segment in received.Buffer)
                {
                    _state.Requests.Append(segment.Span, connection.Node.CommitIndex);
                    connection.Stream.Output.Write(segment.Span);
                }

                Acknowledge(connection);
                _unauthenticatedBytes += _ticket.IsAdmitted ? 0 : received.Buffer.Length;
                _input.Reader.AdvanceTo(received.Buffer.End);
                _input.IsDone = received.IsCompleted;
            }
        }
        catch (Exception e) when (e.IsConnectionFailure())
        {
            // If it is the node's connection that failed, its final frames may still be readable.
            if (isReadingClient)
            {
                _input.IsDone = true;
                connection.Stream.Abort();
            }
        }
    }

    // Returns whether the reader can move without noticing.
    private async ValueTask<bool> TryDrainAsync()
    {
        if (_input.IsStopped || _state.IsBoundToNode || endpoint.Stopping.IsCancellationRequested)
        {
            return false;
        }

        var drained = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Interlocked.Exchange(ref _drained, drained);
        if (_state.Requests.AwaitsReply)
        {
            await drained.Task.WaitAsync(DrainTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        _drained = null;
        return !_input.IsStopped
            && _state is { IsBoundToNode: false, HasPartialReply: false, MoveObstacle: null }
            && endpoint.Commands.CanRestart(_state.Requests.CopyUnanswered());
    }

    private async Task<RelayFrame?> ReceiveRepliesAsync(NodeConnection connection)
    {
        while (true)
        {
            ReadResult received;
            try
            {
                received = await connection.Stream.Input.ReadAsync();
            }
            catch (Exception e) when (e.IsConnectionFailure())
            {
                return null;
            }

            _isNodeSilent = false;
            var unread = received.Buffer;
            var finalFrame = _state.ReadFrames(ref unread, _output);
            connection.Stream.Input.AdvanceTo(unread.Start, unread.End);
            Acknowledge(connection);
            if (!_state.Requests.AwaitsReply)
            {
                _drained?.TrySetResult();
            }

            if (!_ticket.IsAdmitted && _state.Login is { } login)
            {
                OnLogin(isOperator: login == RelayFrame.AuthenticatedOperator);
            }

            if (_isKnownSubscriber != _state.HasSubscriptions)
            {
                UpdateSubscriberGate(connection.Node);
            }

            if (_state.TakeBroadcasts() is { } broadcasts)
            {
                foreach (var (payload, laterData) in broadcasts)
                {
                    // A short frame can become a large reply, or take seconds. A pipeline of them must neither pile
                    // its replies up, nor go on without its client.
                    if ((await WaitForClientAsync(_output.FlushAsync(), connection)).IsCompleted)
                    {
                        throw new IOException("The client has disconnected.");
                    }

                    await new Broadcaster(client, endpoint, RelayBroadcast.Parse(payload)).RunAsync(connection.Node);
                    _output.Write(laterData.WrittenSpan);
                }
            }

            var sending = _output.FlushAsync();
            var result = sending.IsCompletedSuccessfully
                ? sending.Result
                : await WaitForClientAsync(sending, connection);
            if (result.IsCompleted)
            {
                throw new IOException("The client has disconnected.");
            }

            if (finalFrame is not null || received.IsCompleted)
            {
                return finalFrame;
            }
        }
    }

    // A write may be waiting for this. With nothing in flight, it can go with the next request and cost no packet.
    private void Acknowledge(NodeConnection connection)
    {
        if (_state.Requests.AwaitsReply && _state.Requests.TakeAnsweredBytes() is > 0 and var bytes)
        {
            connection.Stream.Acknowledge(bytes);
        }
    }

    // Other clients may have taken the last room since this one attached. It gets no error then, because the node may
    // have executed the requests behind its login.
    private void OnLogin(bool isOperator)
    {
        if (!_ticket.TryAdmit(isOperator))
        {
            throw new IOException(_ticket.RefusalMessage);
        }

        _loginWait?.TrySetResult();
    }

    private async Task<FlushResult> WaitForClientAsync(ValueTask<FlushResult> sending, NodeConnection connection)
    {
        _isWaitingForClient = true;
        var result = sending.AsTask();
        var waiting = client.GetAccount().WaitForClientAsync(result);
        while (!waiting.IsCompleted)
        {
            await waiting.WaitAsync(StuckClientTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

            // The client may want to finish its pipeline before it reads, and a leader that has left takes no more.
            var hasLeft = connection.Node.Retired.IsCancellationRequested || connection.Stream.IsClosed;
            client.ReadAhead(isEnabled: hasLeft && !waiting.IsCompleted);
        }

        client.ReadAhead(isEnabled: false);
        _isNodeSilent = false;
        _isWaitingForClient = false;
        return await result;
    }

    // A leader that is partitioned from the proxy, or whose machine has failed, never closes the connection. Nor does
    // one that still leads, and was retired only because it could not be polled: it may keep sending a subscriber its
    // messages. Such a subscriber leaves one timeout after the silent sessions, which may be publishing until then.
    private async Task LeaveRetiredNodeAsync(NodeConnection connection, CancellationToken finished)
    {
        const ConfigureAwaitOptions Quietly = ConfigureAwaitOptions.SuppressThrowing;
        using var retired = CancellationTokenSource.CreateLinkedTokenSource(connection.Node.Retired, finished);
        await Task.Delay(Timeout.InfiniteTimeSpan, retired.Token).ConfigureAwait(Quietly);
        var timeout = connection.Node.HasVanished ? TimeSpan.Zero : RetirementTimeout;
        for (var isOverdue = false; !finished.IsCancellationRequested; isOverdue = true)
        {
            _isNodeSilent = true;
            await Task.Delay(timeout, finished).ConfigureAwait(Quietly);
            timeout = RetirementTimeout;
            var hasNothingToAwait = _state.HasSubscriptions || !_state.Requests.AwaitsReply;
            if (!_isWaitingForClient && (_isNodeSilent || (isOverdue && hasNothingToAwait)))
            {
                connection.Abandon();
            }
        }
    }

    /// <summary>Why a session's connection to a node has ended.</summary>
    private enum Exit
    {
        /// <summary>The session is over.</summary>
        Closed,

        /// <summary>The node has let the session go, and has executed none of its unanswered requests.</summary>
        Detached,

        /// <summary>The node has let the session go, but unanswered writes may be in its log.</summary>
        InDoubt,

        /// <summary>This proxy has taken a reader from a working node, which may have executed any request.</summary>
        Rebalanced,

        /// <summary>The node is gone, and may have executed any of the unanswered requests.</summary>
        Lost,
    }
}
