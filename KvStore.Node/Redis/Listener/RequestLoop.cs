using System.IO.Pipelines;
using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.Monitoring;
using KvStore.Node.Redis.Relay;
using KvStore.Node.Replication;
using KvStore.Node.Transport;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.Connection;

// The request loop. A client's writes are submitted to the replication loop in order, without waiting for one another,
// and the replies are sent in the same order. An idle connection waits in one place, the read from its input; a
// completed command, a pub/sub message, an invalidation or a close request wakes it by canceling that read.
internal sealed partial class RedisConnection
{
    /// <summary>
    /// The number of keys that a connection handles before it yields its thread. The keys may be on disk, and the
    /// thread has other clients to serve.
    /// </summary>
    public const int MaxKeysPerYield = 50;

    private const int FlushThresholdBytes = 64 << 10;

    // Limits the total input, because an unauthenticated client could otherwise pile up replies that it never reads.
    private const int MaxUnauthenticatedBytes = 64 << 10;

    private static readonly TimeSpan SendTimeout = TimeSpan.FromMinutes(1);

    private readonly PipeReader _input = transport.Transport.Input;
    private readonly RequestReader _requestReader = new() { IsFromClient = true };

    private TaskCompletionSource? _wakeWhileBlocked;
    private PipeWriter _output = transport.Transport.Output;
    private long _consumedBytes; // Of the input, up to the start of the current read.
    private long _requestEnd; // The offset in the input at which the latest request ended.
    private long _unauthenticatedBytes;
    private long _threadPoolRequestCount;
    private bool _hasSession;
    private bool _isClosing; // Set by the connection itself; no further request is executed.
    private volatile bool _isCloseRequested;
    private volatile bool _isKilled;
    private volatile bool _isLeaderCheckRequested;

    /// <summary>
    /// Closes the connection gracefully, after the requests that it has received have their replies. A proxy then moves
    /// its client to the leader. Thread-safe.
    /// </summary>
    public void RequestClose()
    {
        _isCloseRequested = true;
        Wake();
    }

    /// <summary>
    /// Closes the connection gracefully, unless the client has already learned from this node that the node is now the
    /// leader. Thread-safe.
    /// </summary>
    public void RequestCloseUnlessLeaderKnown()
    {
        _isLeaderCheckRequested = true;
        Wake();
    }

    /// <summary>Closes the connection gracefully, and unblocks the client if it is blocked. Thread-safe.</summary>
    public void Kill()
    {
        _isKilled = true;
        RequestClose();
        BlockedCommand?.Unblock(Reply.NullArray);
    }

    /// <summary>Closes the connection immediately, and discards unsent replies. Thread-safe.</summary>
    public void Abort() => transport.Abort();

    /// <summary>Makes the current command the last one of the connection.</summary>
    /// <returns><paramref name="lastReply"/>, for the handler to return.</returns>
    public Reply CloseAfter(Reply lastReply)
    {
        _isClosing = true;
        return lastReply;
    }

    /// <summary>Runs a handler after all earlier commands have replied, and adds its reply.</summary>
    /// <returns>A task that completes with the handler, so that the client's later commands wait for it.</returns>
    public async ValueTask ExecuteInOrderAsync(AsyncHandler handler, Arguments request)
    {
        await DrainRepliesAsync(drainAll: true);
        Calls.RestartTimer();
        var reply = handler(this, request);
        if (!reply.IsCompleted)
        {
            await FlushAsync();
            if (Calls.Current?.Has(CommandFlags.Blocking) == true)
            {
                OnIdle();
                await PushUntilAsync(reply);
            }
        }

        Replies.Add(await reply);
    }

    /// <summary>Serves the client until either side closes the connection.</summary>
    /// <exception cref="IOException">The client has disconnected.</exception>
    /// <exception cref="TimeoutException">The client does not read its replies.</exception>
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

