using System.Net;
using System.Security.Authentication;
using KvStore.Node.Redis.Relay;
using KvStore.Node.Transport;
using KvStore.Resp;

namespace KvStore.Node.Proxy.Redis;

// Finding the leader and restoring the session there. No unanswered request is sent before the leader has accepted the
// session, so every failure in this file can be retried.
internal sealed partial class ClientSession
{
    // A restoration can fail only because another client, the target of its CLIENT TRACKING REDIRECT, moves later.
    private const int MaxRestoreAttempts = 10;

    private static readonly TimeSpan AttachTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan MinRetryDelay = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan MaxRetryDelay = TimeSpan.FromMilliseconds(250);

    private int _remainingRestoreAttempts;

    // Returns null if the client must be disconnected. An idle client waits indefinitely.
    private async Task<LeaderConnection?> AttachAsync()
    {
        _remainingRestoreAttempts = MaxRestoreAttempts;

        // The first attempt ignores a client that has closed its side, because such a client can still read replies.
        var leader = endpoint.Tracker.Current;
        if (leader is not null && await TryAttachAsync(leader, endpoint.Stopping) is { } connection)
        {
            return connection;
        }

        // A client that gives up while it waits may retry elsewhere, so its requests must not be executed later.
        using var deadline =
            CancellationTokenSource.CreateLinkedTokenSource(client.ConnectionClosed, endpoint.Stopping);
        _shouldStopReading = false;
        var timing = StartTimeoutAtFirstRequestAsync(deadline);
        try
        {
            return await RetryAttachAsync(leader, deadline.Token);
        }
        catch (OperationCanceledException) when (deadline.IsCancellationRequested)
        {
            // The waiting requests are rejected below, when nothing else reads the input.
        }
        finally
        {
            StopReading();
            await timing;
        }

        RejectWaitingRequests();
        return null;
    }

    private async Task<LeaderConnection?> RetryAttachAsync(Leader? failedLeader, CancellationToken deadline)
    {
        var delay = MinRetryDelay;
        while (_remainingRestoreAttempts > 0)
        {
            if (failedLeader is not null)
            {
                await Task.Delay(delay, failedLeader.Retired).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                delay = delay * 2 < MaxRetryDelay ? delay * 2 : MaxRetryDelay;
            }

            deadline.ThrowIfCancellationRequested();
            var leader = await endpoint.Tracker.WaitForLeaderAsync(endpoint.Options.LeaderTimeout, deadline);
            if (leader is not null && await TryAttachAsync(leader, deadline) is { } connection)
            {
                return connection;
            }

            failedLeader = leader;
        }

        return null;
    }

    private async Task<LeaderConnection?> TryAttachAsync(Leader leader, CancellationToken cancellationToken)
    {
        if (leader.RedisEndPoint is null)
        {
            return null;
        }

        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(leader.Retired, cancellationToken);
        timeout.CancelAfter(AttachTimeout);
        Exception? failure = null;
        try
        {
            await (_state.HasSubscriptions ? Task.CompletedTask : endpoint.WaitForSubscribersAsync(leader));
            foreach (var address in await endpoint.ResolveAsync(leader).WaitAsync(timeout.Token))
            {
                try
                {
                    return await TryAttachAsync(leader, address, timeout.Token);
                }
                catch (Exception e) when (IsConnectionFailure(e) || e is AuthenticationException)
                {
                    failure ??= e;
                }
            }
        }
        catch (Exception e) when (IsConnectionFailure(e))
        {
            failure = e;
        }

        if (!cancellationToken.IsCancellationRequested)
        {
            endpoint.ReportFailure(leader, failure);
        }

        return null;
    }

    private async Task<LeaderConnection?> TryAttachAsync(Leader leader, IPAddress address, CancellationToken timeout)
    {
        var poller = client.Features.Get<SocketConnection>()?.Poller;
        var certificates = leader.RedisUsesTls ? endpoint.TrustedCertificates : null;
        var connection = await LeaderConnection.OpenAsync(leader, address, poller, certificates, timeout);
        var isAttached = false;
        try
        {
            await using (timeout.Register(connection.Abort))
            {
                var secret = endpoint.Options.ClusterSecret ?? "";
                var handshake = new RelayHandshake(secret, id, (IPEndPoint)client.RemoteEndPoint!, 0, 0);
                _state.WriteRestoration(connection.Output, handshake);
                await connection.Output.FlushAsync(CancellationToken.None);
                isAttached = await ReadHandshakeResponseAsync(connection);
            }

            isAttached &= !timeout.IsCancellationRequested;
            return isAttached ? connection : null;
        }
        finally
        {
            await (isAttached ? ValueTask.CompletedTask : connection.DisposeAsync());
        }
    }

    // Returns whether the node has accepted the session.
    private async Task<bool> ReadHandshakeResponseAsync(LeaderConnection connection)
    {
        var response = (await connection.Input.ReadAtLeastAsync(RelayProtocol.HeaderBytes)).Buffer;
        if (response.Length < RelayProtocol.HeaderBytes)
        {
            throw new IOException("The node closed the connection.");
        }

        switch ((RelayFrame)response.FirstSpan[0])
        {
            case RelayFrame.Attached:
                connection.Input.AdvanceTo(response.GetPosition(RelayProtocol.HeaderBytes));
                return true;
            case RelayFrame.Detached:
                endpoint.Tracker.ReportFailure(connection.Leader);
                return false;
            case (RelayFrame)ReplyKind.Error:
                // The node has too many clients, or another secret. The error is short, and is sent in one piece.
                _output.Write(response.ToArray());
                _remainingRestoreAttempts = 0;
                return false;
            default:
                _remainingRestoreAttempts--;
                return false;
        }
    }

    private async Task StartTimeoutAtFirstRequestAsync(CancellationTokenSource deadline)
    {
        var hasRequest = !_state.Requests.Unanswered.IsEmpty;
        try
        {
            while (!hasRequest && !_shouldStopReading)
            {
                var received = await _input.ReadAsync();
                hasRequest = !received.Buffer.IsEmpty || received.IsCompleted;
                _input.AdvanceTo(received.Buffer.Start);
            }

            deadline.CancelAfter(endpoint.Options.LeaderTimeout);
        }
        catch (Exception e) when (IsConnectionFailure(e))
        {
            deadline.CancelAfter(TimeSpan.Zero);
        }
    }

    // The connection closes afterwards. If it stayed open, the requests behind a rejected SELECT or MULTI could be
    // executed without it.
    private void RejectWaitingRequests()
    {
        byte[] waiting = [.. _state.Requests.Unanswered.Span];
        if (_input.TryRead(out var received))
        {
            waiting = [.. waiting, .. received.Buffer.ToArray()];
            _input.AdvanceTo(received.Buffer.End);
        }

        // The workers of job queues exit on an error reply to their blocking command, but reconnect without one.
        var count = RequestInspector.Parse(waiting).TakeWhile(request => !RequestInspector.IsBlocking(request)).Count();
        var error = Reply.Error($"TRYAGAIN {DescribeUnavailability()} Nothing was written.");
        for (var i = 0; i < count; i++)
        {
            error.WriteTo(_output, isResp3: false);
        }
    }

    private string DescribeUnavailability()
    {
        if (endpoint.Stopping.IsCancellationRequested)
        {
            return "The proxy is stopping.";
        }

        return endpoint.Tracker.Current is { RedisEndPoint: null } leader
            ? $"The leader, {leader.NodeId}, has no REDIS_PORT or runs a release that predates the primary endpoint."
            : $"No leader could be reached for {endpoint.Options.LeaderTimeout.TotalSeconds} s.";
    }
}
