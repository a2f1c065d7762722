using System.IO.Pipelines;
using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis;

/// <summary>
/// Reads one client's requests, holds each while it must wait, and passes it to the <see cref="RequestStages"/>.
/// </summary>
/// <remarks>
/// A client's writes are submitted to the replication loop in order, without waiting for one another, and the replies
/// are sent in the same order. An idle connection waits in one place, the read from its input; a completed command, a
/// pub/sub message, an invalidation or a close request wakes it by canceling that read.
/// </remarks>
internal sealed class RequestLoop(RedisConnection connection, ConnectionContext transport, RelayHandover handover)
{
    // A turn ends at either limit. Lower ones shorten the wait of the thread's other clients, but cost a long pipeline
    // more system calls. The count also covers rejected requests, which are not timed.
    private const int MaxRequestsPerTurn = 256;
    private const int MaxTurnMicroseconds = 500;

    private readonly long _maxTurnTicks = connection.Server.Time.TimestampFrequency * MaxTurnMicroseconds / 1_000_000;
    private readonly PipeReader _input = transport.Transport.Input;
    private readonly RequestReader _requestReader = new(ArgumentLimits.ForRequests);
    private readonly RedisServer _server = connection.Server;
    private readonly ReplyQueue _replies = connection.Replies;
    private readonly ClientOutput _output = connection.Output;
    private readonly CallRecorder _calls = connection.Calls;
    private readonly ClientMemory _memory = connection.Memory;
    private readonly RequestStages _stages = new(connection);

    private long _consumedBytes;
    private long _requestEnd; // The offset in the input at which the latest request ended.
    private long _threadPoolRequestCount;
    private long _turnEndsAt; // A timestamp, like CallRecorder.StartedAt.
    private bool _isInputComplete; // The client has closed its side, and the current batch is the rest of its input.
    private bool _isLastBatch;
    private bool _shouldCheckLeader;

    /// <summary>Whether the client has asked to use the connection as a <see cref="Tunnel"/>.</summary>
    public bool BecomesTunnel { get; private set; }

    private RelayAttachment? Attachment => _stages.Attachment;

    private bool AcceptsRequests => !connection.IsClosing && !connection.IsKilled;

    private bool IsFinished => _isLastBatch
        || connection.IsClosing
        || connection.Relay?.HasRestoreFailed == true
        || (_shouldCheckLeader && !connection.KnowsNodeIsLeader);

    private bool HasTooManyReplies => connection.Relay is { IsFull: true } || _replies.IsFull || _output.IsLarge;

    /// <summary>Serves the client until either side closes the connection.</summary>
    /// <exception cref="IOException">The client has disconnected.</exception>
    public async Task RunAsync()
    {
        var isSessionOver = false;
        try
        {
            isSessionOver = await ServeRequestsAsync();
        }
        catch (LeadershipLostException)
        {
            // The proxy sends the unanswered requests to the next leader.
        }

        if (Attachment is { } attachment)
        {
            await WaitForScriptsAsync();
            await attachment.EndAsync(disconnectsClient: isSessionOver || connection.IsKilled);
        }
    }

    // Returns whether the client or one of its requests closed the connection, rather than the node.
    //
    // A batch is what one read returns. The two loops share a method so that an ordinary request enters no further
    // async method. The yields must stay here too: a helper that yields can finish before it is awaited, and this
    // method would then continue on the thread that it has to leave.
    private async Task<bool> ServeRequestsAsync()
    {
        do
        {
            if (connection.IsUnauthenticated)
            {
                connection.AdmitIfPossible();
            }

            await _output.SendReadyAsync();

            // Nobody awaits a write. Its result cancels the read below, and the next pass sends the reply above.
            _replies.CancelReadWhenReplyIsReady();
            _memory.UpdateSession(_requestReader.RangeBytes);
            connection.IsIdle = !_replies.HasPending && !_output.IsBackedUp;
            var received = await _input.ReadAsync();
            var unread = received.Buffer;
            var batchBytes = unread.Length;
            OnWoken(isInputComplete: received.IsCompleted);
            if (ShouldYieldBeforeBatch(unread))
            {
                await Task.Yield();
            }

            await BeginBatchAsync(unread);
            for (var count = 0; AcceptsRequests; count++)
            {
                if (IsTurnOver(count) && !unread.IsEmpty)
                {
                    await new NextTurn();
                    BeginTurn();
                }

                if (_output.IsBackedUp && !unread.IsEmpty)
                {
                    await connection.WaitUntilReadAsync();
                }

                var requestStart = _requestEnd;
                if (!AcceptsRequests || !TryReadRequest(batchBytes, ref unread, out var request))
                {
                    break;
                }

                if (requestStart == 0 && await TryAcceptProxyAsync(request))
                {
                    continue;
                }

                string? readError = null;
                if (connection.ReadIndex.IsNeededFor(request))
                {
                    readError = await connection.ReadIndex.AcquireAsync();
                    BeginTurn();
                }

                if ((_server.Pause.IsActive
                        || _server.ReaderPause.IsActive
                        || _server.Shards is { IsHoldingRequests: true })
                    && !await PausedRequests.WaitAsync(connection, request))
                {
                    break;
                }

                if (Attachment is not null && (Attachment.MustDetach || Attachment.MustMoveFor(request)))
                {
                    await _output.DrainAsync(drainAll: true);
                    throw new LeadershipLostException();
                }

                if (ShouldYieldBefore(request))
                {
                    await Task.Yield();
                }

                try
                {
                    await _stages.RunAsync(request, _requestEnd - requestStart, readError);
                }
                catch (CommandException e)
                {
                    _stages.Reject(request, e.Message);
                }
                catch (CorruptionException)
                {
                    _replies.Add(Reply.Error(HandlerLimits.DamagedDataError));
                }

                _stages.Finish(request);
                PrefetchKeysIfDue(unread, count);
                await ReleaseRequestAsync(_requestEnd - requestStart);
                if (HasTooManyReplies)
                {
                    await SendRepliesAsync();
                }
            }

            await WaitForScriptsAsync();
            CloseIfInputIsInvalid(batchBytes);
            await EndBatchAsync(batchBytes, unread);
        }
        while (!IsFinished);

        await _output.DrainAsync(drainAll: true);
        await _output.SendReadyAsync();
        return _isInputComplete || connection.IsClosing;
    }

