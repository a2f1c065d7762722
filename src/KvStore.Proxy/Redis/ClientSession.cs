using System.IO.Pipelines;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Proxy;

/// <summary>
/// Relays one Redis client to the leader, and moves it to each later leader for as long as that is safe. It copies the
/// bytes in both directions; a <see cref="SessionAttacher"/> finds each leader and restores the session there.
/// </summary>
internal sealed class ClientSession(ConnectionContext client, long id, RedisEndpoint endpoint) : IAsyncDisposable
{
    private static readonly TimeSpan SendTimeout = TimeSpan.FromMinutes(1);

    // How long a retired leader may stay silent. One that is reachable finishes its commands and says so sooner.
    private static readonly TimeSpan RetirementTimeout = TimeSpan.FromSeconds(1);

    private readonly ClientInput _input = new(client.Transport.Input);
    private readonly PipeWriter _output = client.Transport.Output;
    private readonly SessionState _state = new();

    private volatile Leader? _leader; // The latest one that has accepted the session.
    private volatile bool _isLeaderSilent;
    private volatile bool _isWaitingForClient;

    /// <summary>Returns whether the client would miss a message that is published on a leader. Thread-safe.</summary>
    public bool IsSubscriberAbsentFrom(Leader leader) => _state.HasSubscriptions && _leader != leader;

    /// <summary>Relays the client until it disconnects or cannot be moved to the next leader.</summary>
    /// <exception cref="IOException">The client has disconnected.</exception>
    /// <exception cref="TimeoutException">The client does not read its replies.</exception>
    public async Task RunAsync()
    {
        Leader? lostLeader = null;
        while (await new SessionAttacher(client, id, _input, _state, endpoint).AttachAsync() is { } connection)
        {
            RelayFrame? finalFrame;
            await using (connection)
            {
                // There was no failover, so the node dropped the client on purpose, for example as a slow subscriber.
                if (connection.Leader == lostLeader)
                {
                    return;
                }

                if (_leader is not null)
                {
                    endpoint.Metrics.RecordRedisMove();
                }

                _leader = connection.Leader;
                finalFrame = await RelayAsync(connection);
            }

            if (_input.IsDone || finalFrame is not (null or RelayFrame.Detached or RelayFrame.InDoubt))
            {
                return;
            }

            // Without a final frame, the node may have executed any of the unanswered requests.
            endpoint.Tracker.ReportFailure(connection.Leader);
            if (!_state.CanMove
                || finalFrame is RelayFrame.InDoubt
                || (finalFrame is null && !endpoint.Commands.CanRepeat(_state.Requests)))
            {
                endpoint.Metrics.RecordRedisUnknownOutcome();
                return;
            }

            lostLeader = finalFrame is null ? connection.Leader : null;
        }
    }

    /// <summary>Closes the connection immediately. Thread-safe.</summary>
    public void Abort() => client.Abort();

    /// <summary>Waits until the client has read its replies or the send timeout passes.</summary>
    public async ValueTask DisposeAsync()
    {
        _state.Dispose();
        var closing = client.DisposeAsync().AsTask();
        await closing.WaitAsync(SendTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        client.Abort();
        await closing;
    }

    // Returns the node's final frame, or null if the connection failed.
    private async Task<RelayFrame?> RelayAsync(LeaderConnection connection)
    {
        using var finished = new CancellationTokenSource();
        await using var stopping = endpoint.Stopping.Register(_input.Reader.CancelPendingRead);
        _input.Resume();
        var sending = SendRequestsAsync(connection);
        var watching = LeaveRetiredLeaderAsync(connection, sending, finished.Token);
        try
        {
            return await ReceiveRepliesAsync(connection);
        }
        finally
        {
            _input.Stop();
            connection.Stream.Abort();
            await finished.CancelAsync();
            await Task.WhenAll(sending, watching);
        }
    }

    private async Task SendRequestsAsync(LeaderConnection connection)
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
                    _input.IsDone = true;
                    await connection.Stream.ShutdownSendAsync();
                    return;
                }

                isReadingClient = true;
                var received = await _input.Reader.ReadAsync();
                isReadingClient = false;
                if (_input.IsStopped || connection.Leader.Retired.IsCancellationRequested)
                {
                    _input.Reader.AdvanceTo(received.Buffer.Start); // These requests wait for the next leader.
                    return;
                }

                foreach (var segment in received.Buffer)
                {
                    _state.Requests.Append(segment.Span);
                    connection.Stream.Output.Write(segment.Span);
                }

                _input.Reader.AdvanceTo(received.Buffer.End);
                _input.IsDone = received.IsCompleted;
            }
        }
        catch (Exception e) when (ClientInput.IsConnectionFailure(e))
        {
            // If it is the node's connection that failed, its final frames may still be readable.
            if (isReadingClient)
            {
                _input.IsDone = true;
                connection.Stream.Abort();
            }
        }
    }

    private async Task<RelayFrame?> ReceiveRepliesAsync(LeaderConnection connection)
    {
        while (true)
        {
            ReadResult received;
            try
            {
                received = await connection.Stream.Input.ReadAsync();
            }
            catch (Exception e) when (ClientInput.IsConnectionFailure(e))
            {
                return null;
            }

            _isLeaderSilent = false;
            var unread = received.Buffer;
            var finalFrame = _state.ReadFrames(ref unread, _output);
            connection.Stream.Input.AdvanceTo(unread.Start, unread.End);

            var sending = _output.FlushAsync();
            var result = sending.IsCompletedSuccessfully ? sending.Result : await WaitForClientAsync(sending);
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

    private async Task<FlushResult> WaitForClientAsync(ValueTask<FlushResult> sending)
    {
        _isWaitingForClient = true;
        var result = await sending.AsTask().WaitAsync(SendTimeout);
        _isLeaderSilent = false;
        _isWaitingForClient = false;
        return result;
    }

    // A leader that is partitioned from the proxy, or whose machine has failed, never closes the connection. Nor does
    // one that still leads, and was retired only because it could not be polled: it may keep sending a subscriber its
    // messages, while the subscriber's next request waits for the move.
    private async Task LeaveRetiredLeaderAsync(LeaderConnection connection, Task sending, CancellationToken finished)
    {
        const ConfigureAwaitOptions Quietly = ConfigureAwaitOptions.SuppressThrowing;
        using var retired = CancellationTokenSource.CreateLinkedTokenSource(connection.Leader.Retired, finished);
        await Task.Delay(Timeout.InfiniteTimeSpan, retired.Token).ConfigureAwait(Quietly);
        var timeout = connection.Leader.HasVanished ? TimeSpan.Zero : RetirementTimeout;
        while (!finished.IsCancellationRequested)
        {
            _isLeaderSilent = true;
            await Task.Delay(timeout, finished).ConfigureAwait(Quietly);
            timeout = RetirementTimeout;
            var isClientHeldUp = sending.IsCompleted && !_state.Requests.HasUnanswered;
            if (!_isWaitingForClient && (_isLeaderSilent || isClientHeldUp))
            {
                connection.Stream.Abort();
            }
        }
    }
}
