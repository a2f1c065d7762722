using System.IO.Pipelines;
using System.Net;
using System.Security.Authentication;
using KvStore.Resp;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Proxy;

/// <summary>
/// Finds a session's node and restores it there, once. No unanswered request is sent before the node has accepted
/// the session, so every failure here can be retried. If requests are in doubt, the leader first finds their receipts.
/// </summary>
/// <param name="reader">Null for a client of the primary endpoint, which needs the leader.</param>
internal sealed class SessionAttacher(
    ConnectionContext client,
    long id,
    ClientInput input,
    SessionState state,
    RedisEndpoint endpoint,
    ReaderBalancer.Placement? reader)
{
    // A restoration can fail only because another client, the target of its CLIENT TRACKING REDIRECT, moves later.
    private const int MaxRestoreAttempts = 10;

    // How much of the waiting requests is searched for their trace contexts.
    private const int MaxTracedBytes = 32 << 10;

    // So many bytes of empty lines are not a request that waits.
    private const int MaxIdleBytes = 1 << 10;

    private static readonly TimeSpan AttachTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan StoppingTimeout = TimeSpan.FromSeconds(2); // Enough for a leadership transfer.
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MaxSlowTurn = TimeSpan.FromMilliseconds(100);

    private readonly PipeWriter _output = client.Transport.Output;
    private readonly AdmissionTicket _ticket = client.GetTicket();
    private readonly IRoute _route = (IRoute?)reader ?? endpoint.Tracker;
    private readonly AttachQueue _queue = reader is null ? endpoint.AttachQueue : endpoint.ReaderAttachQueue;
    private readonly long _redirectId = reader is null ? 0 : state.RedirectId;
    private bool _isRedirectKnown;
    private int _remainingRestoreAttempts = MaxRestoreAttempts;
    private UnknownOutcomeReason _refusal = UnknownOutcomeReason.Refused; // Once no attempts remain.

    private static bool IsAttachFailure(Exception e) => e.IsConnectionFailure() || e is AuthenticationException;

    /// <summary>Waits until a leader has accepted the session.</summary>
    /// <remarks>An idle client waits indefinitely, unless its cache may be going stale.</remarks>
    /// <returns>Null if the client must be disconnected.</returns>
    public async Task<NodeConnection?> AttachAsync()
    {
        input.Resume();
        _isRedirectKnown = reader?.TryFollow(_redirectId) == true;
        state.WaitingSinceMs ??= Environment.TickCount64;
        using var stopped = new CancellationTokenSource();
        await using var stopping = endpoint.Stopping.Register(() => Stop(stopped));
        using var deadline = new LinkedTimeout(endpoint.Time, stopped.Token, _ticket.Dropped);
        using var urgent = new CancellationTokenSource();
        var timing = StartTimeoutAtFirstRequestAsync(deadline, urgent);
        var isFailover = _route.Current is null || state.Requests.EndPosition > 0;
        NodeConnection? connection = null;
        try
        {
            var priority = state.HasSubscriptions ? new(canceled: true) : urgent.Token;
            connection = await RetryAttachAsync(priority, deadline.Token);
            return connection;
        }
        catch (OperationCanceledException)
        {
            // The waiting requests are rejected below, when nothing else reads the input.
        }
        finally
        {
            input.Stop();
            await timing;
            if (isFailover && urgent.IsCancellationRequested && ProxyTracing.IsEnabled)
            {
                TraceWait(connection?.Node);
            }
        }

        if (_ticket.Dropped.IsCancellationRequested)
        {
            return null;
        }

        // Any error would claim that nothing was written.
        if (state.Attempts.IsInDoubt || state.HasPartialReply)
        {
            var reason = _remainingRestoreAttempts > 0 ? UnknownOutcomeReason.NoLeader : _refusal;
            endpoint.Metrics.Redis.RecordUnknownOutcome(reason);
            return null;
        }

        if (deadline.IsCancellationRequested && !endpoint.Stopping.IsCancellationRequested && !input.IsDone)
        {
            endpoint.Metrics.Redis.RecordTimeout();
        }

        RejectWaitingRequests(hasTimedOut: deadline.IsCancellationRequested);
        return null;
    }

    // A proxy that stops still answers what it has relayed. Only a leader can answer a request that is in doubt.
    private void Stop(CancellationTokenSource stopped)
    {
        if (!state.Requests.AwaitsReply)
        {
            stopped.Cancel();
        }
        else if (!state.Attempts.IsInDoubt)
        {
            stopped.CancelAfter(StoppingTimeout);
        }
    }

    private async Task<NodeConnection?> RetryAttachAsync(CancellationToken urgent, CancellationToken deadline)
    {
        // The first attempt ignores a client that has closed its side, because such a client can still read replies.
        var connection = _route.Current is { } known ? await TryAttachAsync(known, urgent, deadline) : null;
        if (connection is not null)
        {
            return connection;
        }

        // A client that gives up while it waits may retry elsewhere, so its requests must not be executed later.
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(client.ConnectionClosed, deadline);
        while (connection is null && _remainingRestoreAttempts > 0)
        {
            waiting.Token.ThrowIfCancellationRequested();
            var node = await _route.WaitAsync(endpoint.Options.LeaderTimeout, waiting.Token);
            connection = node is null ? null : await TryAttachAsync(node, urgent, waiting.Token);
        }

        return connection;
    }

    // After a failure, this returns only when another attempt makes sense.
    private async Task<NodeConnection?> TryAttachAsync(
        Upstream node, CancellationToken urgent, CancellationToken cancellationToken)
    {
        using var attempt = CancellationTokenSource.CreateLinkedTokenSource(node.Retired, cancellationToken);
        try
        {
            if (node.Claim.RedisEndPoint is not null)
            {
                using var turn = state.Attempts.IsInDoubt
                    ? await _queue.WaitForRecoveryTurnAsync(attempt.Token)
                    : await _queue.WaitForTurnAsync(urgent, attempt.Token);
                try
                {
                    // After any client's failed logins, the leader delays all logins from a proxy without credentials.
                    // A reader waits for its node's lag.
                    var mayWait = endpoint.Options.PeerToken is null || reader is not null;
                    using var turnEnd = new CancellationTokenSource(mayWait ? MaxSlowTurn : Timeout.InfiniteTimeSpan);
                    await using var release = turnEnd.Token.Register(turn.Dispose);
                    if (await ConnectAsync(node, attempt.Token) is { } connection)
                    {
                        return connection;
                    }
                }
                catch (Exception e) when (IsAttachFailure(e) && !attempt.IsCancellationRequested)
                {
                    // Keeping the turn paces all sessions together, however many wait for a leader that refuses them.
                    endpoint.ReportFailure(node, e, isReader: reader is not null);
                    var hasOtherNode = reader?.Current is { } other && other != node;
                    if (e is TunnelRefusedException refusal && !hasOtherNode)
                    {
                        Refuse(refusal.Error);
                    }

                    await Task.Delay(hasOtherNode ? TimeSpan.Zero : RetryDelay, attempt.Token);
                    return null;
                }
            }

            await Task.Delay(_remainingRestoreAttempts > 0 ? RetryDelay : TimeSpan.Zero, attempt.Token);
        }
        catch (Exception e) when (IsAttachFailure(e))
        {
            // The leader has retired, or the client waits no longer.
        }

        return null;
    }

    // Returns null if the leader works, but does not take this session.
    private async Task<NodeConnection?> ConnectAsync(Upstream node, CancellationToken cancellationToken)
    {
        using var timeout = new LinkedTimeout(endpoint.Time, cancellationToken);

        // A reader's node first waits out its simulated lag, which can be nearly as long as the write timeout.
        var mayLagLonger = reader is not null && node.Claim.WriteTimeout > AttachTimeout;
        timeout.CancelAfter(mayLagLonger ? node.Claim.WriteTimeout : AttachTimeout);
        var poller = client.GetPoller();
        var tunnel = await endpoint.Tunnels.GetAsync(node, poller).WaitAsync(timeout.Token);
        var connection = new NodeConnection(node, tunnel.Open(client.GetAccount()));
        var isAttached = false;
        try
        {
            await using (timeout.Token.Register(connection.Stream.Abort))
            {
                var attempt = state.Attempts.StartAttempt(node, state.Requests.LimitAfterIndex(node.CommitIndex));
                var handshake = new RelayHandshake(id, (IPEndPoint)client.RemoteEndPoint!, attempt)
                {
                    Zone = endpoint.Options.Zone,
                    Reader = reader is null ? null : new(GetPrimaryEndPoint(), _redirectId, _isRedirectKnown),
                };
                var isFull = !_ticket.IsAdmitted && !endpoint.Admission.HasRoom;
                state.WriteRestoration(connection.Stream.Output, handshake, isFull);
                await connection.Stream.Output.FlushAsync(CancellationToken.None);
                isAttached = await ReadHandshakeResponseAsync(connection);
            }

            isAttached &= !timeout.IsCancellationRequested;
            return isAttached ? connection : null;
        }
        catch (IOException) when (timeout.IsCancellationRequested)
        {
            throw new OperationCanceledException(timeout.Token);
        }
        finally
        {
            // The tunnel may have died silently. If it is only slow, the sessions that use it lose nothing.
            if (timeout.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
            {
                tunnel.Drain();
            }

            await (isAttached ? ValueTask.CompletedTask : connection.DisposeAsync());
        }
    }

    private IPEndPoint GetPrimaryEndPoint()
    {
        var address = ((IPEndPoint)client.LocalEndPoint!).Address;
        return new IPEndPoint(address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address, endpoint.PrimaryPort);
    }

    // Returns whether the node has accepted the session.
    private async Task<bool> ReadHandshakeResponseAsync(NodeConnection connection)
    {
        var response = (await connection.Stream.Input.ReadAtLeastAsync(RelayProtocol.HeaderBytes)).Buffer;
        if (response.Length < RelayProtocol.HeaderBytes)
        {
            // A leader that has displaced one stream still works, and the other sessions must not lose it.
            return connection.Stream.Tunnel.IsOpen ? false : throw new IOException("The node closed the connection.");
        }

        switch ((RelayFrame)response.FirstSpan[0])
        {
            case RelayFrame.Attached when !_ticket.TryAdmit(isOperator: false):
                Refuse($"ERR max number of clients reached. {_ticket.RefusalMessage}");
                return false;
            case RelayFrame.Attached or RelayFrame.AttachedUnauthenticated:
                endpoint.OnAttached(client, (RelayFrame)response.FirstSpan[0] == RelayFrame.AttachedUnauthenticated);
                connection.Stream.Input.AdvanceTo(response.GetPosition(RelayProtocol.HeaderBytes));
                return true;
            case RelayFrame.Detached:
                throw new IOException(reader is null
                    ? "The node no longer leads, or reaches too few followers."
                    : "The node is behind, or reaches no leader with a quorum.");
            case RelayFrame.LogCompacted:
                GiveUp(UnknownOutcomeReason.LogCompacted);
                return false;
            case (RelayFrame)ReplyKind.Error when state.Attempts.IsInDoubt:
                GiveUp(UnknownOutcomeReason.Refused);
                return false;
            case (RelayFrame)ReplyKind.Error:
                // The error is short, and is sent in one piece.
                _output.Write(response.ToArray());
                _remainingRestoreAttempts = 0;
                return false;
            default:
                _remainingRestoreAttempts--;
                return false;
        }
    }

    private void Refuse(string error)
    {
        if (!state.Attempts.IsInDoubt)
        {
            Reply.Error(error).WriteTo(_output, isResp3: false);
        }

        GiveUp(UnknownOutcomeReason.Refused);
    }

    private void GiveUp(UnknownOutcomeReason reason)
    {
        _refusal = reason;
        _remainingRestoreAttempts = 0;
    }

    private async Task StartTimeoutAtFirstRequestAsync(CancellationTokenSource deadline, CancellationTokenSource urgent)
    {
        // A client with a cache sends nothing while it reads from that, and only a close tells it to stop.
        var isCaching = state.IsCaching;
        deadline.CancelAfter(isCaching ? endpoint.Options.LeaderTimeout : Timeout.InfiniteTimeSpan);
        var hasRequest = state.Requests.AwaitsReply;
        var timesFirstRequest = hasRequest || !isCaching;
        try
        {
            while (!hasRequest && !input.IsStopped)
            {
                var received = await input.Reader.ReadAsync();
                state.WaitingSinceMs = Environment.TickCount64;
                var bytes = received.Buffer;
                hasRequest = received.IsCompleted
                    || bytes.Length > MaxIdleBytes
                    || bytes.ToArray().ContainsAnyExcept("\r\n"u8);
                input.Reader.AdvanceTo(bytes.Start, hasRequest ? bytes.Start : bytes.End);
            }

            if (hasRequest)
            {
                // A leader that takes the session, but cannot confirm its request, must not restart the timeout.
                var remaining = endpoint.Options.LeaderTimeout - state.Attempts.GetRefusedFor(endpoint.Time);
                if (remaining <= TimeSpan.Zero)
                {
                    await deadline.CancelAsync();
                }
                else if (timesFirstRequest)
                {
                    deadline.CancelAfter(remaining);
                }

                await urgent.CancelAsync();
            }
        }
        catch (Exception e) when (e.IsConnectionFailure())
        {
            input.IsDone = true;
            deadline.CancelAfter(TimeSpan.Zero);
        }
    }

    // The wait appears in the trace of each waiting request that has one, or else in a trace of its own.
    private void TraceWait(Upstream? node)
    {
        var requests = new ArrayBufferWriter<byte>();
        Append(state.Requests.Answered);
        Append(state.Requests.Unanswered);
        try
        {
            if (input.Reader.TryRead(out var received))
            {
                foreach (var segment in received.Buffer)
                {
                    Append(segment);
                }

                input.Reader.AdvanceTo(received.Buffer.Start);
            }
        }
        catch (Exception e) when (e.IsConnectionFailure())
        {
            // The next read reports it.
        }

        if (requests.WrittenCount == 0)
        {
            return; // An idle client has disconnected.
        }

        var duration = TimeSpan.FromMilliseconds(Environment.TickCount64 - state.WaitingSinceMs!.Value);
        var parents = _ticket.IsAdmitted ? CommandClassifier.FindTraceParents(requests.WrittenMemory) : [];
        foreach (var parent in parents.Distinct().DefaultIfEmpty())
        {
            ProxyTracing.RecordWait(parent, duration, node?.NodeId);
        }

        void Append(ReadOnlyMemory<byte> bytes) =>
            requests.Write(bytes.Span[..Math.Min(bytes.Length, MaxTracedBytes - requests.WrittenCount)]);
    }

    // The connection closes afterwards. If it stayed open, the requests behind a rejected SELECT or MULTI could be
    // executed without it.
    private void RejectWaitingRequests(bool hasTimedOut)
    {
        var waiting = state.Requests.Unanswered;
        if (!input.IsDiscarded && input.Reader.TryRead(out var received))
        {
            waiting = (byte[])[.. waiting.Span, .. received.Buffer.ToArray()];
            input.Reader.AdvanceTo(received.Buffer.End);
        }

        var error = $"TRYAGAIN {DescribeUnavailability(hasTimedOut)} Nothing was written.";
        endpoint.Commands.Reject(waiting, error, _output);
    }

    private string DescribeUnavailability(bool hasTimedOut)
    {
        if (endpoint.Stopping.IsCancellationRequested)
        {
            return "The proxy is stopping.";
        }

        if (endpoint.Tracker.Current is { Claim.RedisEndPoint: null, NodeId: var leaderId })
        {
            return $"The leader, {leaderId}, has no REDIS_PORT.";
        }

        return hasTimedOut
            ? $"No leader could be reached for {endpoint.Options.LeaderTimeout.TotalSeconds} s."
            : "No leader can be reached, and a client that has closed its side does not wait for one.";
    }
}