    private Task WaitForScriptsAsync() =>
        connection.UnsharedScripts is { IsEmpty: false } scripts ? scripts.WaitAsync() : Task.CompletedTask;

    private void OnWoken(bool isInputComplete)
    {
        connection.IsIdle = false;
        connection.ReadIndex.Reset();
        _isInputComplete = isInputComplete;
        _isLastBatch = isInputComplete || connection.IsCloseRequested;
        _shouldCheckLeader = connection.TakeLeaderCheckRequest();
    }

    // The read may have completed inline on a socket thread or on the replication loop, which other clients share.
    private bool ShouldYieldBeforeBatch(in ReadOnlySequence<byte> batch)
    {
        var hasWork = _isLastBatch || _shouldCheckLeader || !batch.IsEmpty;
        return SocketThreads.ExceedsInlineLimit(batch.Length) || (hasWork && LoopThread.IsCurrent);
    }

    private ValueTask BeginBatchAsync(in ReadOnlySequence<byte> batch)
    {
        if (batch.IsEmpty)
        {
            return ValueTask.CompletedTask;
        }

        Attachment?.ForgetReceivedReplies();
        BeginTurn();
        _server.Statistics.Add(Counter.Reads);
        return connection.IsUnauthenticated ? WaitForAdmissionAsync(batch) : ValueTask.CompletedTask;
    }

    private void BeginTurn()
    {
        _calls.RestartTimer();
        _turnEndsAt = _calls.StartedAt + _maxTurnTicks;
    }

    private bool IsTurnOver(int requestCount) =>
        _calls.StartedAt > _turnEndsAt || (requestCount + 1) % MaxRequestsPerTurn == 0;

    private ValueTask ReleaseRequestAsync(long requestBytes)
    {
        Attachment?.OnRequest(requestBytes);
        return _memory.MustUpdateCharge ? _memory.UpdateChargeAsync() : ValueTask.CompletedTask;
    }

    // Holds a long pipeline up until its earlier replies are on their way.
    private async ValueTask SendRepliesAsync()
    {
        if (connection.Relay is { IsFull: true })
        {
            await _output.DrainAsync(drainAll: true);
            await _output.SendAsync();
        }

        if (_replies.IsFull || _output.IsLarge)
        {
            await _output.DrainAsync(drainAll: false);
            await _output.SendIfLargeAsync();
            _calls.RestartTimer();
        }
    }

    private void CloseIfInputIsInvalid(long batchBytes)
    {
        if (_requestReader.Error is { } error)
        {
            _calls.Current = null;
            _replies.Add(connection.CloseAfter(Reply.Error($"ERR Protocol error: {error}")));
        }
        else if (AcceptsRequests && _stages.LoginLimits.IsExceededBy(_consumedBytes + batchBytes - _requestEnd))
        {
            _calls.Current = null;
            var unavailable = connection.HasSession ? null : connection.TryStartSession();
            _replies.Add(connection.CloseAfter(Reply.Error(unavailable ?? _stages.LoginLimits.DescribeExcess())));
        }
    }

    private ValueTask EndBatchAsync(long batchBytes, in ReadOnlySequence<byte> unread)
    {
        _calls.ReportBatch();
        _server.Statistics.Add(Counter.BytesIn, batchBytes - unread.Length);
        _consumedBytes += batchBytes - unread.Length;
        var isSuspended = _requestReader.IsSuspended;
        _input.AdvanceTo(unread.Start, isSuspended ? unread.Start : unread.End);
        return isSuspended ? ResumeReaderAsync() : ValueTask.CompletedTask;
    }