        if (Relay is { } relay)
        {
            await EndRelayAsync(relay, disconnectsClient: isSessionOver || _isKilled);
        }
    }

    void IThreadPoolWorkItem.Execute() => Wake();

    // Returns whether the client or one of its requests closed the connection, rather than the node.
    private async Task<bool> ServeRequestsAsync()
    {
        var isInputComplete = false;
        var isLastRead = false;
        while (!isLastRead)
        {
            await SendReadyAsync();
            Replies.WakeWhenReady();
            OnIdle();
            var received = await _input.ReadAsync();
            _requestMemory?.IsIdle = false;
            var unread = received.Buffer;
            isInputComplete = received.IsCompleted;
            isLastRead = isInputComplete || _isCloseRequested;
            var shouldCheckLeader = _isLeaderCheckRequested && Interlocked.Exchange(ref _isLeaderCheckRequested, false);

            // The read may have completed inline on a socket thread or on the replication loop, which other clients
            // share.
            var hasWork = isLastRead || shouldCheckLeader || !unread.IsEmpty;
            if (SocketThreads.ExceedsInlineLimit(unread.Length) || (hasWork && LoopThread.IsCurrent))
            {
                await Task.Yield();
            }

            if (!unread.IsEmpty)
            {
                Calls.RestartTimer();
            }

            for (var count = 0; !_isClosing && _requestReader.TryRead(ref unread, out var request); count++)
            {
                var requestStart = _requestEnd;
                _requestEnd = _consumedBytes + received.Buffer.Length - unread.Length;
                if (requestStart == 0 && RelayHandshake.IsHandshake(request))
                {
                    AcceptRelay(request);
                    continue;
                }

                if (requestStart == 0 && TryAcceptTunnel(request))
                {
                    continue;
                }

                if (MustDetach)
                {
                    await DrainRepliesAsync(drainAll: true);
                    throw new LeadershipLostException();
                }

                if (!unread.IsEmpty && count % CacheTable.MaxPrefetchCount == 0)
                {
                    PrefetchKeys(unread.FirstSpan);
                }

                if (ShouldYieldBefore(request))
                {
                    await Task.Yield();
                }

                try
                {
                    await DispatchAsync(request);
                }
                catch (CommandException e)
                {
                    Replies.Add(e.Reply);
                }
                catch (CorruptionException)
                {
                    Replies.Add(Reply.Error(DataCommand.DamagedDataError));
                }

                FinishRequest(request);
                Relay?.OnRequest(_requestEnd - requestStart);
                if (_requestMemory is not null || GetUnreservedMultiBytes() > Limits.LargeBytes)
                {
                    await SettleRequestMemoryAsync();
                }

                if (Replies.IsFull || _output.UnflushedBytes > FlushThresholdBytes)
                {
                    await DrainRepliesAsync(drainAll: false);
                    await FlushIfLargeAsync();
                    Calls.RestartTimer();
                }
            }

            if (_requestReader.Error is { } error)
            {
                Replies.Add(CloseAfter(Reply.Error($"ERR Protocol error: {error}")));
            }

            Calls.Flush();
            listener.Statistics.Add(Counter.BytesIn, received.Buffer.Length - unread.Length);
            _consumedBytes += received.Buffer.Length - unread.Length;
            var isSuspended = _requestReader.IsSuspended;
            _input.AdvanceTo(unread.Start, isSuspended ? unread.Start : unread.End);
            if (isSuspended)
            {
                await ResumeReaderAsync();
                isInputComplete = false; // The rest of the input is read next.
                isLastRead = _isCloseRequested;
            }

            isLastRead |= _isClosing || Relay?.HasRestoreFailed == true || (shouldCheckLeader && !KnowsNodeIsLeader);
        }

        await DrainRepliesAsync(drainAll: true);
        await SendReadyAsync();
        return isInputComplete || _isClosing;
    }

    private void Wake()
    {
        _input.CancelPendingRead();
        Interlocked.Exchange(ref _wakeWhileBlocked, null)?.TrySetResult();
    }

    // A blocked client still receives its messages and invalidations.
    private async Task PushUntilAsync(Task unblocked)
    {
        while (!unblocked.IsCompleted && (Subscriber is not null || Tracking is not null))
        {
            var woken = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            Interlocked.Exchange(ref _wakeWhileBlocked, woken);
            await SendReadyAsync();
            await Task.WhenAny(unblocked, woken.Task);
        }
    }

    // Unlike Wake, this never runs the connection within the call. A socket thread first serves its ready sockets, so
    // the messages that all of them publish reach a subscriber in one packet.
    private void ScheduleWake()
    {
        if (transport is INonBlockingSocket socket)
        {
            socket.Post(this);
        }
        else
        {
            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }
    }

    // Looking up the keys of a pipeline together takes a fraction of the time of looking them up one by one.
    private void PrefetchKeys(ReadOnlySpan<byte> pipelined)
    {
        Span<Range> keys = stackalloc Range[CacheTable.MaxPrefetchCount];
        Span<int> hashes = stackalloc int[CacheTable.MaxPrefetchCount];
        var count = RequestReader.PeekFirstArguments(pipelined, keys);
        var ns = listener.Loop.Visible.Catalog.GetNamespace(Database);
        for (var i = 0; i < count; i++)
        {
            hashes[i] = StoredKey.Hash(ns, pipelined[keys[i]]);
        }

        listener.Loop.Visible.Cache.Prefetch(hashes[..count]);
    }

    // On the thread pool every request may read from disk, while other work is waiting for the thread.
    private bool ShouldYieldBefore(Arguments request) =>
        request.Count > MaxKeysPerYield
        || request.OwnsMemory
        || (Thread.CurrentThread.IsThreadPoolThread && ++_threadPoolRequestCount % MaxKeysPerYield == 0);

    private ValueTask DispatchAsync(Arguments request)
    {
        Calls.Current = null; // A rejected request does not count as a call.
        if (!_hasSession && TryStartSession() is { } error)
        {
            throw new CommandException(error);
        }

        Session.Refresh();
        if (Relay?.TryRestoreWatch(request) == true)
        {
            return ValueTask.CompletedTask;
        }

        if (Multi is { } multi)
        {
            var found = listener.Commands.Find(request[0].Span);
            if (found is null || !found.Has(CommandFlags.NeverQueued))
            {
                Replies.Add(multi.Enqueue(request, this));
                Calls.Current = found;
                return ValueTask.CompletedTask;
            }
        }

        var command = ExecutableCommand.Resolve(listener.Commands, request);
        Session.Authorize(command, request, AclContext.TopLevel);
        command.ValidateArguments(request);
        Calls.Current = command;
        if (IsInSubscribedMode && !command.Has(CommandFlags.AllowedWhileSubscribed))
        {
            throw new CommandException(
                $"ERR Can't execute '{command.Name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
                + "are allowed in this context");
        }

        return command.ExecuteAsync(this, request);
    }

    private void FinishRequest(Arguments request)
    {
        Calls.RecordCall(request);
        Replies.EndCommand();

        // The CLIENT CACHING flag applies to one command or transaction. The command is looked up again because
        // Calls.Current is null for a rejected command, and a rejected CLIENT also keeps the flag.
        if (Tracking?.CachesNextCommand is not null && Multi is null
            && listener.Commands.Find(request[0].Span)?.Has(CommandFlags.KeepsCachingFlag) != true)
        {
            Tracking.CachesNextCommand = null;
        }

        _unauthenticatedBytes = IsUnauthenticated ? _unauthenticatedBytes + request.ByteCount : 0;
        _isClosing |= _unauthenticatedBytes > MaxUnauthenticatedBytes;
    }

    // Sends the ready replies, messages and invalidations, in a single flush where possible.
    private async ValueTask SendReadyAsync()
    {
        await WriteReadyRepliesAsync();
        if (Relay?.IsRestoring != true)
        {
            WriteMessages();
            WriteInvalidations();
        }

        await FlushAsync();
    }

    private async ValueTask WriteReadyRepliesAsync()
    {
        while (Replies.HasReady)
        {
            await Replies.WriteOldestAsync();
            await FlushIfLargeAsync();

            // All clients depend on the replication loop, so its thread writes at most one short reply.
            if (LoopThread.IsCurrent && (Replies.HasReady || Subscriber is not null || Invalidations.HasPending))
            {
                await FlushAsync();
                await Task.Yield();
            }
        }
    }

    // Applies backpressure: returns when the reply queue is empty or, without drainAll, no longer full.
    private async ValueTask DrainRepliesAsync(bool drainAll)
    {
        while (drainAll ? Replies.HasPending : Replies.IsFull)
        {
            if (!Replies.HasReady)
            {
                await FlushAsync();
                await Replies.OldestCompletion;
                if (LoopThread.IsCurrent)
                {
                    await Task.Yield();
                }
            }

            await WriteReadyRepliesAsync();
        }
    }

    private ValueTask FlushIfLargeAsync() =>
        _output.UnflushedBytes > FlushThresholdBytes ? FlushAsync() : ValueTask.CompletedTask;

    private ValueTask FlushAsync()
    {
        Relay?.WriteCheckpoint();
        return FlushOutputAsync();
    }

    // Waits only while the unsent output exceeds the limit that RedisListener sets on the transport.
    private async ValueTask FlushOutputAsync()
    {
        if (_output.UnflushedBytes == 0)
        {
            return;
        }

        listener.Statistics.Add(Counter.BytesOut, _output.UnflushedBytes);
        OnFlushing(_output.UnflushedBytes);
        var flush = _output.FlushAsync();
        var result = flush.IsCompletedSuccessfully ? flush.Result : await flush.AsTask().WaitAsync(SendTimeout);
        if (result.IsCompleted)
        {
            throw new IOException("The client has disconnected.");
        }
    }
}