    // This precedes the parsing, because a client that has been admitted may send larger requests.
    private async ValueTask WaitForAdmissionAsync(ReadOnlySequence<byte> unread)
    {
        if (connection.HasSession)
        {
            await connection.Session.WaitForAdmissionAsync(unread);
        }

        connection.AdmitIfPossible();
        BeginTurn(); // The wait is not part of the first request's time.
    }

    private bool TryReadRequest(long batchBytes, ref ReadOnlySequence<byte> unread, out Arguments request)
    {
        _requestReader.IsUnauthenticated = connection.IsUnauthenticated;
        if (!_requestReader.TryRead(ref unread, out request))
        {
            return false;
        }

        _requestEnd = _consumedBytes + batchBytes - unread.Length;
        return true;
    }

    /// <summary>Answers a discarded request, or gets the memory for which the request reader waits.</summary>
    private async ValueTask ResumeReaderAsync()
    {
        if (_requestReader.Rejection is { } rejection)
        {
            connection.Relay?.FailIfRecovering();
            _requestReader.Rejection = null;
            _calls.Current = null;
            connection.Multi?.OnRejected();
            _replies.Add(Reply.Error(rejection));
            _replies.EndCommand();
            Attachment?.OnRequest(_consumedBytes - _requestEnd);
            _requestEnd = _consumedBytes;
            await _memory.UpdateChargeAsync();
        }
        else if (await _memory.TryReserveAsync(
            "The request",
            _requestReader.MissingBytes + _requestReader.OverheadBytes,
            _requestReader.MissingBytes) is { } error)
        {
            _requestReader.Reject(error);
        }
        else
        {
            _requestReader.GrantMemory();
        }

        _isInputComplete = false; // The rest of the input is read next.
        _isLastBatch = connection.IsCloseRequested;
    }

    // A proxy's first request turns a connection into a tunnel, or a tunnel's stream into a relayed session.
    private async ValueTask<bool> TryAcceptProxyAsync(Arguments request)
    {
        if (transport is TunnelStream stream && RelayHandshake.IsHandshake(request))
        {
            _stages.Attachment = RelayAttachment.TryAccept(connection, stream, request, handover);
            if (Attachment is not null)
            {
                await Attachment.RecoverAsync();
                Attachment.OnRequest(bytes: 0);
            }

            return true;
        }

        if (transport is not TunnelStream && Ascii.Equals(request[0].Span, Tunnel.Command))
        {
            _replies.Add(connection.CloseAfter(await AcceptTunnelAsync(request)));
            return true;
        }

        return false;
    }

    // The token gives the streams no permissions: each is a new client that has yet to authenticate.
    private async Task<Reply> AcceptTunnelAsync(Arguments request)
    {
        var token = _server.Options.PeerToken;
        if (token is not null
            && (request.Count < 2 || !await connection.Ticket.AuthenticateProxyAsync(request.GetString(1), token)))
        {
            var setting = _server.Options.ClusterSecret is null ? "REDIS_PASSWORD" : "CLUSTER_SECRET";
            return Reply.Error(
                $"ERR The proxy lacks the cluster's credentials: give it the same {setting} as the nodes.");
        }

        BecomesTunnel = connection.Ticket.TryAdmitTunnel(hasCredentials: token is not null);
        return BecomesTunnel
            ? Reply.Ok
            : Reply.Error($"ERR The leader has too many tunnels: run fewer proxies, or raise {MemoryBudget.Setting}.");
    }

    private void PrefetchKeysIfDue(in ReadOnlySequence<byte> unread, int requestCount)
    {
        if (!unread.IsEmpty && requestCount % KeySource.MaxPrefetchCount == 0 && !_replies.HasSubmitted)
        {
            PrefetchKeys(unread.FirstSpan);
        }
    }

    // Looking up the keys of a pipeline together takes a fraction of the time of looking them up one by one.
    private void PrefetchKeys(ReadOnlySpan<byte> pipelined)
    {
        Span<Range> keys = stackalloc Range[KeySource.MaxPrefetchCount];
        Span<int> hashes = stackalloc int[KeySource.MaxPrefetchCount];
        var count = RequestReader.PeekFirstArguments(pipelined, keys);
        var ns = _server.Visible.Catalog.GetNamespace(connection.Database);
        for (var i = 0; i < count; i++)
        {
            hashes[i] = StoredKey.Hash(ns, pipelined[keys[i]]);
        }

        _server.Visible.Prefetch(hashes[..count]);
    }

    // On the thread pool every request may read from disk, while other work is waiting for the thread.
    private bool ShouldYieldBefore(Arguments request) =>
        request.Count > RedisConnection.MaxKeysPerYield
        || request.OwnsMemory
        || (_memory.HasLargeSession && _server.Commands.Find(request[0].Span) is not DataCommand)
        || (Thread.CurrentThread.IsThreadPoolThread
            && ++_threadPoolRequestCount % RedisConnection.MaxKeysPerYield == 0);
}
